"""The commands that show errors, issues and scheduled jobs. Begin with `listing`."""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
