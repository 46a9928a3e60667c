"""The answers about the node and its fleet. Begin with `status`, whose warnings come from `health`."""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
