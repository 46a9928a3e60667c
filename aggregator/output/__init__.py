"""Reads what a command printed: its stack traces, and the line that says why it failed. Standard library only.

`lines` decodes, `wrappers` unwraps and separates the sources, and `log_line` and `traces` find levels and stack traces.
For a running log, `stream` gathers `entries`. For a command or a step of CI, `ranking` chooses the reason.
"""
