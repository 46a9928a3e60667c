"""Remove secrets from text, values, command lines and environment variables before they leave the process.

A secret is recognised by its form (`shapes`), by the name before it (`assignments`), or because the environment of the
process holds it (`values`). In a URL's query, every random value counts as a secret. Everything that helps to find a
bug stays: names, schemes, users, hosts and types. A second `redact_text` changes nothing. Text that leaves the fleet
also loses personal data (`redact_public`), and random words and the values that libraries quote (`redact_strictly`).
Add new rules only to `public` or `quoted`: anywhere else they rename errors.

Every program that reports errors imports this package. So it uses only the standard library, and compiles an
expression when it is first needed. All functions take linear time, whatever the text contains.
"""

from aggregator.redact.public import hide_personal
from aggregator.redact.quoted import hide_quoted_values
from aggregator.redact.shapes import REDACTED
from aggregator.redact.text import (
    hide_multiline,
    hide_queries,
    redact_for_signature,
    redact_lines,
    redact_output,
    redact_public,
    redact_strictly,
    redact_text,
)
from aggregator.redact.values import (
    ALLOWED,
    CUT,
    find_secret_values,
    home_to_tilde,
    make_private,
    make_private_in_steps,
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
    "find_secret_values",
    "hide_multiline",
    "hide_personal",
    "hide_queries",
    "hide_quoted_values",
    "home_to_tilde",
    "make_private",
    "make_private_in_steps",
    "redact_command",
    "redact_context",
    "redact_context_in_steps",
    "redact_environment",
    "redact_for_signature",
    "redact_lines",
    "redact_output",
    "redact_public",
    "redact_strictly",
    "redact_text",
    "redact_value",
]
