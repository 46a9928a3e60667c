"""Turns the values that a person typed into a rule, or says why they make none.

Every machine stores a rule, and the audit log keeps it. So no secret may enter one, and no refusal repeats a secret.
"""

import re
from collections.abc import Callable, Iterable

import msgspec

from aggregator.base import limits
from aggregator.base.rule import CONDITION_CHARS, NAME_CHARS, NAMES, Rule
from aggregator.counts.facets import Facet
from aggregator.counts.tally import counted_name
from aggregator.issues.creating.consent import FIX_LABEL, is_agent_or_app, is_fix_label, may_assign
from aggregator.redact import redact_text
from aggregator.state.rule_matching import rule_matches

RULE_BYTES = 3_900  # other nodes refuse a decision of more than 4 KiB
PLACEHOLDERS = ("{environment}", "{severity}", "{priority}")

_CHAT_NAME = re.compile(limits.CHAT_NAME)
_PLACEHOLDER = re.compile(r"\{\w{1,50}\}")


class BadRule(ValueError):
    """The text names the option and the remedy."""


def read_rule(typed: Rule) -> Rule:
    """The rule in the form that is stored. Raises `BadRule`."""
    rule = msgspec.structs.replace(
        typed,
        service=_read_counted("--service", typed.service),
        environment=_read_counted("--environment", typed.environment),
        severity=_read_severity(typed.severity),
        title=_read_text("--title", typed.title, CONDITION_CHARS),
        chats=_read_names("--chat", typed.chats, _read_chat),
        labels=_read_names("--label", typed.labels, _read_label),
        assignees=_read_names("--assignee", typed.assignees, _read_login),
    )
    shapes_issue = rule.labels or rule.assignees or rule.threshold
    if not (shapes_issue or rule.chats or rule.no_issue or rule.no_chat):
        raise BadRule(
            "the rule has no effect: add --no-issue, --threshold, --label, --assignee, --chat or --no-chat"
        )
    if rule.no_issue and shapes_issue:
        option = "--label" if rule.labels else "--assignee" if rule.assignees else "--threshold"
        raise BadRule(f"--no-issue and {option} contradict each other: give only one")
    if rule.no_chat and rule.chats:
        raise BadRule("--no-chat and --chat contradict each other: give only one")
    if len(msgspec.msgpack.encode(rule)) > RULE_BYTES:
        raise BadRule(f"the rule has more than {RULE_BYTES:,} bytes: divide its effects among two rules")
    return rule


def _read_text(option: str, typed: str, most: int) -> str:
    text = typed.strip()
    if typed and not text:
        raise BadRule(f"{option} is empty: give a value, or leave it out")
    if len(text) > most:
        raise BadRule(f"{option} has more than {most} characters: shorten it")
    if min(text, default=" ") < " ":
        raise BadRule(f"{option} has a line break or another control character: remove it")
    if "://" in text or any(redact_text(part) != part for part in text.split("*")):
        raise BadRule(
            f"{option} seems to contain an address or a secret, and all machines store rules: "
            "leave that part out. In a condition, write * for it"
        )
    return text


def _read_counted(option: str, typed: str) -> str:
    name = _read_text(option, typed, CONDITION_CHARS)
    if "," in name:
        raise BadRule(f"{option} takes one name: add a rule for each. For a comma in a name, write *")
    return name if "*" in name else counted_name(name)


def _read_severity(typed: str) -> str:
    rule = Rule(severity=_read_text("--severity", typed, NAME_CHARS).lower())
    if not any(rule_matches(rule, Facet("", "", level, "")) for level in range(len(limits.SEVERITIES))):
        raise BadRule(f"--severity {rule.severity}: expected one of {', '.join(limits.SEVERITIES)}")
    return rule.severity


def _read_names(option: str, typed: Iterable[str], read: Callable[[str], str]) -> tuple[str, ...]:
    names: dict[str, str] = {}
    for listed in typed:
        parts = [part.strip() for part in listed.split(",") if part.strip()]
        if not parts:
            raise BadRule(f"{option} is empty: give a value, or leave it out")
        for name in map(read, parts):
            names.setdefault(name.casefold(), name)
            if len(names) > NAMES:
                raise BadRule(f"a rule takes at most {NAMES} values for {option}: give fewer")
    return tuple(names.values())


def _read_chat(typed: str) -> str:
    name = typed.removeprefix("#").lower()
    if not _CHAT_NAME.fullmatch(name) or redact_text(typed) != typed:
        raise BadRule(
            "--chat takes a short name of letters, digits, - and _, such as billing. "
            "Its address belongs in the setting notify.chats.billing"
        )
    return name


def _read_label(typed: str) -> str:
    label = _read_text("--label", typed, NAME_CHARS)
    if is_fix_label(label.replace("{priority}", "")):
        raise BadRule(
            f"a rule cannot set {FIX_LABEL}, because it asks for a fix: label the issue yourself"
        )
    for each in _PLACEHOLDER.findall(label):
        if each not in PLACEHOLDERS:
            raise BadRule(f"--label has no placeholder {each}: use {', '.join(PLACEHOLDERS)}")
    return label


def _read_login(typed: str) -> str:
    login = _read_text("--assignee", typed, NAME_CHARS).removeprefix("@")
    if is_agent_or_app(login):
        raise BadRule(f"a rule cannot assign {login}, which is a coding agent or an app: name a person")
    if not may_assign(login) or typed.lower() == "@me":  # in `gh`, that is one's own account
        raise BadRule(f"--assignee {typed}: expected the GitHub login of one person, such as octocat")
    return login
