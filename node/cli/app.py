"""All verbs with their options, in the order of `aggregator help --all`.

A verb names the function that runs it, by its path from this folder or from `node`. Its file is imported only when
the verb runs, so that a query is quick, and help needs only the standard library.
"""

import argparse
import sys
from importlib import import_module
from pathlib import Path
from typing import Any, NoReturn

from aggregator import __version__, limits
from aggregator.upgrade.names import serve_old_names
from node.ci.cli.verbs import add_ci
from node.cli.encoding import escape_output
from node.cli.errors.options import add_errors
from node.cli.help import EVERYDAY
from node.cli.parser import ERROR, USAGE, Verb, Verbs
from node.cli.parser import readable as readable
from node.pulls.cli.verbs import add_pulls
from node.upgrade.commands import current_arguments, explain_retired

JSON_LINES = "a name from `aggregator errors` (default: read errors as JSON lines from standard input)"


def parse_uses(given: str) -> int:
    from aggregator.cluster.invitation import USES
    from aggregator.cluster.membership import UNLIMITED

    if given.lower() in ("unlimited", str(UNLIMITED)):
        return UNLIMITED
    if not given.isdecimal() or not 1 <= int(given) <= USES:
        raise argparse.ArgumentTypeError(f"{given}: expected a number from 1 to {USES}, or unlimited")
    return int(given)


def make_parser() -> Verb:
    text = "Counts errors on every machine, and creates one GitHub issue for each bug."
    parser = Verb(prog="aggregator", description=text, allow_abbrev=False)
    parser.add_argument(
        "--version", action="version", version=f"aggregator {__version__}", help="print the version"
    )
    parser.places(default=None)
    parser.short_help = EVERYDAY
    verbs = Verbs(parser, required=False)  # `main` asks for the verb, after any mistyped option
    add_fleet(verbs)
    add_operation(verbs)
    add_reports(verbs)
    add_queries(verbs)
    _add_releases(verbs)
    add_decisions(verbs)
    add_rules(verbs)
    add_panic(verbs)
    add_pulls(verbs)
    add_jobs(verbs)
    add_ci(verbs)
    verbs.title("Get help")
    verb = verbs.add_bare("help", "app.show_help", "list the everyday commands, or explain one command")
    verb.text("words", "such as mute, or config set", metavar="COMMAND", nargs="*", default=[])
    verb.add_argument("--all", "-a", dest="every", action="store_true", help="list all commands")
    return parser


def add_queries(verbs: Verbs) -> None:
    verbs.title("See your errors")
    verb = verbs.add_query(
        "status", "fleet.status.status", "show whether everything works, and how many errors there are"
    )
    verb.flag("--verbose", "also show the main settings")
    add_errors(verbs)
    verb = verbs.add(
        "show",
        "errors.detail.show",
        "show one error: where it occurs, when it began, and its stack trace",
    )
    verb.flag("--markdown", "print Markdown, for a chat or a coding agent")
    verb.text("name", f"{ERROR}; or the name of one occurrence", metavar="ERROR")
    verb = verbs.add_query(
        "occurrences",
        "errors.occurrences.occurrences",
        "list the recent occurrences of an error, with their messages",
    )
    verb.text("name", ERROR, metavar="ERROR")
    verb.text(
        "words",
        "only those with this id, number, user:ID or TAG:VALUE",
        metavar="WORD",
        nargs="*",
        default=[],
    )
    verb.text("--before", "only those that are older than this one", metavar="OCCURRENCE")
    verb.number("--limit", "show at most N, up to 100")
    verb = verbs.add(
        "explain",
        "errors.preview.explain",
        "explain how an error is grouped, and why it does or does not have an issue",
    )
    verb.text("name", JSON_LINES, metavar="ERROR", nargs="?")
    verb = verbs.add(
        "preview", "errors.preview.preview", "show the issue for an error, without creating it"
    )
    verb.text("name", JSON_LINES, metavar="ERROR", nargs="?")
    verbs.add_query("issues", "errors.issues.issues", "list the issues")
    verbs.add_query("bundles", "errors.issues.bundles", "list the errors that are waiting for an issue")
    verbs.add_query("stats", "errors.listing.stats", "show totals by severity and service")
    verb = verbs.add("web", "errors.web.web", "show the whole fleet on a web page")
    verb.text(
        "--listen", "a port, or an address and a port (default: 127.0.0.1:7780)", metavar="ADDRESS"
    )
    verb.text("--tls-cert", "serve HTTPS with this certificate", metavar="FILE")
    verb.text("--tls-key", "the key of that certificate", metavar="FILE")
    verb.text("--name", "the host name in that certificate", metavar="HOST")
    verb.text("--proxy", "the https address of your reverse proxy", metavar="URL")
    verb.flag("--quiet", "do not print the secret addresses")
    verb.flag("--show-address", "print the addresses of the running page, and exit")
    verbs.add_bare(
        "mcp", "errors.mcp.mcp", "let a coding agent read the errors, as an MCP server"
    ).places()


