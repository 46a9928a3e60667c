"""Fixers for failed CI jobs. Begin with `workflow`, which changes the workflow file.

`code_style` runs the project's formatter, and `own` a team's own command.
"""
