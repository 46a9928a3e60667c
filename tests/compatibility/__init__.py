"""Compares this library with `sentry-sdk` in programs that use real frameworks: `make compatibility`.

`situations` lists what goes wrong, `programs` has the programs, and `__main__` runs them and writes the table.
"""

from tests.short_paths import shorten_tmpdir

shorten_tmpdir()  # These programs put sockets into temporary directories.
