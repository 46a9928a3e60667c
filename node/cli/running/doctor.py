"""`aggregator doctor`: find problems on this machine, and say how to fix them."""

import logging
import os
import sys

import structlog
import trio

from aggregator.base.text import plural
from node.api.client import (
    OTHER_VERSION,
    OUT_OF_REACH,
    OUTSIDE_CONTAINER,
    SEE_LOG,
    Forbidden,
    Refused,
    Silent,
    Unreachable,
    is_out_of_reach,
)
from node.api.schemas.status import Finding
from node.api.words.answers import safe
from node.cli.command import DONE, PROBLEM, Answer, Cli, Usage
from node.cli.fleet.role import why_file_is_not_full
from node.cli.tables import paint, wrap
from node.clock import SystemClock
from node.cluster import fleet_file
from node.config import ConfigError
from node.config.extras import has_node_extra
from node.config.live import LiveSettings
from node.config.load import SYSTEM_RUNTIME
from node.ops.doctor import case, examine, make_case
from node.ops.doctor.case import ok, problem, unknown
from node.ops.doctor.light import examine_light_machine
from node.ops.doctor.machine import WILL_BE_UPGRADED
from node.ops.doctor.sockets import check_client, check_client_spool

START = "systemctl start error-aggregator, or aggregator node. If the node uses another socket: --socket PATH"
SYSTEM_CONTROL = str(SYSTEM_RUNTIME / "control.sock")
NOT_RUNNING = "is not running here"
STYLES = {case.OK: "32", case.PROBLEM: "1;31", case.UNKNOWN: "33"}


def doctor(
    cli: Cli,
    offline: bool = False,
    verbose: bool = False,
    live: str | None = None,
    yes: bool = False,
    model: bool = False,
) -> Answer:
    if model and (offline or live is not None):
        raise Usage("--model contacts the model, and nothing else: leave out --offline and --live")
    if live is not None or yes:
        from node.cli.running.doctor_live import doctor_live  # It needs the extra `node`.

        return doctor_live(cli, live, yes=yes, offline=offline)
    found = examine_models(cli) if model else find_problems(cli, offline)
    has_problem = any(each.state == case.PROBLEM for each in found)
    return Answer(found, findings_text(found, verbose or model), PROBLEM if has_problem else DONE)


def examine_models(cli: Cli) -> list[Finding]:
    """A running node asks them itself, because only it has the keys from systemd."""
    from node.ops.doctor.full import MODEL_CHECK  # slow to import

    if sys.stderr.isatty():
        print("Installing the coding agent in the sandbox, and asking its model ...", file=sys.stderr)
    try:
        return cli.node.try_models()
    except Unreachable as error:
        if isinstance(error, Silent) or belongs_to_other_user(cli, error):
            raise
    _silence_log()
    return trio.run(MODEL_CHECK, cli.loaded.config.pulls, cli.environment)


def find_problems(cli: Cli, offline: bool) -> list[Finding]:
    """The node examines itself. If none runs, this process examines the same things."""
    try:
        loaded = cli.loaded
    except ConfigError as error:
        return [
            problem("configuration", line, "correct it, then run `aggregator config check`")
            for line in str(error).split("\n")
        ]
    found = [ok("configuration", str(loaded.path or "no file, only defaults and environment"))]
    found += [
        ok("configuration", warning)
        if warning in loaded.harmless
        else problem("configuration", warning, "remove it, or correct its name")
        for warning in loaded.warnings
    ]
    spools: list[str] = []
    is_foreign = False
    try:
        answer = cli.node.doctor(offline=offline)
        found += [ok("node", f"answers at {cli.node.socket}"), *answer]
        spools = [each.about for each in answer if each.check == "spool"]
    except (Unreachable, Refused) as error:
        found.append(explain(cli, error))
        is_foreign = belongs_to_other_user(cli, error)
        if not is_foreign:
            found += trio.run(examine_offline, cli, offline)
    if loaded.config.pulls.read_only and has_node_extra() and not is_foreign:
        from node.ops.doctor.full import READ_ONLY_CHECK  # slow to import

        found += READ_ONLY_CHECK(loaded, cli.environment)
    found += check_client(cli.environment, cli.places.ingest, running=bool(spools))
    return found + check_client_spool(cli.environment, spools)


