"""Fuzzes text from GitHub: issue bodies, which people can edit, and the commit messages of claims."""

from aggregator.github import markers
from aggregator.github.claims import Claim, read_claim
from aggregator.issues.text.issue_status import IssueStatus, read_status, replace_status
from aggregator.issues.text.status_text import status_line
from tests.unit.issues.text.test_render import BUNDLE

KEY = b"k" * 32
STATUS = IssueStatus(count=5, first=1, last=2)
CLAIM = Claim(
    repository="a/b",
    group="s1-0",
    nonce="n",
    node="p",
    login="bot",
    attempt=1,
    state="creating",
    floor=3,
    at=1.5,
)


def body(data: bytes) -> None:
    text = data.decode(errors="replace")
    found = read_status(text)
    line = status_line(BUNDLE, found or STATUS)
    new = replace_status(text, line)
    assert new == text or read_status(new) == (found or STATUS)
    if found:
        assert replace_status(new, line) == new
    markers.read_issue_marker(KEY, text)
    markers.has_marker(text)


def claim(data: bytes) -> None:
    found = read_claim(data.decode(errors="replace"), "sha")
    if found:
        assert read_claim(found.message(), "sha") == found


BODIES = (
    status_line(BUNDLE, STATUS).encode(),
    b"words\n\n"
    + status_line(BUNDLE, STATUS).encode()
    + b"\nmore\n"
    + markers.issue_marker(KEY, "a/b", "s1-0", 1).encode(),
    markers.event_marker(KEY, "reopened:3").encode(),
)
CLAIMS = (CLAIM.message().encode(), CLAIM.filed(3, 2.0).message().encode())
