"""The log calls of a program.

`loggers` has the hooks in `logging`, loguru and structlog, and `errors` decides what a call of level ERROR reports.
`caught` finds the exception that such a call has left out. `masking` and `masked_marks` read what the program's filters
have left.
"""
