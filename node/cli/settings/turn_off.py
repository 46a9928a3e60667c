"""`aggregator disable`: each option undoes the same option of `enable`."""

from node.api.client import Refused, Unreachable
from node.cli.command import Answer, Cli
from node.cli.fleet.role import require_full_node
from node.cli.settings import config as settings
from node.cli.settings.config import change
from node.cli.settings.fleet_settings import change_fleet, is_in_fleet
from node.cli.settings.sdk_port import SOCKET, find_port_unit

SHARED_PORT = "Sentry and OpenTelemetry SDKs share one port, so this turns off both."
FLEET_UNCHANGED = "the fleet's setting is unchanged. Run this again while the node runs"


def disable(cli: Cli, ci: bool = False, sentry: bool = False, otlp: bool = False) -> Answer:
    cli = cli.for_writing()
    answers = [stop_watching(cli)] if ci else []
    if sentry or otlp:
        answers.append(close_port(cli))
    if not answers:
        return settings.pause(cli)
    text = "\n".join(each.as_text() for each in answers)
    value = answers[-1].value
    if len(answers) > 1:
        value.values["ci.enabled"] = False
    return Answer(value, text, max(each.code for each in answers))


def stop_watching(cli: Cli) -> Answer:
    """`enable --ci` may have written the file, which overrides the fleet. So this changes both."""
    require_full_node(cli)
    own = change(cli, {"ci.enabled": False}) if cli.loaded.config.ci.enabled else None
    try:
        shared = change_fleet(cli, "ci.enabled", "false")
    except Unreachable, Refused:
        return change(cli, {"ci.enabled": False}, [FLEET_UNCHANGED] if is_in_fleet(cli) else [])
    return own if own and own.code else shared


def close_port(cli: Cli) -> Answer:
    address = cli.loaded.config.sentry.listen
    remote = cli.loaded.config.sentry.remote_listen
    answer = change(cli, {"sentry.listen": ""} | ({"sentry.remote_listen": ""} if remote else {}))
    if (unit := find_port_unit(cli, answer.value.path)) and not unit.release():
        command = " ".join(("systemctl", *unit.options, "disable", "--now", SOCKET))
        answer.value.warnings.append(
            f"systemd still holds the port, so SDKs wait in vain. Run `{command}`, and restart the node"
        )
    lines = [answer.as_text(), SHARED_PORT]
    if address:
        is_usual = address == settings.SENTRY_ADDRESS
        undo = "enable --sentry --otlp" if is_usual else f"config set sentry.listen {address}"
        lines.append(f"To undo this: aggregator {undo}")
    if remote:
        lines.append(f"For remote programs: aggregator config set sentry.remote_listen {remote}")
    return Answer(answer.value, "\n".join(lines), answer.code)