def _add_releases(verbs: Verbs) -> None:
    verbs.title("Judge a deploy")
    text = "list the recent releases, with their new and returned errors"
    listing = verbs.add("releases", "errors.releases.releases", text)
    verbs = Verbs(listing, required=False)
    show = verbs.add(
        "show", "errors.releases.show", "sort the errors of a release: new, returned, known, not seen"
    )
    check = verbs.add(
        "check", "errors.releases.check", "exit with 1 if a release has a new or returned error"
    )
    check.epilog = (
        "Exit codes: 0 the release passes, 1 it fails, 2 wrong usage, 3 there is no verdict. "
        "A release without any error passes."
    )
    for verb in (show, check):
        verb.text("name", "such as 2.5.0, shop@2.5.0, or seven digits of a commit", metavar="RELEASE")
    for verb in (listing, show, check):
        # Without a default, these options may also stand before `show` or `check`.
        verb.text("--service", "only this service", default=argparse.SUPPRESS)
        text = "only occurrences in this environment, even if a rule gives them no issue"
        verb.text("--environment", text, metavar="NAME", default=argparse.SUPPRESS)
    check.number("--min-count", "ignore an error with fewer than N occurrences (default: 1)", default=1)
    text = "watch for this long, such as 10m, and fail at the first such error"
    check.text("--wait", text, metavar="TIME", default="0s")


def add_decisions(verbs: Verbs) -> None:
    verbs.title("Triage an error")
    verb = verbs.add("resolve", "triage.resolve.resolve", "mark an error as fixed, and close its issue")
    verb.text("name", ERROR, metavar="ERROR")
    verb.further_errors()
    verb.flag("--undo", "make it active again, and reopen its issue")
    verb = verbs.add_decision("mute", "do not create an issue for an error")
    verb.further_errors()
    verb.add_argument("--for", dest="duration", metavar="TIME", help="for a time such as 2h")
    text = "until a date such as monday or 2026-12-26 (UTC)"
    verb.add_argument("--until", dest="duration", type="until {}".format, metavar="DATE", help=text)
    verb.number("--until-rate", "until it occurs more than N times in 15 minutes")
    verb.text("--until-release", "until it occurs in this release", metavar="RELEASE")
    verb.text(
        "--until-environment", "until it occurs in this environment, such as production", metavar="NAME"
    )
    verbs.add_decision("unmute", "undo `mute`").further_errors()
    verb = verbs.add_decision(
        "forget", "make an error reach its threshold again before it gets an issue"
    )
    verb.further_errors()
    verbs.add_decision("refile", "create an issue below the threshold, or replace a declined one")
    verb = verbs.add("merge", "triage.patterns.merge", "treat several errors as one bug, with one issue")
    verb.usage = (
        "%(prog)s ERROR OTHER [ERROR ...]\n       %(prog)s --like TEXT [--service SERVICE] [--dry-run]"
    )
    # With nargs="?", argparse would refuse an option between the two.
    verb.text("name", ERROR, metavar="ERROR").required = False
    verb.text("other", "the other error", metavar="OTHER").required = False
    verb.further_errors()
    text = "all errors with this in their message, now and later; * is one word: 'declined for user *'"
    verb.text("--like", text, metavar="TEXT", default=None)
    verb.text("--service", "with --like: only errors from this service")
    verb.flag("--dry-run", "with --like: list the matches, but change nothing")
    verbs.add_query(
        "patterns", "triage.patterns.patterns", "list the learned patterns, and those of `merge --like`"
    )
    verb = verbs.add(
        "split", "triage.patterns.split", "undo `merge`, end a pattern, or take one error out of it"
    )
    verb.text("name", ERROR, metavar="ERROR")
    verb.text(
        "other", "separate ERROR from this error only (default: from all)", metavar="OTHER", nargs="?"
    )
    verb = verbs.add(
        "erase", "triage.erase.erase", "delete stack traces, log lines and context on all machines"
    )
    verb.usage = "%(prog)s (ERROR ... | --service NAME | --all) [--yes] [--dry-run]"
    verb.text("names", ERROR, metavar="ERROR", nargs="*", default=[])
    verb.text("--service", "all errors from this service", metavar="NAME", action="append", default=[])
    verb.flag("--all", "all errors")
    verb.flag("--yes", "do not ask")
    verb.flag("--dry-run", "show what it would delete, but change nothing")


