"""The kills in the objects of Kubernetes, and the names that they get."""

import pytest

from aggregator.reporters.pods import kills
from tests.unit import pod_statuses as pods


@pytest.mark.parametrize("name", pods.STORIES)
def test_statuses_of_a_pod_have_these_kills(name):
    statuses, expected = pods.STORIES[name]
    found = {
        kill.key: kill for each in statuses for kill in kills.find_pod_kills(pods.make_pod(name, **each))
    }
    assert [f"{each.ending}: {each.reason}" for each in found.values()] == expected
    assert all((each.severity == "high") == (each.ending == "was evicted") for each in found.values())


@pytest.mark.parametrize(("code", "count"), [(0, 0), (1, 0), (137, 1)])
def test_deleted_pod_has_run_out_of_memory_only_if_it_was_killed(code, count):
    pod = pods.make_pod("mill", **pods.status(pods.ended(code, "OOMKilled")))
    pod["metadata"]["deletionTimestamp"] = pods.STARTED
    assert len(list(kills.find_pod_kills(pod))) == count


def test_init_container_can_run_out_of_memory():
    pod = pods.make_pod("mill", initContainerStatuses=pods.status(pods.FIRST)["containerStatuses"])
    assert [each.container for each in kills.find_pod_kills(pod)] == ["main"]


@pytest.mark.parametrize(
    ("message", "found"),
    [
        (pods.LIVENESS, [("main", "it failed its liveness probe")]),
        ("Container main failed startup probe", [("main", "it failed its startup probe")]),
        ("Init container proxy failed liveness probe", [("proxy", "it failed its liveness probe")]),
        ("Stopping container main", []),
        ("Container main definition changed, will be restarted", []),
    ],
)
def test_only_an_event_about_a_probe_is_a_kill(message, found):
    assert [
        (each.container, each.reason) for each in kills.find_event_kills({"message": message})
    ] == found


def test_job_is_killed_only_by_its_deadline():
    def find_keys(reason, status="True"):
        conditions = [
            {"type": each, "status": status, "reason": reason} for each in ("FailureTarget", "Failed")
        ]
        return {each.key for each in kills.find_job_kills({"status": {"conditions": conditions}})}

    assert len(find_keys("DeadlineExceeded")) == 1
    assert find_keys("BackoffLimitExceeded") == find_keys("DeadlineExceeded", "False") == set()


def describe(variables=(), labels=None, name="main"):
    containers = [{"name": "proxy"}, {"name": "main", "env": list(variables)}]
    return kills.describe_program(
        {"metadata": {"labels": labels}, "spec": {"containers": containers}}, name
    )


def test_service_is_a_literal_variable_or_a_label_or_the_container():
    labels = {"app.kubernetes.io/name": "shop", "app": "store"}
    literal = {"name": "AGGREGATOR_SERVICE", "value": "mill"}
    assert describe([literal], labels).service == "mill"
    assert describe([literal, {"name": "AGGREGATOR_SERVICE", "valueFrom": {}}], labels).service == "shop"
    assert describe([literal | {"value": "$(TEAM)-mill"}], {"app": "store"}).service == "store"
    assert describe() == ("main", "main", "", "", "none")


def test_container_that_names_the_service_stands_for_the_pod():
    assert describe([{"name": "AGGREGATOR_SERVICE", "value": "mill"}], name="").container == "main"
    assert describe(name="").container == "proxy"
