"""Which runners are self-hosted."""

import pytest

from aggregator.ci.runners import name_own_runner


@pytest.mark.parametrize(
    ("name", "group", "labels", "is_own"),
    [
        ("gpu-7", "Default", ["self-hosted", "linux"], True),
        ("box_f6653e6045ce", "Default", ["Self-Hosted", "ubuntu-24.04"], True),
        ("gpu-7", "Default", ["gpu"], True),
        ("arc-set-x7k2p-runner-9qz4w", "", ["arc-set"], True),
        ("GitHub Actions 1000018028", "GitHub Actions", ["macos-14"], False),
        ("GitHub Actions 2", "", [], False),
        ("Hosted Agent", "", [], False),
        ("big", "Default Larger Runners", ["big"], False),
        ("big-1001427100", "builders", ["big"], False),
        ("big_f6653e6045ce", "builders", ["big"], False),
        ("runner", "builders", ["ubuntu-latest-8-cores"], False),
    ],
)
def test_only_self_hosted_runners_are_named(name, group, labels, is_own):
    assert name_own_runner(name, group, labels) == (name if is_own else "")
