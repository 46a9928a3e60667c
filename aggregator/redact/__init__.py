"""Remove secrets from text, values, command lines and environment variables before they leave the process.

A secret is recognised by its form (`shapes`) or by the name before it (`assignments`). Everything that helps to find a
bug stays: names, schemes, users, hosts and types. Redacting a text twice gives the same result as redacting it once.

Every program that reports errors imports this package. So it uses only the standard library, and compiles an
expression when it is first needed. All functions take linear time, whatever the text contains.
"""

from aggregator.redact.shapes import REDACTED
from aggregator.redact.text import hide_multiline, hide_queries, redact_lines, redact_text
from aggregator.redact.values import (
    ALLOWED,
    CUT,
    home_to_tilde,
    make_private,
    redact_command,
    redact_context,
    redact_context_in_steps,
    redact_environment,
    redact_value,
)

__all__ = [
    "ALLOWED",
    "CUT",
    "REDACTED",
    "hide_multiline",
    "hide_queries",
    "home_to_tilde",
    "make_private",
    "redact_command",
    "redact_context",
    "redact_context_in_steps",
    "redact_environment",
    "redact_lines",
    "redact_text",
    "redact_value",
]
