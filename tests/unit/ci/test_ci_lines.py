"""Which titles are one task, and which tags one line of history."""

import pytest

from aggregator.ci.runs import mask_numbers


@pytest.mark.long
@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        ("v1.9", "v1.10.2", True),
        ("v1.2.0-4-g0a1b2c3", "v1.2.0-15-gfe98dcb", True),
        ("build_0A1B2C3D", "build_FFE98DCB", True),
        ("Job 0b9e6f52-1c3a-4d7e-a1f0-5c2b8e9d7a41", "Job F47AC10B-58CC-4372-A567-0E02B2C3D479", True),
        ("Export 2026-09-30T23:59:01Z", "Export 2026-10-01T00:00:00Z", True),
        ("Export Wed, 30 Sep 2026 9:00 PM", "Export Thu, 1 Oct 2026 10:30 AM", True),
        ("Close March 3rd", "Close April 21st", True),
        ("Deploy #7 to staging", "Deploy #7 to production", False),
        ("Deploy 7 market", "Deploy 7 decoder", False),
        ("Restart db", "Restart feed", False),
        ("cli-v1.2.0", "web-v1.2.0", False),
        ("v1.2.0-rc1", "v1.2.0", False),
    ],
)
def test_only_numbers_hashes_and_dates_are_masked(one, other, same):
    assert (mask_numbers(one) == mask_numbers(other)) is same
