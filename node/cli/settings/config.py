"""Verbs that show and change the configuration: config show, get, set, unset and check; enable, pause and resume.

A running node may read another file than this command finds, because it was started with `--config` or as another user.
So a change first asks the node which file it reads. If that is another one, and no file was named, nothing is written.
"""

import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from node.api.client import Refused, Silent, Unreachable
from node.api.schemas.fleet import FleetSetting
from node.api.schemas.status import RepositoryCheck
from node.api.words.answers import literal, safe
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage, acting_as_owner
from node.cli.fleet.role import require_full_node, why_file_is_not_full, why_no_effect
from node.cli.settings.fleet_settings import (
    change_fleet,
    in_force,
    is_in_fleet,
    offer_repository,
    read_fleet,
)
from node.cli.settings.repository_check import warn_of_obstacles
from node.cli.settings.sdk_port import find_port_unit
from node.cli.tables import table, wrap
from node.config import SETTINGS, ConfigError, Loaded, Setting, SetupError, value_of
from node.config.edit import check, find_place, set_values
from node.config.extras import require_node_extra
from node.config.fleet import REPOSITORY, SHARED
from node.config.given import forget_given
from node.config.load import (
    SYSTEM_FILE,
    display,
    find_entry,
    show,
    standard_files,
    warn_of_command,
    warn_of_unit,
)
from node.config.read_only import list_private_paths, resolve_directories
from node.config.schema import SENTRY_ADDRESS
from node.config.values import Secret
from node.upgrade.settings import explain_retired

RELOADED, NOT_RUNNING = "reloaded", "not running"
OTHER_KEY = (
    "the key below works only on this machine, and the one of sentry.key_hash still works, too. "
    "To replace that one, run `aggregator config unset sentry.key_hash`, and then this command again"
)
PORT_NOT_KEPT = (
    "other accounts can take the port while the node restarts: see docs/reference/sdks.md#access"
)
NOT_STORED = (
    "the token from --github-token was not stored, and the node does not have it. Give it to the node in one of these "
    "ways: `gh auth login` under the node's Unix account; GITHUB_TOKEN in the node's environment; or, under systemd, "
    "LoadCredential=github-token:/path/to/file (mode 0600)"
)
NO_TOKEN = (
    "the node has no GitHub token, so this machine creates no issues. Run `gh auth login` under the node's Unix "  # noqa: S105  # a text about tokens
    "account, then `aggregator reload`. For other ways: aggregator doctor"
)
FLEET_UNKNOWN = "The node does not answer, so this list lacks the settings of the fleet."
LIGHT_SETTINGS = "A light node does not have the settings of the fleet."
NEXT_RUN = "To create the first issues without waiting: aggregator bundle --now"
OWN_ACCOUNT = """\
With your own token, you are the author of all issues, so GitHub does not notify
you of them. If you also allow pull requests, ask for changes to them with /fix,
because GitHub does not let an author request changes. A GitHub App avoids both
limits: see docs/reference/github.md."""
_PAUSED = (
    "This machine no longer writes to GitHub, but still counts errors. To undo this: aggregator resume"
)
_CI_IS_WATCHED = "Workflows that are red now get an issue. To see them: aggregator ci"
NO_REPOSITORY = "no repository is configured yet: aggregator enable --github-repo owner/repository"


class Entry(msgspec.Struct, frozen=True):
    key: str
    value: Any
    source: str  # default, fleet, the file, or a variable of the environment
    effect: str
    fleet: FleetSetting | None = None  # the fleet's value with author and date, even if it is overridden


class Checked(msgspec.Struct, frozen=True):
    path: str  # empty: there is no file
    problems: list[str]
    warnings: list[str]


class Changed(msgspec.Struct, frozen=True):
    """The settings that were written, and whether a running node uses them."""

    path: str
    values: dict[str, Any]
    node: str  # reloaded, not running, or why it does not use them
    warnings: list[str] = []
    sentry_dsn: str = ""  # for programs with a Sentry SDK
    otlp: dict[str, str] = {}  # variables for programs with OpenTelemetry


def show_settings(cli: Cli) -> Answer:
    fleet = read_fleet(cli)
    loaded = in_force(cli, fleet)
    entries = [entry_of(loaded, fleet, setting) for setting in SETTINGS.values()]
    rows = [(each.key, os.path.basename(each.source), literal(each.value)) for each in entries]
    parts = [table(("SETTING", "SOURCE", "VALUE"), rows, "")]
    if fleet:
        shared = [(each.key, each.author, each.at, literal(each.value)) for each in fleet.values()]
        parts.append(table(("FLEET SETTING", "SET ON", "DATE", "VALUE"), shared, ""))
    elif fleet is None and is_in_fleet(cli):
        parts.append(LIGHT_SETTINGS if why_file_is_not_full(cli) else FLEET_UNKNOWN)
    return Answer(entries, "\n\n".join(parts))


