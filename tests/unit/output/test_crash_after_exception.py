"""Python crashes, and its previous output is a traceback."""

import pytest

from aggregator.output.failure import read_failure

TRACEBACK = [
    "Traceback (most recent call last):",
    '  File "/srv/mill.py", line 3, in grind',
    "    weigh()",
]
CRASH = [
    "Fatal Python error: Segmentation fault",
    "",
    "Current thread 0x00007f23 (most recent call first):",
]
FRAME = '  File "/srv/mill.py", line 6 in sift'


@pytest.mark.parametrize(
    ("raised", "frame", "kind"),
    [
        ("ZeroDivisionError: division by zero", FRAME, "FatalError"),
        ("ValueError: no sack", FRAME, "FatalError"),
        ("ValueError: no sack", "  <no Python frame>", "ValueError"),
        ("RuntimeError: the child printed:", FRAME, "RuntimeError"),
    ],
)
def test_crash_is_the_failure_unless_it_is_quoted_or_occurs_during_the_exit(raised, frame, kind):
    assert read_failure([*TRACEBACK, raised, *CRASH, frame]).trace.raised.type == kind
