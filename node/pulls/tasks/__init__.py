"""The filer's work on pull requests. Begin with `service`.

It runs `proposing`, `following`, `rounds` and the `aftermath` of merges, which share `pull_tools`. `attempts` and
`fixing` find and check a change, and `stored_changes` keeps it over a restart.
"""
