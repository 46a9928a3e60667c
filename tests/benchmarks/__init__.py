"""Measurements of speed and memory: `make bench`."""

from tests.short_paths import shorten_tmpdir

# TMPDIR chooses the disk that is measured, so it is replaced only if it leaves no room for sockets.
shorten_tmpdir(longest=40)
