"""Adapts the library to the process that hosts it: its start, forks and frames, gunicorn and uWSGI."""

# This folder has the alias files of the modules that have moved.
__path__.append(__path__[0].removesuffix("client/hosts") + "upgrade/client/hosts")