def add_rules(verbs: Verbs) -> None:
    text = "list the rules that choose issues, assignees and chats"
    verbs = Verbs(verbs.add("rules", "triage.rules.rules", text), required=False)
    verb = verbs.add("add", "triage.rules.add", "add a rule for all machines")
    verb.usage = "%(prog)s [CONDITION ...] EFFECT [EFFECT ...]"
    verb.epilog = (
        "An occurrence must meet all conditions. In them, * stands for any text, and letter case does not "
        "matter. --assignee, --label and --chat may be repeated."
    )
    for name, value, text in (
        ("--service", "NAME", "this service, such as 'billing*'"),
        ("--environment", "NAME", "this environment, such as staging"),
        ("--severity", "SEVERITY", f"one of {', '.join(limits.SEVERITIES)}"),
        ("--title", "TEXT", "this masked title, such as '*BrokenPipe*'"),
    ):
        verb.text(name, f"condition: {text}", metavar=value, action="append", default=[])
    verb.flag("--no-issue", "count the occurrences, but create and reopen no issue")
    verb.number("--threshold", "create an issue after N occurrences")
    for name, value, text in (
        ("assignee", "LOGIN", "assign new issues to this person"),
        ("label", "LABEL", "add this label to new issues"),
        ("chat", "NAME", "notify the chat notify.chats.NAME, not notify.chat"),
    ):
        verb.text(f"--{name}", text, dest=f"{name}s", metavar=value, action="append", default=[])
    verb.flag("--no-chat", "send no notification")
    verb = verbs.add("remove", "triage.rules.remove", "end a rule on all machines")
    verb.text("name", "a name from `aggregator rules`", metavar="RULE")


def add_panic(verbs: Verbs) -> None:
    verbs.title("Fix an error")
    verb = verbs.add("panic", "running.operate.panic", "stop all machines from writing to GitHub")
    verb.flag("--close", "also close this fleet's pull requests")
    verb.flag("--end", "let all machines write to GitHub again")


def add_jobs(verbs: Verbs) -> None:
    verbs.title("Watch scheduled jobs")
    text = "list the last run, result and next run of each job"
    verbs = Verbs(verbs.add("jobs", "errors.jobs.jobs", text), required=False)
    verb = verbs.add("remove", "errors.jobs.remove", "stop watching a job, until it runs again")
    verb.text("name", "the name of the job, or of its error", metavar="JOB")
    verb.text("--service", "its service, if several jobs have this name", default=None)
    verb.text("--environment", "its environment, likewise", metavar="NAME", default=None)


def add_reports(verbs: Verbs) -> None:
    verbs.title("Report an error")
    verb = verbs.add("report", "report.report", "report an error by hand")
    verb.text("message", "what went wrong; `-` reads it from standard input", metavar="MESSAGE")
    verb.text("--type", "the type of the error, such as DiskFull", dest="kind", metavar="TYPE")
    verb.text("--service", "the name of the program")
    verb.text("--release", "the version of the program")
    verb.text("--environment", "where the program runs, such as production", metavar="NAME")
    verb.choice("--severity", "the severity of the error", limits.SEVERITIES)
    verb.text(
        "--fingerprint",
        "group errors by this text, not by the message; may be repeated",
        action="append",
        default=None,
    )
    verb.number("--count", "the number of occurrences", most=limits.COUNT, default=1)
    verb.text(
        "--context",
        "extra context for the error; may be repeated",
        metavar="NAME=VALUE",
        action="append",
        default=None,
    )
    text = "run a command, and report an error if it fails: exec -- CMD"
    # no options of ours
    verb = verbs.add_bare("exec", "report.run_command", text, prefix_chars="\0", add_help=False)
    verb.add_argument("arguments", nargs=argparse.REMAINDER, metavar="CMD")
    text = "report the errors in a running log, or in the journal of a unit"
    verb = verbs.add_bare("follow", "report.follow", text, prefix_chars="\0", add_help=False)
    verb.add_argument("arguments", nargs=argparse.REMAINDER)
    verbs = Verbs(verbs.add_bare("units", "", "install the node's service; report services that fail"))
    for name, text in (
        ("install", "install the node's systemd units, after pip has installed the node"),
        ("uninstall", "stop the node and remove these units; keep settings and data"),
    ):
        verbs.add(name, f"running.service.{name}", text).flag(
            "--user", "a node of your user, not of the system"
        )
    for name, text in (
        ("enable", "report each failure of these services"),
        ("disable", "undo `enable`"),
    ):
        verb = verbs.add(name, f"running.units.{name}", text)
        verb.text("units", "such as backup.service", metavar="UNIT", nargs="*", default=[])
        verb.add_argument(
            "--all", dest="every", action="store_true", help="all services, also future ones"
        )
        verb.flag("--user", "the services of your user, not those of the system")
    verb = verbs.add(
        "report", "running.units.report", "report the last failure of a service; systemd runs this"
    )
    verb.text("unit", "such as backup.service", metavar="UNIT")
    verb.flag("--user", "a service of your user, not of the system")


