"""The JSON about the code of an error: its failing line, and the commits that last changed it."""

import msgspec


class CommitRow(msgspec.Struct, frozen=True, kw_only=True):
    """The commit that last changed one line of the stack trace. It need not be the cause of the error."""

    place: str  # such as `shop/cart.py:5`
    commit: str
    url: str
    subject: str
    author: str
    at: str
    pull: int = 0
    pull_url: str = ""
    release: str = ""  # This release brought the commit and the error. It is empty for an older commit.


class CodeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Each field is empty if the issue lacks that fact."""

    place: str = ""
    url: str = ""
    commits: list[CommitRow] = []
    comparison: str = ""  # such as `1.4 with 1.3`
    comparison_url: str = ""
