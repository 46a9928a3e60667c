"""A record is one report of an error. Samples are records that are kept."""

from aggregator.upgrade.names import serve_old_paths

serve_old_paths()
