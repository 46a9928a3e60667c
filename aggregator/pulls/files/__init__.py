"""Reads and changes the files of a project, for fixers and the sandbox. Each file stands alone."""
