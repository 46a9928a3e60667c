"""Read and check the settings: defaults, then one file, then the environment. The last one wins.

Unknown settings and bad values are refused, because a node that ignores a misspelled setting is worse than one that
does not start. One error names them all.
"""

import os
import re
import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Literal, cast, get_origin

import msgspec

from aggregator.base.text import brief
from aggregator.base.times import is_bare_number
from aggregator.client.settings import SYSTEM_SPOOL, fallback_runtime_directory, read_variable, trim
from aggregator.redact import REDACTED, redact_command, redact_text
from node.config.schema import SECTIONS, SETTINGS, Config, Setting, value_of
from node.config.typed import BadFileError, clean_value, explain_line, read_saved_text
from node.config.values import Duration, QuietDays, Secret, decode, to_toml
from node.upgrade import settings as old

SYSTEM_FILE = Path("/etc/error-aggregator/config.toml")
_FOREIGN_FILE = (
    "To use the node of this machine, run the command with sudo. "
    "For a node of your own, create an empty ~/.config/error-aggregator/config.toml"
)
CLIENT_VARIABLES = frozenset({"AGGREGATOR_LOG_LINES"})  # aggregator.client reads it
TYPES = {
    "`bool`": "true or false",
    "`int`": "a whole number",
    "`float`": "a number",
    "`str`": "text",
    "`array`": "a list",
    "`object`": "a table",
}
VALUE_CHARS = 60  # of a wrong value that an error shows
PROBLEMS = 50  # named in one error
TOKEN = re.compile(
    r"gh[pousr]_[A-Za-z0-9]{8,}|github_pat_[A-Za-z0-9_]{8,}|-----BEGIN [A-Z ]*PRIVATE KEY"
)
SECRET_KEY = re.compile(r"token|secret|passw|credential|private_?key", re.IGNORECASE)
NO_TOKENS = (
    "this file must not contain tokens. Remove the token, and revoke it if others could read it. "
    "Instead, use a systemd credential, GITHUB_TOKEN, GH_TOKEN or `gh auth login`"
)


class SetupError(Exception):
    """An operator has to fix something on this machine. The text says what, and how."""


class ConfigError(SetupError):
    """The settings are refused. The text has one line per problem."""


@dataclass(frozen=True)
class Loaded:
    """The settings, and where each of them came from."""

    config: Config
    path: Path | None
    sources: Mapping[str, str]  # by key: "default", the file or the name of an environment variable
    warnings: tuple[str, ...] = ()
    places: tuple[Path, ...] = ()  # absolute; a reload reads the first that exists
    harmless: frozenset[str] = frozenset()  # the warnings that need no action
    # the first release's `init` wrote the file, with a line for every setting
    lists_defaults: bool = False

    def is_set(self, key: str) -> bool:
        """Whether the operator chose the value, even if it equals the default."""
        source = self.sources.get(key, "default")
        if source == "default" or (self.lists_defaults and source == str(self.path)):
            return value_of(self.config, key) != SETTINGS[key].default
        return True


def load(path: Path | None, environment: Mapping[str, str]) -> Loaded:
    """Read `path`, or the first standard file that exists. Raises `ConfigError`."""
    path = path or next((each for each in standard_files(environment) if os.path.isfile(each)), None)
    places = (path,) if path else standard_files(environment)
    values: dict[str, Any] = {}
    sources = dict.fromkeys(SETTINGS, "default")
    problems: list[str] = []
    lists_defaults = False
    warnings = dict.fromkeys(warn_of_variables(environment), False)  # and whether each is harmless
    for key, value, source in [*read_file(path), *read_variables(environment)]:
        if retired := old.explain_retired(key):
            warnings[show(retired)] = old.is_untouched(key, value)
            lists_defaults |= old.is_untouched(key, value)
            continue
        try:
            values[key] = convert(find(key), value)
            sources[key] = source
            warnings |= dict.fromkeys(warn_of_unit(SETTINGS[key], value), True)
            warnings |= dict.fromkeys(warn_of_command(SETTINGS[key], value), True)
        except ConfigError as error:
            problems.append(f"{source}: {error}")
    if len(problems) > PROBLEMS:
        problems[PROBLEMS:] = [f"and {len(problems) - PROBLEMS} more"]
    if problems:
        raise ConfigError("\n".join(problems))
    absolute = tuple(each.absolute() for each in places)
    harmless = frozenset(filter(warnings.get, warnings))
    return Loaded(build(values), path, sources, tuple(warnings), absolute, harmless, lists_defaults)


