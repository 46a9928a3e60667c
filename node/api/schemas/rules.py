"""The requests and answers about rules."""

from typing import Annotated

import msgspec

from aggregator.base.rule import Rule


class RuleRow(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    conditions: str  # in words: `service billing*, environment production`
    effects: str  # in words: `no issue, chat dev`
    rule: Rule


class RuleRequest(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A `Rule` as a person typed it. A mistyped condition would match too much, so it is refused."""

    service: str = ""
    environment: str = ""
    severity: str = ""
    title: str = ""
    no_issue: bool = False
    no_chat: bool = False
    chats: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    assignees: tuple[str, ...] = ()
    threshold: Annotated[int, msgspec.Meta(ge=0, le=2**31)] = 0


class RuleRemoval(msgspec.Struct, frozen=True):
    name: str  # or its first characters


class RuleAdded(msgspec.Struct, frozen=True, kw_only=True):
    row: RuleRow
    changed: bool  # False: it existed
    matches: int  # errors of the lookback; merged errors count as one
    at_least: bool = False  # `matches` is a lower bound
    titles: dict[str, str] = {}  # of the most important matches, by group
    outdated: list[str] = []  # always empty
    missing_chats: list[str] = []  # no machine that is online has an address for them
