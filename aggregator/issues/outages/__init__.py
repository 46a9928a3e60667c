"""Many errors with one cause get one issue. Begin with `finding`; `outage_text` has the words."""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
