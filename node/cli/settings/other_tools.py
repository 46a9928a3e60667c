"""Translates the settings of other tools that create issues from errors and failed workflows."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, cast

from aggregator.ci.logs.patterns import Pattern, read_pattern
from node.config.edit import check
from node.config.load import ConfigError
from node.config.schema import Config
from node.config.small_file import read_small_file

# Their name, and our settings with the same value.
SAME = {
    "GITHUB_REPOSITORY": ("github.repository",),
    "IPFS_REPO": ("github.repository",),
    "github_repo": ("github.repository",),
    "max_log_lines": ("client.max_log_lines",),
    "include_stack_trace": ("client.include_stack_trace", "filing.stack_trace"),
    "issue_labels": ("filing.labels",),
    "issue_settings.add_labels": ("filing.labels",),
    "pr_settings.add_labels": ("pulls.labels",),
    "rate_limits.max_issues_per_hour": ("filing.issues_per_hour",),
    "rate_limits.max_prs_per_hour": ("pulls.drafts_per_hour",),
    "excluded_workflows": ("ci.excluded_workflows",),
}
EVENTS = {"notifications.on_failure_detected": "first", "notifications.on_pr_created": "pull"}
COPILOT = ("IPFS_AUTO_HEAL", "pr_settings.auto_assign_copilot")
SWITCHES: dict[str, tuple[str, ...]] = {
    "IPFS_AUTO_ISSUE": ("filing.issues",),
    "IPFS_KIT_AUTO_HEAL": ("filing.issues",),
    "enabled": ("filing.issues",),
    "auto_create_issues": ("filing.issues",),
    "issue_settings.create_issue": ("filing.issues",),
    "auto_healing.enabled": ("filing.issues", "ci.enabled"),
    "IPFS_AUTO_PR": ("pulls.repositories",),
    **dict.fromkeys(COPILOT, ("pulls.copilot",)),
    **dict.fromkeys(EVENTS, ("notify.events",)),
}
NO_COUNTERPART = {
    **dict.fromkeys(
        ("GITHUB_TOKEN", "GH_TOKEN"), "the node reads this variable itself; it is never stored"
    ),
    "github_token": "a token is never stored; give the node GITHUB_TOKEN",
    "min_confidence": "every failure gets an issue; pulls.min_confidence limits only coding agents",
    "pr_settings.create_draft": "pull requests always begin as drafts",
    "notifications.on_fix_completed": "the event `pull` in notify.events includes a fix that has worked",
}
VARIABLES = tuple(name for name in (*SAME, *SWITCHES, *NO_COUNTERPART) if name.isupper())
SECTIONS = ("rate_limits", "pr_settings", "issue_settings", "notifications", "error_patterns")

_ASSIGNMENT = re.compile(r"""^[ \t]*(?:export +)?([A-Z_]+) *= *["']?([^\s"'#]*)""", re.MULTILINE)


def read_variables(environment: Mapping[str, str]) -> dict[str, Any]:
    return {name: environment[name] for name in VARIABLES if environment.get(name, "").strip()}


def read_file(path: Path) -> dict[str, Any]:
    """The settings in a JSON, YAML or `.env` file, by dotted name. Errors quote no text, which may hold a token."""
    from ruamel.yaml import YAML, YAMLError

    text = read_small_file(path)
    if path.suffix not in (".json", ".yml", ".yaml") and (assigned := _ASSIGNMENT.findall(text)):
        return read_variables(dict(assigned))
    yaml: Any = YAML(typ="safe", pure=True)
    is_json = path.suffix == ".json"
    try:
        data = json.loads(text) if is_json else yaml.load(text)
    except (ValueError, YAMLError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        line = mark.line + 1 if mark else getattr(error, "lineno", 1)
        raise ConfigError(
            f"{path}: is not valid {'JSON' if is_json else 'YAML'}. Correct line {line}"
        ) from None
    if not isinstance(data, dict):
        raise ConfigError(
            f"{path}: has no settings. Expected a JSON, YAML or .env file with names and values"
        )
    return {name: value for name, value in _flatten(data) if value is not None and value != ""}


def _items(value: Any) -> list[tuple[str, Any]]:
    return (
        [(str(key), each) for key, each in cast("dict[Any, Any]", value).items()]
        if isinstance(value, dict)
        else []
    )


def _flatten(data: Any) -> Iterator[tuple[str, Any]]:
    """Settings stand at the top, or below `auto_healing`."""
    top = dict(_items(data))
    if nested := dict(_items(top.get("auto_healing"))):
        yield "auto_healing.enabled", nested.pop("enabled", None)
        top |= {"auto_healing": None, **nested}
    for name, value in top.items():
        if name in SECTIONS and _items(value):
            yield from ((f"{name}.{key}", each) for key, each in _items(value))
        else:
            yield name, value


class Translation:
    """Their settings as ours."""

    def __init__(self, theirs: Mapping[str, Any], config: Config) -> None:
        self.values: dict[str, Any] = {}
        self.patterns: dict[str, Pattern] = {}
        self.left_out: dict[str, str] = {}  # why, by their name
        self.refused: dict[str, str] = {}  # the same for wrong values
        self.sources: dict[str, str] = {}  # their name, by our key
        self._on: dict[str, bool] = {}
        for name, value in theirs.items():
            try:
                self._take(name, value)
            except (ConfigError, ValueError) as error:
                self.refused[name] = str(error)
        self._switch_issues()
        self._switch_pulls(config)
        if chosen := {event: self._on[name] for name, event in EVENTS.items() if name in self._on}:
            events = dict.fromkeys(config.notify.events, True) | chosen
            self.values["notify.events"] = [event for event, is_on in events.items() if is_on]

    def _take(self, name: str, value: Any) -> None:
        if name in SAME:
            for key in SAME[name]:
                new = check(key, value)[2]
                self.sources[key] = name
                is_list = isinstance(self.values.get(key), list)  # two tools had labels
                self.values[key] = list(dict.fromkeys([*self.values[key], *new])) if is_list else new
        elif name in SWITCHES:
            try:
                self._on[name] = check("filing.issues", str(int(value)) if value in (0, 1) else value)[2]
            except ConfigError:
                raise ValueError("expected true or false") from None
            self.sources |= dict.fromkeys(SWITCHES[name], name)
        elif name.startswith("error_patterns."):
            self._take_pattern(name, dict(_items(value)))
        else:
            self.left_out[name] = NO_COUNTERPART.get(name, "no such setting exists here")

    def _take_pattern(self, name: str, fields: dict[str, Any]) -> None:
        percent = float(str(fields.pop("confidence", 90)).removesuffix("%"))
        table = {
            "pattern": fields.pop("pattern", None),
            "confidence": percent / 100 if percent > 1 else percent,
            "fix": str(fields.pop("auto_pr", True)).lower() in ("true", "yes", "on", "1"),
            "fallback": True,  # such patterns are broad, and also match the names of passing tests
        }
        own = name.partition(".")[2]
        self.patterns[own] = read_pattern(own, table)
        for key in fields:
            why = "patterns have no such key"
            if key == "fix_type":
                why = "each fixer decides by itself whether it applies"
            elif key in ("command", "check"):
                why = "commands are never imported; write it into the file of patterns yourself"
            self.left_out[f"error_patterns.*.{key}"] = why

    def _switch_issues(self) -> None:
        """Issues are on if one of the tools created them."""
        on = self._on
        tools = [
            (on.get("IPFS_AUTO_ISSUE"), None),
            (on.get("IPFS_KIT_AUTO_HEAL", on.get("enabled")), on.get("auto_create_issues")),
            (on.get("auto_healing.enabled"), on.get("issue_settings.create_issue")),
        ]
        if any("filing.issues" in SWITCHES.get(name, ()) for name in self.refused):
            return  # the wrong value may have meant "off"
        if any(enabled and creates is not False for enabled, creates in tools):
            self.values["filing.issues"] = True
        elif any(False in tool for tool in tools):
            self.values["filing.issues"] = False
        else:
            for name in sorted(on.keys() & {"auto_create_issues", "issue_settings.create_issue"}):
                self.left_out[name] = "that tool is not enabled; to get issues: aggregator enable"
        if "auto_healing.enabled" in on:
            self.values["ci.enabled"] = on["auto_healing.enabled"]

    def _switch_pulls(self, config: Config) -> None:
        """Here, pull requests and Copilot are lists of repositories."""
        repository = self.values.get("github.repository", config.github.repository)
        lists = (
            ("pulls.repositories", config.pulls.repositories, ("IPFS_AUTO_PR",)),
            ("pulls.copilot", config.pulls.copilot, COPILOT),
        )
        for key, old, names in lists:
            wanted = [name for name in names if self._on.get(name)]
            if wanted and not repository:
                self.left_out |= dict.fromkeys(wanted, "set github.repository, then import again")
            elif self._on.keys() & names:
                others = [each for each in old if each.lower() != repository.lower()]
                self.values[key] = [*others, repository] if wanted else others
