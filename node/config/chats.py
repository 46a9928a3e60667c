"""The named chats of this machine: those of `notify.chats`, and those of one credential.

A unit of systemd 252 must list each of its credentials. So one file holds all names.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from node.config.load import Loaded, find_credential
from node.config.schema import CHAT_NAME, CHATS
from node.config.typed import read_saved_text
from node.config.values import ChatAddresses, Secret

KEY, CREDENTIAL = "notify.chats", "notify-chats"
SOURCE = f"systemd credential {CREDENTIAL}"


class Chat(NamedTuple):
    addresses: Secret
    source: str


def key_of(name: str) -> str:
    """The setting of a chat. The default chat has no name."""
    return f"{KEY}.{name}" if name else "notify.chat"


def find_named_chats(loaded: Loaded, environment: Mapping[str, str]) -> tuple[dict[str, Chat], str]:
    """The usable chats by name, and why others are not. For each name, the credential wins."""
    chats = {
        name: Chat(each, loaded.sources[KEY])
        for name, each in loaded.config.notify.chats.items()
        if each
    }
    path = find_credential(environment, CREDENTIAL)
    try:
        given, trouble = _parse(read_saved_text(path) if path else "")
    except OSError as error:
        return chats, f"cannot read the {SOURCE} ({error.strerror})"
    chats |= given
    if len(chats) > CHATS:
        trouble = f"a machine can have {CHATS} named chats, and the {SOURCE} adds too many"
    return dict(list(chats.items())[:CHATS]), trouble


def _parse(text: str) -> tuple[dict[str, Chat], str]:
    """Lines of `NAME = ADDRESS`. A name may have several. A complaint never quotes a line."""
    chats: dict[str, Chat] = {}
    trouble = ""
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if not line or line.startswith("#"):
            continue
        name = next(iter(line.replace("=", " ").split()), "")
        name, rest = name.lower(), line[len(name) :].lstrip("= \t")
        earlier = chats[name].addresses.reveal() if name in chats else ""
        try:
            if not re.match(CHAT_NAME, name) or not ChatAddresses(rest):
                raise ValueError("expected NAME = ADDRESS")
            chats[name] = Chat(ChatAddresses(f"{earlier} {rest}"), SOURCE)
        except ValueError as error:
            trouble = trouble or f"line {number} of the {SOURCE}: {error}"
    return chats, trouble
