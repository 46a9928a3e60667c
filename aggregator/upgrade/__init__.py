"""Everything that reads a format or serves a name of an earlier release. Today's code needs only `formats`.

`names` serves old import paths from the table in `moved`, and old functions from the other files.
"""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