def read_file(path: Path | None) -> Iterator[tuple[str, Any, str]]:
    """Key, value and source of each setting in the file."""
    for section, content in read_toml(path).items() if path else ():
        if section not in {*SECTIONS, *old.OLD_SECTIONS} or not isinstance(content, dict):
            yield section, content, str(path)
            continue
        for name, value in cast("dict[str, Any]", content).items():
            for key, current in old.current_values(f"{section}.{name}", value).items():
                yield key, current, str(path)


def read_variables(environment: Mapping[str, str]) -> Iterator[tuple[str, Any, str]]:
    """Key, value and source of each setting in the environment."""
    for setting in SETTINGS.values():
        if setting.variable not in environment:
            continue
        text = read_variable(setting.variable, environment)
        if isinstance(setting.default, int | float) or get_origin(setting.type.__origin__) is Literal:
            text = trim(text.partition("#")[0])
            if not text:  # a template had nothing to fill in
                continue
        yield setting.key, parse(setting, text), setting.variable


def build(values: Mapping[str, Any]) -> Config:
    """The settings with checked `values` by key, and defaults for all others."""
    sections: dict[str, dict[str, Any]] = {}
    for key, value in values.items():
        section, _, name = key.partition(".")
        sections.setdefault(section, {})[name] = value
    return Config(**{section: SECTIONS[section](**given) for section, given in sections.items()})


def standard_files(environment: Mapping[str, str]) -> tuple[Path, Path]:
    home = environment.get("XDG_CONFIG_HOME") or Path(environment.get("HOME", "/")) / ".config"
    return Path(home) / "error-aggregator" / "config.toml", SYSTEM_FILE


def read_text(path: Path) -> str:
    """The text of a settings file. Raises `ConfigError`."""
    try:
        return read_saved_text(path)
    except BadFileError as error:
        raise ConfigError(str(error)) from None
    except OSError as error:
        is_foreign = path == SYSTEM_FILE and isinstance(error, PermissionError)
        remedy = _FOREIGN_FILE if is_foreign else "Check the path and its mode"
        raise ConfigError(f"{path}: cannot read this file ({error.strerror}). {remedy}") from None


def read_toml(path: Path) -> dict[str, Any]:
    """The tables in a file. Raises `ConfigError`."""
    text = read_text(path)
    try:
        return tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        place = re.search(r"\(at line (\d+), column \d+\)$", str(error))
        advice = explain_line(text.split("\n")[int(place[1]) - 1 if place else -1])
        remedy = f"; {NO_TOKENS}" if TOKEN.search(str(error)) else advice and f". {advice}"
        raise ConfigError(f"{path}: not valid TOML: {show(str(error))}{remedy}") from None


def find(key: str) -> Setting:
    """The setting with this key. Raises `ConfigError`."""
    if setting := SETTINGS.get(key):
        return setting
    if SECRET_KEY.search(key) or TOKEN.search(key):
        raise ConfigError(f"{show(key)} is not a setting, and {NO_TOKENS}")
    name = key.lower().rpartition(".")[2]
    near = [each for each in SETTINGS if each.endswith(f".{name}")] or get_close_matches(
        key.lower(), SETTINGS, n=1
    )
    if key.lower().startswith("notify.chat."):
        near = ["notify.chats.NAME"]
    if key.lower() in SECTIONS:
        near = [f"the section [{key.lower()}]"]
    hint = (
        f"Did you mean {' or '.join(near)}?" if near else "`aggregator config show` lists all settings"
    )
    raise ConfigError(f"{show(key)} is not a setting. {hint}")


def find_entry(key: str) -> tuple[Setting, str]:
    """The setting of `bundle.services.web`, and the name `web`. The name is empty for a whole setting."""
    if retired := old.explain_retired(key):
        raise ConfigError(show(retired))
    key = old.current_key(key)
    for setting in SETTINGS.values():
        if get_origin(setting.type.__origin__) is Mapping and key.startswith(f"{setting.key}."):
            return setting, key.removeprefix(f"{setting.key}.")
    return find(key), ""