def entry_of(loaded: Loaded, fleet: Mapping[str, FleetSetting] | None, setting: Setting) -> Entry:
    key = setting.key
    value = display(setting, value_of(loaded.config, key))
    return Entry(key, value, loaded.sources[key], setting.effect, (fleet or {}).get(key))


def get_setting(cli: Cli, key: str) -> Answer:
    try:
        setting, name = find_place(key)
    except ConfigError as error:
        raise Usage(str(error)) from None
    fleet = read_fleet(cli) if setting.key in SHARED else None
    entry = entry_of(in_force(cli, fleet), fleet, setting)
    if name:
        if name not in entry.value:
            raise Usage(
                f"{key} is not set. {setting.key} has entries for: {', '.join(entry.value) or 'nothing'}"
            )
        entry = msgspec.structs.replace(entry, key=key, value=entry.value[name])
    for warning in (*cli.loaded.warnings, why_no_effect(cli, setting.key)):
        if warning.startswith(f"{setting.key} "):
            print(f"warning: {warning}", file=sys.stderr)  # scripts read standard output
    return Answer(entry, literal(entry.value))


def set_setting(cli: Cli, key: str, value: str, fleet: bool = False) -> Answer:
    if fleet:
        return change_fleet(cli, key, value)
    cli = cli.for_writing()
    if retired := show(explain_retired(key)):  # a script that sets up a machine must go on
        unchanged = Changed(str(target(cli)), {}, "not reloaded, because nothing changed", [retired])
        return Answer(unchanged, f"warning: {retired}\nNothing was changed.")
    answer = change(cli, {key: value})
    whole = find_entry(key)[0]
    if warning := why_no_effect(cli, whole.key):
        answer.value.warnings.append(warning)
    shared = (read_fleet(cli) or {}).get(whole.key) if whole.key in SHARED else None
    if shared and answer.value.node == RELOADED:
        theirs = f"the fleet's value ({safe(literal(shared.value))})"
        answer.value.warnings.append(
            f"this overrides {theirs} on this machine. To change all machines, use --fleet"
            if shared.overridden_by
            else f"a default in the file does not override {theirs}. Use --fleet, or set {whole.variable}"
        )
    return answer


def unset_setting(cli: Cli, key: str, fleet: bool = False) -> Answer:
    return change_fleet(cli, key, None) if fleet else change(cli.for_writing(), {key: None})


def check_settings(cli: Cli) -> Answer:
    try:
        loaded = cli.loaded
    except ConfigError as error:
        refused = Checked(str(cli.config_path or ""), str(error).splitlines(), [])
        return Answer(refused, "\n".join(refused.problems), PROBLEM)
    checked = Checked(str(loaded.path or ""), [], list(loaded.warnings))
    lines = [f"warning: {warning}" for warning in checked.warnings]
    lines.append(f"{checked.path or 'no file, only defaults and environment'}: valid")
    return Answer(checked, "\n".join(lines))


def enable(
    cli: Cli,
    github_repo: str = "",
    github_token: str = "",
    sentry: bool = False,
    otlp: bool = False,
    ci: bool = False,
) -> Answer:
    cli = cli.for_writing()
    if sentry or otlp:
        flag = "--sentry" if sentry else "--otlp"
        if github_repo or github_token or ci:
            raise Usage(
                f"{flag} cannot be combined with GitHub options: run `aggregator enable` once for each"
            )
        return enable_sentry(cli, sentry, otlp)
    require_full_node(cli)
    if ci and not (github_repo or github_token):
        return enable_ci(cli, None)
    issues = _enable_issues(cli, github_repo, github_token, ci)
    return enable_ci(cli, issues) if ci else issues


