"""The verb `errors` with its options. Help loads this file, so it needs only the standard library."""

from aggregator import limits
from node.cli.parser import Verbs

STATES = ("new", "due", "waiting", "filed", "muted", "refused", "active", "resolved")


def add_errors(verbs: Verbs) -> None:
    verb = verbs.add_query(
        "errors", "errors.listing.errors", "list and search errors, most severe first"
    )
    verb.text(
        "words",
        "words, an id or a pasted message, and filters such as environment:production",
        metavar="WORD",
        nargs="*",
        default=[],
    )
    verb.text(
        "--since",
        "how far to look back, such as 7d, yesterday or 2026-12-26 (default: 24h; with a WORD: 30d)",
        metavar="TIME",
    )
    verb.text("--release", "only errors in this release")
    verb.text("--machine", "only errors on this machine")
    verb.choice("--state", "only errors in this state", STATES)
    verb.text("--service", "only errors from this service")
    verb.text("--environment", "only errors in this environment, such as production", metavar="NAME")
    verb.choice("--severity", "only errors of this severity", limits.SEVERITIES)
    verb.number("--limit", "show at most N errors")
    verb.number("--page", "show this page of the list")
    verb.choice("--sort", "the order of the list", ("new", "count", "last", "trend"))
