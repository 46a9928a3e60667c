"""What people decide about an error. Begin with `comments`, which reads commands such as `/mute 2h`.

`orders` mutes and merges, `resolve` closes an issue on order, and `erasing` finds the extent of `erase`. `lookups`
reads earlier decisions.
"""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