def convert(setting: Setting, value: object) -> Any:
    """Check a value. Raises `ConfigError`."""
    try:
        text = str(value)
    except ValueError:  # Python writes no number of more than 4,300 digits
        raise ConfigError(f"{setting.key}: this number is too long. {setting.effect}") from None
    if TOKEN.search(text):
        raise ConfigError(f"{setting.key} contains a token, and {NO_TOKENS}")
    try:
        return msgspec.convert(
            clean_value(setting.type, value), setting.type, strict=False, dec_hook=decode
        )
    except ValueError as error:  # msgspec's error is one
        reason = str(error).partition(" - at ")[0]
        if "regex" in reason or "enum value" in reason:
            reason = "not valid"  # the text of the setting says more
        reason = reason[:1].lower() + reason[1:]
        for name, words in TYPES.items():
            reason = reason.replace(name, words)
        shown = show(display(setting, value))
        shown = shown if len(shown) <= VALUE_CHARS else f"{shown[:VALUE_CHARS]}…"
        if setting.is_secret and "`key`" in str(error):
            reason = "a name is not valid"
        raise ConfigError(f"{setting.key} is {shown}: {show(reason)}. {setting.effect}") from None


def display(setting: Setting, value: object) -> Any:
    """`value` for people. Secrets are hidden, also among the arguments of a command."""
    if value and setting.is_secret:
        entries = cast("dict[str, object]", value) if isinstance(value, dict) else {}
        if any(
            isinstance(each, Secret) for each in entries.values()
        ):  # an unchecked name may be an address
            return {name: display(setting, each) for name, each in entries.items()}
        return "(hidden)"
    if isinstance(value, list | tuple):
        return redact_command([str(each) for each in cast("list[Any]", value)])
    return to_toml(value)


def show(value: object) -> str:
    """Hostile text on one short line, without secrets."""
    # Redaction would remove a colour code, which may be the very mistake that the message is about.
    text = TOKEN.sub(REDACTED, redact_text(str(value).replace("\x1b", r"\x1b")))
    return brief("".join(each if each.isprintable() else ascii(each)[1:-1] for each in text))


def parse(setting: Setting, text: str) -> object:
    """The value in a variable or on the command line. Lists are written a,b or ["a", "b"], tables a=1,b=2."""
    kind = get_origin(setting.type.__origin__)
    if kind not in (tuple, Mapping):
        return text.strip()
    try:
        if text.lstrip().startswith("[" if kind is tuple else "{"):
            return tomllib.loads(f"value = {text}")["value"]
        parts = [part.strip() for part in text.split(",") if part.strip()]
        if kind is tuple:
            return parts
        return {trim(name): value.strip() for name, value in (part.split("=", 1) for part in parts)}
    except ValueError:
        return text  # `convert` refuses it


def warn_of_unit(setting: Setting, value: object) -> Iterator[str]:
    """A warning if a valid duration has no unit, because 15 may be meant as minutes."""
    if setting.for_tests or not isinstance(setting.default, Duration) or not is_bare_number(value):
        return
    if not isinstance(setting.default, QuietDays) and (seconds := convert(setting, value)):
        yield (
            f"{setting.key} has no unit, so it means {seconds:.10g} seconds. "
            f'Write "{seconds}", or use another unit: m, h or d'
        )


def warn_of_command(setting: Setting, value: object) -> Iterator[str]:
    """A warning if a valid command was typed as one word. The value of a removed setting is None."""
    if value is not None and setting.key in ("pulls.check", "pulls.engine"):
        words = convert(setting, value)
        # An absolute path may contain spaces, but `/opt/env/bin/python -m pytest` is no path.
        if len(words) == 1 and (" -" if words[0].startswith("/") else " ") in words[0]:
            yield f'{setting.key} names one program with spaces. Write its words as a list, such as ["make", "test"]'


def warn_of_variables(environment: Mapping[str, str]) -> Iterator[str]:
    """A warning for each variable that looks like a setting but is none."""
    known = {setting.variable for setting in SETTINGS.values()} | CLIENT_VARIABLES
    prefixes = tuple(f"AGGREGATOR_{section.upper()}_" for section in SECTIONS)
    for name in sorted(environment.keys() - known):
        if key := old.RETIRED_VARIABLES.get(name):
            yield f"{name}: {old.explain_retired(key)}"
        elif name.startswith(prefixes):
            near = get_close_matches(name, known, n=1)
            hint = f". Did you mean {near[0]}?" if near else ""
            yield f"The environment variable {show(name)} has no effect{hint}"


