"""Notifications: `service` gathers events, `alerts` looks for further ones, and `targets` and `chat` deliver them."""

from node.notify.service import ROOM, ROOM_OF_USER, Notifier
from node.notify.targets import Targets, find_targets, post, run_command

__all__ = ["ROOM", "ROOM_OF_USER", "Notifier", "Targets", "find_targets", "post", "run_command"]
