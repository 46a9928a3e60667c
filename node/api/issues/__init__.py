"""The answers for `issues`, `preview` and `bundle`. Begin with `queries`.

Any machine asks the `filers`, knows their `obstacles`, and starts `remote_runs`.
"""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
