"""Removes the secrets that a route names in the path of a request, as `/reset/<token>` does."""

from aggregator.redact.assignments import is_secret_name
from aggregator.redact.shapes import REDACTED

_PLACEHOLDER_SIGNS = frozenset("<{:")  # as in `<token>`, `{token}` and `:token`


def hide_route_secrets(path: str, route: str) -> str:
    """The parts are matched from the end, because a route may lack the prefix of its application."""
    parts = path.rstrip("/").split("/")
    for back, pattern in enumerate(reversed(route.rstrip("/").split("/")[-len(parts) :]), 1):
        if not _PLACEHOLDER_SIGNS.isdisjoint(pattern) and is_secret_name(pattern):
            parts[-back] = REDACTED
    return "/".join(parts) + "/" * path.endswith("/")