def add_fleet(verbs: Verbs) -> None:
    verbs.title("Set up and connect machines")
    verb = verbs.add("init", "fleet.init.init", "set up this machine as the first in a new fleet")
    verb.text("--name", "the name of the fleet (default: the name of this machine)")
    verb.text("--window", "the period by which the fleet counts (default: 15m)", metavar="TIME")
    verb = verbs.add("invite", "fleet.invite.invite", "print an invitation for another machine")
    verb.text(
        "--expires",
        "how long the invitation is valid, such as 30m or a date (default: 24h; with --light: 90d)",
        default=None,
        metavar="TIME",
    )
    verb.text(
        "--uses",
        "the number of machines that may use it, or `unlimited` (default: 1)",
        type=parse_uses,
        default=None,
        metavar="N",
    )
    verb.text(
        "--address",
        "where other machines reach this one; may be repeated",
        action="append",
        default=None,
    )
    text = "a DNS name at which any full node may answer; may be repeated"
    verb.text("--dns", text, action="append", default=None, metavar="NAME[:PORT]")
    verb.flag("--light", "invite any number of workers, which keep only their own errors")
    verb.flag("--allow-loopback", "allow loopback addresses, for several nodes on one machine")
    verb = verbs.add("join", "fleet.join.join", "join a fleet; asks for the invitation")
    verb.add_argument("arguments", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    verb.flag("--untested", "join even if no machine answers now")
    verb.flag("--new-identity", "join as a new machine, because this disk is a copy")
    verb = verbs.add_query(
        "machines", "fleet.status.machines", "list the machines in the fleet", aliases=["peers"]
    )
    verb.flag("--all", "also list light machines, and those that left more than a day ago")
    verb.flag("--light", "list only the light machines; also with --json")
    verbs.add_query(
        "leader",
        "fleet.status.leader",
        "show which machine creates the issues, and why the others do not",
    )
    verb = verbs.add("ban", "fleet.bans.ban", "exclude a machine from the fleet")
    verb.text(
        "name", "a name or ID from `aggregator machines`, or a prefix of an invitation ID", metavar="ID"
    )
    verb.flag("--lift", "lift the ban")
    verb = verbs.add(
        "rotate-key", "fleet.bans.rotate_key", "replace the fleet's network key in one hour"
    )
    verb.epilog = "Images, and workers that are offline for that hour, then need a new invitation."
    verb.flag("--now", "replace the key immediately (if it was stolen); locks out all light nodes")


def add_operation(verbs: Verbs) -> None:
    verbs.title("Run the node")
    verbs.add("node", "running.operate.node", "run the node in the foreground until SIGTERM or Ctrl-C")
    verb = verbs.add(
        "doctor", "running.doctor.doctor", "find problems on this machine, and say how to fix them"
    )
    verb.flag("--offline", "do not contact GitHub")
    verb.flag("--verbose", "show all findings, not only the problems")
    text = "test GitHub instead, by writing to this scratch repository; needs no node"
    verb.text("--live", text, metavar="OWNER/SCRATCH", default=None)
    verb.flag("--yes", "with --live: do not ask before writing")
    verb.flag("--model", "test the coding agent instead, with one request to each model")
    verb = verbs.add(
        "enable",
        "settings.config.enable",
        "turn on GitHub issues, the CI watch, Sentry or OpenTelemetry",
    )
    verb.text("--github-repo", "the repository for the issues", metavar="OWNER/REPO")
    verb.flag("--ci", "watch GitHub Actions, and count failed runs as errors")
    verb.flag("--sentry", "accept errors from Sentry SDKs and print the DSN; does not turn on issues")
    verb.flag("--otlp", "accept errors from OpenTelemetry SDKs and print their variables")
    verb.text(
        "--github-token", "show how to give the token to the node; does not store TOKEN", metavar="TOKEN"
    )
    verb = verbs.add(
        "disable",
        "settings.turn_off.disable",
        "stop creating issues, or turn off only what an option names",
    )
    verb.flag("--ci", "stop watching GitHub Actions, in the whole fleet")
    verb.flag("--sentry", "close the port that Sentry and OpenTelemetry SDKs share")
    verb.flag("--otlp", "the same as --sentry")
    verbs.add("pause", "settings.config.pause", "stop creating issues; errors are still counted")
    verbs.add("resume", "settings.config.resume", "create issues again after `pause`")
    verb = verbs.add("bundle", "running.operate.bundle", "create the waiting issues now, or show them")
    verb.flag("--now", "do not wait for the next scheduled run")
    verb.flag("--dry-run", "show the issues, but do not create them")
    verb = verbs.add("notify", "running.operate.notify", "show notification settings and results")
    verb.flag("--test", "send a test notification")
    verb.add_argument(
        "--chat", default="", metavar="NAME", help="with --test: only this chat, on any machine"
    )
    verbs.add("reload", "running.operate.reload", "reload the settings and the token")
    verb = verbs.add(
        "backup", "running.backup.backup", "save the keys, settings and database in one file"
    )
    verb.text("file", "the file to write; `-` is standard output", metavar="FILE")
    verb.epilog = (
        "The node may keep running. The file omits tokens, secret settings and recent occurrences."
    )
    verb = verbs.add("restore", "running.restore.restore", "bring a node back from a backup")
    verb.text("file", "a file from `aggregator backup`; `-` is standard input", metavar="FILE")
    verb.flag("--yes", "do not ask")
    verb.epilog = (
        "Stop the node first. Existing keys and data are set aside, and existing settings stay."
    )
    verbs = Verbs(verbs.add_bare("config", "", "show and change settings"))
    verbs.add("show", "settings.config.show_settings", "show every setting, its value and its source")
    verb = verbs.add("get", "settings.config.get_setting", "print the value of one setting")
    verb.text("key", "such as filing.issues, or bundle.services.web", metavar="KEY")
    verb = verbs.add(
        "set", "settings.config.set_setting", "change one setting, and reload the running node"
    )
    verb.text("key", "such as filing.issues, or bundle.services.web", metavar="KEY")
    verb.text("value", "lists as a,b,c; tables as a=1,b=2", metavar="VALUE")
    verb.flag("--fleet", "change it for all machines")
    verb = verbs.add("unset", "settings.config.unset_setting", "remove one setting from the file")
    verb.text("key", "such as bundle.threshold, or bundle.services.web", metavar="KEY")
    verb.flag("--fleet", "remove the fleet's value instead")
    verb = verbs.add(
        "import", "settings.config_import.import_settings", "take over the settings of another tool"
    )
    text = "its JSON, YAML or .env files (default: the usual ones, and --env)"
    verb.text("files", text, metavar="FILE", nargs="*", type=Path, default=[])
    verb.flag("--env", "read its environment variables")
    verb.flag("--write", "write the settings; without this they are only shown")
    verbs.add(
        "check",
        "settings.config.check_settings",
        "check the configuration file and environment variables",
    )


def main() -> NoReturn:
    escape_output()
    parser = make_parser()
    if retired := explain_retired(sys.argv[1:]):
        parser.exit(USAGE, f"aggregator: {retired}\n")
    options = vars(parser.parse_args(current_arguments(sys.argv[1:])))
    if "run" not in options:
        parser.print_help()
        sys.exit(USAGE)
    verb = find(options.pop("run"))
    if verb is show_help:
        show_help(parser, options["words"], options["every"])
    from node.cli.command import Cli, execute

    as_json = options.pop("as_json", False)
    cli = Cli(options.pop("config"), options.pop("socket"), for_people=not as_json)
    watch = options.pop("watch", False)
    sys.exit(execute(verb, cli, options, as_json, watch))


def show_help(parser: Verb, words: list[str], every: bool) -> NoReturn:
    if words[:1] in (["exec"], ["follow"]):  # they read their options themselves
        from aggregator.__main__ import execute
        from aggregator.client import follow

        sys.exit((execute if words[0] == "exec" else follow.main)(["--help"]))
    if words == ["all"] or (every and not words):
        parser.short_help, words = "", []
    for name in words:
        parser = parser.find_command(name) if parser.commands else parser
    parser.print_help()
    parser.exit()


def find(verb: str) -> Any:
    file, _, function = verb.rpartition(".")
    return getattr(import_module(file if file.startswith("node.") else f"node.cli.{file}"), function)


__getattr__ = serve_old_names(__name__)
