"""Which runs the filer reads. Begin with `watch`.

`listing` finds changed runs, and `present` those that are red at the start. `tags` and `unfinished` handle such
runs.
"""
