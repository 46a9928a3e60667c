"""The answers of the node in words. The command line and the web page share them. Begin with `answers`."""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
