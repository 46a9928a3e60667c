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


DONE, CRASHED = pods.ended(0, "Completed"), pods.ended(1, "Error")  # Both have run for 3,601 seconds.
LATE = pods.ended(0, "Completed", run=59)
DISRUPTED = {"conditions": [{"type": "DisruptionTarget", "status": "True", "message": pods.SHUTDOWN}]}


@pytest.mark.parametrize(
    ("policy", "states", "fields", "is_killed"),
    [
        ("Never", {"main": DONE}, {"phase": "Succeeded"}, False),
        ("OnFailure", {"main": DONE}, {"phase": "Succeeded"}, False),
        ("Never", {"main": CRASHED}, {}, False),
        ("Never", {"init": CRASHED, "main": pods.UNKNOWN}, {}, False),
        ("Never", {"sidecar": LATE, "main": CRASHED}, {}, False),
        ("Always", {"main": CRASHED}, DISRUPTED, False),
        ("Never", {"main": LATE}, {}, True),
        ("Never", {"main": DONE, "second": LATE}, {}, True),
        ("Never", {"main": CRASHED, "second": pods.RUNNING}, {}, True),
        ("Never", {"init": DONE, "main": pods.PULLING}, {}, True),
        ("Never", {"init": DONE, "main": pods.UNKNOWN}, {}, True),
        ("Never", {"sidecar": CRASHED, "main": pods.PULLING}, {}, True),
        ("OnFailure", {"main": CRASHED}, {}, True),
        ("OnFailure", {"init": CRASHED, "main": pods.UNKNOWN}, {}, True),
        ("Always", {"main": DONE}, {}, True),
    ],
)
def test_deadline_is_a_kill_only_if_the_pod_had_not_finished_before(policy, states, fields, is_killed):
    status = {"phase": "Failed", "reason": "DeadlineExceeded", "startTime": pods.STARTED, **fields}
    for name, state in states.items():
        field = "initContainerStatuses" if name in ("init", "sidecar") else "containerStatuses"
        status.setdefault(field, []).append({"name": name, "state": state})
    pod = pods.make_pod("mill", **status)
    pod["spec"] |= {
        "restartPolicy": policy,
        "activeDeadlineSeconds": 3659,
        "initContainers": [{"name": "init"}, {"name": "sidecar", "restartPolicy": "Always"}],
    }
    assert bool(list(kills.find_pod_kills(pod))) == is_killed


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
    pod = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    return kills.summarize_pod(pod).programs[name]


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