# The paths that a node uses: those of the configuration, or their defaults.


NAME = "error-aggregator"
SYSTEM_STATE = Path("/var/lib") / NAME
SYSTEM_RUNTIME = Path("/run") / NAME


@dataclass(frozen=True)
class Places:
    """Absolute paths. `spools` may not exist. `passed`: the roles of the sockets that systemd made."""

    directory: Path
    ingest: Path
    datagram: Path
    control: Path
    spools: tuple[Path, ...]
    passed: frozenset[str] = frozenset()


def places(config: Config, environment: Mapping[str, str], user: int | None = None) -> Places:
    """The paths of `config` for `user` (None: the present one).

    If the node is a service with its own user, root and that user get the paths of the service, however they logged in.
    """
    user = os.getuid() if user is None else user
    service = service_user()
    is_service = service is not None and user in (0, service)
    home = Path(environment.get("HOME", "/"))
    state = Path(environment.get("XDG_STATE_HOME") or home / ".local" / "state") / NAME
    default_directory = SYSTEM_STATE if user == 0 or is_service else state
    directory = _absolute(config.node.directory or default_directory)
    runtime = SYSTEM_RUNTIME if is_service else _choose_runtime(environment, user, directory)
    ingest = Path(
        config.ingest.socket
        or read_variable("AGGREGATOR_SOCKET", environment)
        or runtime / "ingest.sock"
    ).absolute()
    spool = read_variable("AGGREGATOR_SPOOL", environment)
    spools = config.ingest.spool or ([spool] if spool else [SYSTEM_SPOOL, str(state / "spool")])
    return Places(
        directory=directory,
        ingest=ingest,
        datagram=_absolute(config.ingest.datagram_socket or ingest.with_name("datagram.sock")),
        control=_absolute(config.control.socket or ingest.with_name("control.sock")),
        spools=tuple(map(_absolute, spools)),
    )


def is_own_spool(path: Path, config: Config, environment: Mapping[str, str], user: int) -> bool:
    """Whether the node of `user` must be able to read this spool. By default, it also tries the service's spool."""
    if config.ingest.spool or read_variable("AGGREGATOR_SPOOL", environment):
        return True
    is_service = user in (0, service_user())
    return is_service if path == Path(SYSTEM_SPOOL) else not is_service


def _choose_runtime(environment: Mapping[str, str], user: int, directory: Path) -> Path:
    """The directory for the sockets of a user who does not run the service. `directory` has that user's keys."""
    given = environment.get("XDG_RUNTIME_DIR")
    usual = Path(given) / NAME if given else SYSTEM_RUNTIME
    fallback = Path(fallback_runtime_directory(environment))
    if user != os.getuid():
        return usual
    if may_create(usual):  # The node may have been started in a shell that lacked the variable.
        is_elsewhere = os.path.exists(fallback / "control.sock") and not os.path.exists(
            usual / "control.sock"
        )
        return fallback if is_elsewhere else usual
    has_own_node = os.path.exists(directory / "key")  # `init` and `join` create it.
    of_login = Path(f"/run/user/{user}") / NAME
    if has_own_node and os.path.exists(
        of_login / "control.sock"
    ):  # A login session has started the node.
        return of_login
    uses_service = service_user() is not None or (os.path.exists(usual) and not has_own_node)
    return usual if not given and uses_service else fallback


def may_create(directory: Path) -> bool:
    """Whether this user can write to a directory, or create it."""
    existing = next(each for each in (directory, *directory.absolute().parents) if os.path.exists(each))
    return os.access(existing, os.W_OK | os.X_OK)


def _absolute(path: str | Path) -> Path:
    return Path(path).expanduser().absolute()


def find_credential(environment: Mapping[str, str], name: str) -> Path | None:
    """The file of a systemd credential."""
    folder = environment.get("CREDENTIALS_DIRECTORY")
    path = Path(folder) / name if folder else None
    return path if path and path.is_file() else None


def service_user() -> int | None:
    """The user that owns the system's state directory. None: no service is installed, or it runs as root."""
    try:
        return os.stat(SYSTEM_STATE).st_uid or None
    except OSError:
        return None
