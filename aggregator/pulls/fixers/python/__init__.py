"""Fixers for the dependencies of Python. Begin with `package`, which adds a missing one.

`version_limit` holds back a release. The other files serve these two.
"""
