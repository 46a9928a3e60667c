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


@pytest.mark.long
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
        ("2.4.0+41", "2.4.0+38", False),
        ("2.4.0+99", "2.4.0+100", True),
        ("2.4.0+build.41", "2.4.0+build.9", False),
        ("2.4.0+f00dcafe", "2.4.0+0badf00d", True),
        ("2.4.0+41", "2.4.0", True),
        ("shop@2.4.0-rc.3", "shop@2.4.0-rc.1", False),
        ("2.4.0-rc.9", "2.4.0-rc.10", True),
        ("2.4.0", "2.4.0-beta.2", False),
        ("2.4.0.dev7+gabc1234", "2.4.0.dev5+gdef5678", False),
        ("v2.4.0-12-gabc1234", "v2.4.0-3-gdef5678", False),
        ("v2.4.0", "v2.4.0-3-gdef5678", True),
        ("2.4.0", "2.4.0-hotfix", True),
        ("2.4.0-preview.3", "2.4.0-rc.1", True),
        ("2.4.0-rc.1", "2.4.0-preview.3", False),
        ("2.4.0-preview.3", "2.4.0-preview.2", False),
        ("2.4.0-preview.1", "2.4.0-beta.7", False),
        ("2.4.0-1", "2.4.0", True),
        ("2.4.0", "2.4.0-1", True),
        ("2.4.0-2", "2.4.0-1", False),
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


@pytest.mark.long
@pytest.mark.parametrize(
    ("environment", "days", "later", "reopens"),
    [
        ("staging", 0, "2.4.1", True),
        ("staging", 0, "2.3.9", False),
        ("staging", 0, "2.4.0", False),
        ("staging", 3, "2.4.1", False),
        ("production", 0, "2.4.1", False),
    ],
)
def test_a_hotfix_may_be_below_the_release_of_another_environment(environment, days, later, reopens):
    desk = Desk(github())
    desk.see(release="2.4.0", service="shop", environment="production")
    desk.tick()
    desk.world.now += days * 24 * HOUR
    desk.see(release="2.5.0", service="shop", environment=environment)
    desk.world.now += HOUR
    desk.github.close(1, "completed")
    desk.tick()
    desk.world.now += HOUR
    assert is_reopened_by(desk, later) == reopens
