"""Tells self-hosted runners from GitHub's runners.

No field of a job says which kind it had. A job has only the labels that its workflow asked for, and the runners of
Actions Runner Controller lack the label `self-hosted`. So a runner without that label counts as self-hosted unless
its group, its name or a label has a form that GitHub uses.
"""

import re
from collections.abc import Sequence

from aggregator.base import limits

_HOSTED_GROUPS = ("GitHub Actions", "Default Larger Runners")
_HOSTED_LABEL = re.compile(r"(?i)(?:ubuntu|macos|windows)-(?:latest|slim|\d)")
# A larger runner may be in any group. Its name ends with an id, as in `big-1001427100` or `big_f6653e6045ce`.
_HOSTED_NAME = re.compile(r"\A(?:GitHub Actions|Hosted Agent)\b|(?:-10\d{8}|_[\da-f]{12})\Z")


def name_own_runner(name: str, group: str, labels: Sequence[str]) -> str:
    """`name` if the runner is self-hosted, and otherwise an empty text."""
    is_hosted = (
        group in _HOSTED_GROUPS or _HOSTED_NAME.search(name) or any(map(_HOSTED_LABEL.match, labels))
    )
    is_labelled = any(label.lower() == "self-hosted" for label in labels)
    return name[: limits.NAME_CHARS] if is_labelled or not is_hosted else ""
