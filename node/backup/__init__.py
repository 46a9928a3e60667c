"""Backups of a full node. `file` is their format, `settings` chooses their settings, and `swap` puts one in place.

The commands are in `node/cli/running`: `backup` and `restore`.
"""
