"""`aggregator config import`: take over the settings of another tool."""

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import tomlkit

from aggregator.base.text import escape_controls
from node.api.words.answers import literal
from node.ci.patterns import find_patterns_file, load_patterns
from node.cli.command import DONE, PROBLEM, Answer, Cli, Usage
from node.cli.settings.config import NO_REPOSITORY, Changed, change, changed_text, target
from node.cli.settings.other_tools import Translation, read_file, read_variables
from node.config import Config, value_of
from node.config.edit import replace
from node.config.small_file import read_small_file
from node.config.values import to_toml

IN_HOME = ".ipfs_kit/auto_heal_config.json"
IN_CHECKOUT = "workflow-auto-fix-config.yml"
PATTERNS = "ci-patterns.toml"
NO_PULLS = "pull requests stay off. To allow them: aggregator config set pulls.repositories OWNER/REPO"


class NewValue(msgspec.Struct, frozen=True):
    key: str
    now: Any
    new: Any
    source: str  # its name in the other tool


class Imported(msgspec.Struct):
    path: str  # of our configuration file
    sources: list[str]
    changes: list[NewValue]
    patterns: list[str]  # their names
    refused: dict[str, str]  # why, by the name in the other tool
    left_out: dict[str, str]
    warnings: list[str]
    written: bool = False
    node: str = ""  # reloaded, not running, or why it does not use the settings


def import_settings(
    cli: Cli, files: Sequence[Path] = (), env: bool = False, write: bool = False
) -> Answer:
    cli = cli.for_writing()
    config, sources = cli.loaded.config, read_sources(cli, files, env)
    found = Translation(
        {name: value for each in sources.values() for name, value in each.items()}, config
    )
    file = find_patterns_file(cli.loaded) or target(cli).with_name(PATTERNS)
    added, text = add_patterns(file, found) if found.patterns else ([], "")
    if found.patterns:
        found.values["ci.patterns"] = config.ci.patterns or PATTERNS
        found.sources["ci.patterns"] = "error_patterns"
    changes = [
        NewValue(key, now, new, found.sources[key])
        for key, new in found.values.items()
        if (now := to_toml(value_of(config, key))) != new
    ]
    warnings = list(find_warnings(found.values, config))
    done = Imported(
        str(target(cli)), list(sources), changes, added, found.refused, found.left_out, warnings
    )
    code = PROBLEM if found.refused else DONE
    if write and (changes or added):
        answer = change(cli, {each.key: each.new for each in changes}, warnings)
        done.written, done.node, done.warnings = True, answer.value.node, answer.value.warnings
        code = max(code, answer.code)
    if write and added:
        is_new = not file.exists()
        replace(file, text)
        if is_new:
            file.chmod(0o644)  # the service has its own user
    return Answer(done, imported_text, code)


def find_warnings(values: Mapping[str, Any], config: Config) -> Iterator[str]:
    if values.get("filing.issues") and not values.get("github.repository", config.github.repositories):
        yield NO_REPOSITORY
    had_pulls = values.get("pulls.copilot") or values.get("ci.enabled")
    if had_pulls and not values.get("pulls.repositories", config.pulls.repositories):
        yield NO_PULLS


def imported_text(done: Imported) -> str:
    parts = {
        "Read": done.sources,
        "Settings": [f"{each.key} = {literal(each.new) or '(empty)'}" for each in done.changes],
        "Patterns for CI logs": done.patterns,
        "No counterpart": [f"{name}: {why}" for name, why in done.left_out.items()],
        "Not valid, so not imported": [f"{name}: {why}" for name, why in done.refused.items()],
        "Warnings": done.warnings,
    }
    wrapper = textwrap.TextWrapper(80, "  ", "    ", break_long_words=False, break_on_hyphens=False)
    lines: list[str] = []
    for title, rows in parts.items():
        lines += [f"{title}:", *(wrapper.fill(escape_controls(row)) for row in rows), ""] if rows else []
    if done.written:
        lines.append(changed_text(Changed(done.path, {}, done.node)))
    elif done.changes or done.patterns:
        lines.append(f"Nothing was written. Add --write to save this in {done.path}")
    else:
        lines.append("There is nothing to change.")
    return "\n".join(lines)


def read_sources(cli: Cli, files: Sequence[Path], env: bool) -> dict[str, dict[str, Any]]:
    """The settings of each source. Later ones take precedence."""
    is_searching = not files and not env
    if is_searching:
        usual = [Path(folder, IN_CHECKOUT) for folder in (".", ".github", ".github/workflows")]
        usual.append(Path(cli.environment.get("HOME", "/"), IN_HOME))
        files, env = [path for path in usual if path.is_file()], True
    sources = {str(path): read_file(path) for path in files}
    if env and (variables := read_variables(cli.environment)):
        sources["the environment"] = variables
    if is_searching and not any(sources.values()):
        raise Usage(
            "found no settings of another tool. Export its variables, such as IPFS_REPO, or name its file: "
            f"aggregator config import ~/{IN_HOME}"
        )
    return sources


def add_patterns(path: Path, found: Translation) -> tuple[list[str], str]:
    """The names of the new patterns, and the text of the file with them. Its own patterns stay as they are."""
    known = load_patterns(path) if path.exists() else ()
    document = tomlkit.parse(read_small_file(path) if path.exists() else "")
    added = [name for name in found.patterns if name not in document]
    for name, pattern in found.patterns.items():
        if name in added:
            document[name] = msgspec.to_builtins(msgspec.structs.replace(pattern, category=""))
        elif pattern not in (
            msgspec.structs.replace(each, fallback=True, programs=False) for each in known
        ):
            found.left_out[f"error_patterns.{name}"] = f"{path} has another pattern with this name"
    return added, document.as_string()
