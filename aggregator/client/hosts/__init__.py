"""Adapts the library to the process that hosts it: its start, its forks, and the servers gunicorn and uWSGI."""
