"""Everything that reads a format or serves a name of an earlier release.

Begin with `names`. It serves old import paths from the table in `moved`, and old `functions`.
"""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
