"""Connects an error with its repository: the failing line, its last changes and its owners. Begin with `lookup`.

`files` finds the file of a stack frame, `owners` reads CODEOWNERS, and `calls` has the requests to GitHub.
"""
