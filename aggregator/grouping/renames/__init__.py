"""Finds the error of an earlier release that a new error continues, because only its name has changed.

After a refactoring, `call_paths` compares two stack traces, `matching` links the errors, and `ending` ends a wrong
link. `upgrades` links the errors that a version of this program has renamed.
"""
