"""Finishes the body of every kind of issue, with the parts that all kinds share."""

from collections.abc import Iterable

from aggregator.github.markers import issue_marker
from aggregator.issues.bundles import Bundle
from aggregator.issues.task import FilingSettings

MUTE_CHARS = 15  # Commands take any beginning of a name that only one error has.
FOOTER = "---\nerror-aggregator created this issue"


def finish_body(
    bundle: Bundle,
    settings: FilingSettings,
    opening: Iterable[str],
    details: Iterable[str],
    promise: str,
    *,
    has_node: bool = True,
) -> str:
    """Join the paragraphs, and add the hidden marker, the link to the error's page and the footer.

    `opening` ends with the status line, which gets the marker. `promise` continues "error-aggregator created this
    issue". Without a node, nothing obeys commands, so the footer offers none.
    """
    marker = issue_marker(settings.marker_key, bundle.repository, bundle.group, bundle.generation)
    text, link = "\n\n".join(filter(None, details)), link_page(bundle.group, settings)
    # The sentence about values has the link already, unless the issue shows all values.
    is_linked = link.partition("](")[2] in text
    mute = "close the issue as not planned"
    if has_node:
        mute = f"comment `/mute` or `/mute 2h`, {mute}, or run `aggregator mute {bundle.group[:MUTE_CHARS]}`"
    parts = [
        "\n\n".join(opening) + f" {marker}",
        text,
        bundle.predecessor and f"It occurred again after {bundle.predecessor} was closed.",
        "" if is_linked else link,
        f"{FOOTER} {promise}\nTo mute this error, {mute}.",
    ]
    return "\n\n".join(filter(None, parts))


def link_page(group: str, settings: FilingSettings, words: str = "Open this error's page") -> str:
    """Empty without `web.url`."""
    return settings.site and f"[{words}]({settings.site.rstrip('/')}/errors/{group})"