def _enable_issues(cli: Cli, github_repo: str, github_token: str, with_ci: bool) -> Answer:
    filing, github = cli.loaded.config.filing, in_force(cli, read_fleet(cli)).config.github
    values: dict[str, object] = {}
    if filing.paused:
        values["filing.paused"] = False
    if not filing.paused or not filing.issues:
        values["filing.issues"] = True
    if github_repo:
        values["github.repository"] = github_repo
    warnings = [NOT_STORED] if github_token else []
    if not (github_repo or github.repository or github.routes):
        warnings.append(NO_REPOSITORY)
    answer = change(cli, values, warnings)
    changed: Changed = answer.value
    if answer.code != DONE:
        return answer
    if not github_token and not has_token(cli):
        changed.warnings.append(NO_TOKEN)
    lines: list[str] = []
    if github_repo:
        obstacles = warn_of_obstacles(cli, RepositoryCheck(changed.values[REPOSITORY], with_ci))
        changed.warnings.extend(obstacles)
        if not obstacles:
            lines.append(f"The token has the permissions for issues in {changed.values[REPOSITORY]}.")
    if github_repo and (shared := offer_repository(cli, changed.values[REPOSITORY])):
        if shared.lower() == changed.values[REPOSITORY].lower():
            lines.append("The whole fleet uses this repository.")
        else:
            changed.warnings.append(
                f"the fleet uses {shared}. To change that: "
                f"aggregator config set --fleet {REPOSITORY} {changed.values[REPOSITORY]}"
            )
    if not filing.issues and not github.app_id:
        lines.append(OWN_ACCOUNT)
    if changed.node == RELOADED and not changed.warnings:
        lines.append(NEXT_RUN)
    saved = changed_text(msgspec.structs.replace(changed, warnings=[]))
    return Answer(changed, "\n".join([saved, *lines, *map(_format_warning, changed.warnings)]))


def _format_warning(warning: str) -> str:
    """On a terminal, the cause is wrapped. The remedy has its own line, which is not, because people copy it."""
    cause, mark, remedy = f"warning: {warning}".partition(" To fix it: ")
    if not mark or not sys.stdout.isatty():
        return f"warning: {warning}"
    return "\n  ".join([*wrap(cause, 2), mark.lstrip() + remedy])


def enable_ci(cli: Cli, issues: Answer | None) -> Answer:
    """It gives no consent to create issues. `issues`: the answer of a command that has just given it."""
    if issues and issues.code != DONE:
        return issues
    try:
        answer = change_fleet(cli, "ci.enabled", "true")
    except Unreachable, Refused:
        warning = "only this machine has the setting. For the fleet, run this again while the node runs"
        answer = change(cli, {"ci.enabled": True}, [warning] if is_in_fleet(cli) else [])
    lines = [each.as_text() for each in (issues, answer) if each]
    obstacles: list[str] = issues.value.warnings if issues else []
    for warning in obstacles if cli.as_json else ():
        print(f"warning: {warning}", file=sys.stderr)  # The JSON is only about the setting for CI.
    with suppress(Unreachable, Refused):
        troubles = cli.node.ci().troubles.items()
        warnings = [f"warning: cannot watch {name}: {safe(trouble)}" for name, trouble in troubles]
        lines += warnings if warnings or obstacles else [_CI_IS_WATCHED]
    return Answer(answer.value, "\n".join(lines), answer.code)


def has_token(cli: Cli) -> bool:
    """False only if the running node has none. A node that starts later may have another environment."""
    try:
        return cli.node.status().github_token.present
    except Unreachable, Refused:
        return True


def enable_sentry(cli: Cli, sentry: bool = True, otlp: bool = False) -> Answer:
    """Open the port for SDKs, and print the variables for those of Sentry or OpenTelemetry."""
    from node.ingest.sentry import hash_key, load_key  # takes a moment
    from node.ingest.sockets import SocketError, bind_loopback

    require_node_extra("the port for SDKs")
    address = cli.loaded.config.sentry.listen
    if not address:
        address = SENTRY_ADDRESS
        try:
            bind_loopback(address, "sentry.listen").close()
        except SocketError as error:
            flag = "--sentry" if sentry else "--otlp"
            raise Problem(f"{error}. Then run `aggregator enable {flag}` again") from None
    directory, key_hash = cli.places.directory, cli.loaded.config.sentry.key_hash
    with acting_as_owner(directory):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        key = load_key(directory)
    values = {"sentry.listen": address} | ({} if key_hash else {"sentry.key_hash": hash_key(key)})
    answer = change(cli, values, [] if key_hash in ("", hash_key(key)) else [OTHER_KEY])
    if (unit := find_port_unit(cli, answer.value.path)) and not unit.hold(address):
        answer.value.warnings.append(PORT_NOT_KEPT)
    variables = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}",
        "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
        "OTEL_EXPORTER_OTLP_HEADERS": f"Authorization=Bearer%20{key}",
    }
    dsn = f"http://{key}@{address}/1" if sentry else ""
    changed = msgspec.structs.replace(answer.value, sentry_dsn=dsn, otlp=variables if otlp else {})
    return Answer(changed, changed_text, answer.code)


def pause(cli: Cli) -> Answer:
    require_full_node(cli.for_writing())
    answer = change(cli.for_writing(), {"filing.paused": True})
    if answer.code != DONE or answer.value.warnings:
        return answer
    return Answer(answer.value, f"{changed_text(answer.value)}\n{_PAUSED}")


disable = pause  # programs import it from here


