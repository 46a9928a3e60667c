"""Labels and assignees that start a coding agent. Only a person may set them, never shared state or an error's text."""

import re
import unicodedata

FIX_LABEL = "auto-heal"
# GitHub also knows its coding agents by these names, without `[bot]`.
AGENTS = frozenset(
    {
        *("copilot", "github-copilot", "copilot-swe-agent", "copilot-pull-request-reviewer"),
        *("claude", "anthropic-code-agent"),
        *("codex", "openai-code-agent"),
    }
)

_LOGIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9_\-]{0,38}")  # managed accounts have an underscore


def is_fix_label(label: str) -> bool:
    """Also with accents or invisible characters, in case GitHub takes that for the same label."""
    letters = unicodedata.normalize("NFKD", label).casefold()
    plain = "".join(each for each in letters if unicodedata.category(each)[0] not in "MC")
    return plain.strip(" ,") == FIX_LABEL


def is_agent_or_app(login: str) -> bool:
    name = login.lower()
    return name in AGENTS or name.endswith("[bot]") or name.startswith(("app/", "apps/"))


def may_assign(login: str) -> bool:
    return _LOGIN.fullmatch(login) is not None and not is_agent_or_app(login)
