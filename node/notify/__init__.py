"""Notifications: `service` gathers events, and `alerts` and `troubles` look for further ones. They wait in
`queues`, until the `courier` brings them to another machine, or to `targets` and `chat`.
"""

from node.notify.service import ROOM, ROOM_OF_USER, Notifier
from node.notify.targets import Targets, find_targets, post, run_command

__all__ = ["ROOM", "ROOM_OF_USER", "Notifier", "Targets", "find_targets", "post", "run_command"]