def resume(cli: Cli) -> Answer:
    require_full_node(cli.for_writing())
    return change(cli.for_writing(), {"filing.paused": False})


def target(cli: Cli) -> Path:
    """The file to write: the one that was named or is read, else the user's own, or the system's for root."""
    directory = cli.places.directory
    # Home directories can be under /var too, as on Fedora Silverblue or for the user of Jenkins.
    is_personal = directory.is_relative_to(Path(cli.environment.get("HOME", "/"), ".local"))
    is_system = directory.is_relative_to("/var") and not is_personal
    default = SYSTEM_FILE if is_system else standard_files(cli.environment)[0]
    return cli.config_path or cli.loaded.path or default


def _check_read_only(cli: Cli, listed: Sequence[str]) -> None:
    private: Sequence[Path] = ()
    with suppress(ConfigError):  # This command must also be able to repair a broken file.
        private = list_private_paths(cli.loaded, cli.environment)
    try:
        resolve_directories(listed, cli.environment, private)
    except SetupError as error:
        raise Usage(str(error)) from None


def change(cli: Cli, values: Mapping[str, object], warnings: Sequence[str] = ()) -> Answer:
    """Write settings by key into the file, and let a running node read them. None removes a setting.

    Raises `Usage` if a value is not valid, and `Problem` if no file was named and the node reads another one. In both
    cases nothing is written.
    """
    try:
        checked = {
            key: (*find_place(key), None) if value is None else check(key, value)
            for key, value in values.items()
        }
    except ConfigError as error:
        raise Usage(str(error)) from None
    for setting, entry, value in checked.values():
        if value and setting.key in ("notify.chat", "notify.chats"):
            check_addresses({entry: value} if isinstance(value, str) else value)
        if value and setting.key == "pulls.read_only":
            _check_read_only(cli, value)
    path = target(cli)
    other = other_file(cli, path)
    if other and not cli.config_path:
        raise Problem(
            f"nothing was written, because the node at {cli.node.socket} reads {other}, not {path}: specify the "
            f"file to write with --config {other} (or --config {path}, which that node does not read)"
        )
    set_values(path, values)
    if any(setting.key == REPOSITORY for setting, _, _ in checked.values()):
        forget_given(cli.places.directory)
    overridden = [
        f"{setting.variable} in the environment overrides {key}"
        for key, (setting, _, _) in checked.items()
        if setting.variable in cli.environment
    ]
    units = [each for key in values for each in warn_of_unit(checked[key][0], values[key])]
    units += [each for setting, _, value in checked.values() for each in warn_of_command(setting, value)]
    node = f"not reloaded, because it reads another file, {other}" if other else reload_node(cli)
    shown = {key: display(setting, value) for key, (setting, _, value) in checked.items()}
    changed = Changed(str(path), shown, node, [*warnings, *units, *overridden])
    is_in_effect = node == NOT_RUNNING or node.startswith(RELOADED)
    return Answer(changed, changed_text, DONE if is_in_effect else PROBLEM)


def check_addresses(chats: Mapping[str, str]) -> None:
    """Raises `Usage` if Apprise cannot use an address."""
    from node.notify.chat import find_mistake  # takes a moment

    for name, addresses in chats.items():
        if mistake := find_mistake(Secret(addresses), name):
            raise Usage(mistake)


def other_file(cli: Cli, path: Path) -> str:
    """The file that the running node reads. Empty if that is `path`, or if no node answers."""
    try:
        files = cli.node.status().config_files
    except Unreachable, Refused:
        return ""
    for each in files:
        if os.path.realpath(each) == os.path.realpath(path):
            return ""
        if os.path.exists(each):
            return each
    return files[0] if files else ""


def reload_node(cli: Cli) -> str:
    try:
        reloaded = cli.node.reload()
    except (Silent, Refused) as error:
        return f"not reloaded: {error}"
    except Unreachable:
        return NOT_RUNNING
    if not reloaded.restart:
        return RELOADED
    return f"{RELOADED}; restart it to apply {', '.join(reloaded.restart)}"


def changed_text(changed: Changed) -> str:
    lines = [
        f"{key} is not set in the file now" if value is None else f"{key} = " + (literal(value) or '""')
        for key, value in changed.values.items()
    ]
    verb = "is" if changed.node == NOT_RUNNING else "was"
    lines += [f"Saved in {changed.path}", f"The node {verb} {changed.node}."]
    lines += [f"warning: {warning}" for warning in changed.warnings]
    variables = {**changed.otlp, "SENTRY_DSN": changed.sentry_dsn}
    if any(variables.values()):
        lines += ["", *(f"{name}={value}" for name, value in variables.items() if value)]
    return "\n".join(lines)
