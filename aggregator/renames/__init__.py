"""Finds the error of an earlier release that a new error continues, because a refactoring has only changed its name.

`call_paths` compares two stack traces, `matching` links the errors, and `ending` ends a wrong link.
"""