def explain(cli: Cli, error: Unreachable | Refused) -> Finding:
    """Why the node does not examine itself. It is no problem if none was started."""
    socket = str(cli.node.socket)
    if isinstance(error, Refused):
        cause, _, remedy = str(error).partition(". To fix it: ")
        return problem(
            "node",
            f"is running, but cannot run its checks: {cause}",
            remedy or f"{OTHER_VERSION}, or {SEE_LOG}",
            socket,
        )
    if isinstance(error, Forbidden):
        return unknown("node", "belongs to another account", "sudo aggregator doctor", socket)
    if isinstance(error, Silent):
        return problem("node", error.found, error.remedy)
    if is_out_of_reach(cli.node.socket):
        return unknown("node", OUT_OF_REACH, OUTSIDE_CONTAINER, socket)
    if os.path.exists(socket):
        return problem("node", "no longer responds: it crashed or was killed", START, socket)
    return unknown("node", NOT_RUNNING, START, socket)


def belongs_to_other_user(cli: Cli, error: Unreachable | Refused) -> bool:
    """Whether another user runs the node of this machine, and this user never had one."""
    is_foreign = isinstance(error, Forbidden) or os.path.lexists(SYSTEM_CONTROL)
    return is_foreign and os.geteuid() != 0 and not cli.places.directory.exists()


def _silence_log() -> None:
    """The findings say what matters, and log lines would mix with them."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))


def _would_be_light(cli: Cli) -> bool:
    if os.path.exists(cli.places.directory / fleet_file.NAME):
        return bool(why_file_is_not_full(cli))
    return not has_node_extra()


async def examine_offline(cli: Cli, offline: bool) -> list[Finding]:
    _silence_log()
    if _would_be_light(cli):
        return await examine_light_machine(cli.loaded, cli.environment, cli.places)
    from node.github.access import GitHubAccess  # It needs the extra `node`.

    access = GitHubAccess(LiveSettings(cli.loaded, cli.environment), SystemClock())
    await access.find_token()
    return await examine(make_case(access, cli.places, offline))


def hang(label: str, text: str) -> str:
    """Remedies are not wrapped, because people copy their commands."""
    return label + f"\n{'':9}".join(wrap(text, 9))


def findings_text(found: list[Finding], verbose: bool) -> str:
    """Problems first, with their remedies. Checks without a problem are only named, unless `verbose`."""
    lines: list[str] = []
    advised = [each for each in found if each.state == case.OK and each.mend]
    for state in (case.PROBLEM, case.UNKNOWN, case.OK):
        shown = [each for each in found if each.state == state and each not in advised]
        label = paint(f"{state:<9}", STYLES[state])
        if state == case.OK and shown and not verbose:
            failed = {each.check for each in found if each.state == case.PROBLEM}
            if passed := dict.fromkeys(each.check for each in shown if each.check not in failed):
                lines.append(hang(label, ", ".join(passed)))
            shown = [each for each in shown if each.found == WILL_BE_UPGRADED]
        for each in shown:
            about = f" {safe(each.about)}" if each.about else ""
            lines.append(hang(label, f"{each.check}{about}: {safe(each.found)}"))
            if each.mend:
                # Only the remedy with a drop-in has several lines. Other remedies may quote any text.
                first, *more = each.mend.split("\n") if each.check == "read_only" else [each.mend]
                lines += [
                    f"         To fix it: {safe(first)}",
                    *(f"{'':11}{safe(line)}" for line in more),
                ]
    for each in advised:
        lines += [hang("advice   ", f"{each.check}: {safe(each.found)}"), f"{'':9}{safe(each.mend)}"]
    count = sum(each.state == case.PROBLEM for each in found)
    end = f"{plural(count, 'problem')} found." if count else "No problems found."
    if not count and any(each.found == NOT_RUNNING for each in found):
        end = "No problems found in the set-up, but the node is not running."
    return "\n".join([*lines, "", end])
