"""A version below one that failed cannot have the fix."""

import pytest

from tests.unit.desk import Desk, github

HOUR, WEEK = 3_600, 7 * 86_400


def fixed_after(release, pause=HOUR, **settings):
    desk = Desk(github(), **settings)
    desk.see(release=release, service="shop")
    desk.tick()
    desk.world.now += pause
    desk.github.close(1, "completed")
    desk.tick()
    desk.world.now += pause
    return desk


def is_reopened_by(desk, release, service="shop"):
    desk.see(release=release, service=service)
    desk.tick()
    return bool(desk.github.open_issues())


@pytest.mark.parametrize(
    ("failed", "later", "reopens"),
    [
        ("2.4.0", "2.3.7", False),
        ("2.4.0", "2.4.1", True),
        ("2.9.0", "2.10.0", True),
        ("2.10", "2.9.9", False),
        ("2.4.0", "2.4", True),
        ("v2.4.0-rc1", "v2.3.7+abc", False),
        ("2.4.0-rc1", "2.4.0", True),
        ("app@2.4.0", "app@2.3.7", False),
        ("py3.11-app@2.4.0", "py3.11-app@2.3.7", False),
        ("app@2.4.0", "web@2.3.7", True),
        ("app@2.4.0", "2.3.7", True),
        ("build-100", "build-99", False),
        ("v12", "v9", False),
        ("9234567", "1234567", True),
        ("abc9234", "abc1234", True),
        ("2.4.0", "", True),
    ],
)
def test_versions_compare_number_by_number(failed, later, reopens):
    assert is_reopened_by(fixed_after(failed), later) == reopens


def test_another_service_has_its_own_versions():
    assert is_reopened_by(fixed_after("5.0"), "1.3", service="billing")


def test_lower_version_is_old_in_the_window_of_the_closing():
    desk = fixed_after("2.4.0", pause=10, closing_grace=1.0)
    assert not is_reopened_by(desk, "2.3.7")
    assert is_reopened_by(desk, "2.4.1")


def test_lower_version_reopens_after_a_week():
    desk = fixed_after("2.4.0")
    desk.world.now += WEEK - 3 * HOUR
    assert not is_reopened_by(desk, "2.3.7")
    desk.world.now += 3 * HOUR
    assert is_reopened_by(desk, "2.3.7")
