"""The commands that show and change settings. Begin with `config`, which also has `enable` and `pause`."""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
