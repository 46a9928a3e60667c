"""Finds the kills in a pod, a Job or an event. It matches the messages of the kubelet and the Job controller.

A crash is left to the library and `exec`. A pod that is deleted, drained or preempted has none of these reasons.

If the kernel kills only a child process, the container may end much later, and still has the reason `OOMKilled`. That
kill is reported even if the container exits with 0. It is skipped if the container was stopped, which means that its
exit status is 143, or that its pod is being deleted and the status is not 137.

A deadline or an eviction kills the whole pod. Its error names the container that Kubernetes blames, if it blames only
one. Otherwise it names the container that sets `AGGREGATOR_SERVICE`, the pod's default container, or the first one.

An evicted pod has the reason `Evicted` only if it ends as `Failed`. If its containers exit with 0, the kubelet's
message is only in an event, and also in the condition `DisruptionTarget` if the whole machine had a shortage.
"""

import re
from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

from aggregator.reporters.pods.api import Object

KILLED, TERMINATED = 137, 143  # the exit statuses after SIGKILL and SIGTERM
# These reasons of a pod are also the keys of their kills.
EVICTED, DEADLINE = "Evicted", "DeadlineExceeded"
# An event that is created this long after its first occurrence has existed before.
RECREATED_SECONDS = 60

_PROBE = re.compile(r"(?:Init c|C)ontainer (\S{1,63}) failed (liveness|startup) probe")
# A pod that a node has refused to start also counts as evicted, but with `The node had condition`.
_SHORTAGES = {
    "memory": re.compile(r"low on resource: \[?memory"),
    "disk space": re.compile(
        r"low on resource: \[?(?:ephemeral-storage|inodes)|ephemeral (?:local )?storage|Usage of EmptyDir volume"
    ),
}
_CULPRIT = re.compile(r"Container (\S{1,63}) (?:was using|exceeded)")
_MAIN_CONTAINER = "kubectl.kubernetes.io/default-container"


class Kill(NamedTuple):
    key: str  # It tells this kill from the other kills in the same object.
    container: str  # It is empty if the whole pod was killed.
    ending: str  # It completes a title that begins with the service.
    reason: str
    severity: str
    detail: str = ""  # Kubernetes' own words
    times: int = 1  # An event counts its repetitions.


class Program(NamedTuple):
    """These are the only parts of a pod's specification that are reported."""

    container: str
    service: str
    release: str
    environment: str
    memory_limit: str


class PodSummary(NamedTuple):
    host: str
    programs: dict[str, Program]  # The keys are the names of the containers, and "" for the whole pod.
    may_have_run: bool


def find_pod_kills(pod: Object) -> Iterator[Kill]:
    status, containers = read_object(pod, "status"), _list_container_statuses(pod)
    for container in containers:
        yield from _find_memory_kills(container, is_deleted="deletionTimestamp" in pod["metadata"])
    reason, message = status.get("reason"), status.get("message", "")
    if reason == DEADLINE and any(map(_has_started, containers)) and not has_finished_in_time(pod):
        yield Kill(
            DEADLINE, "", "reached its time limit", "Kubernetes stopped its pod", "critical", message
        )
    if reason != EVICTED:
        message = _find_disruption(pod).get("message", "")
    for eviction in _read_eviction(message):
        if _may_have_run(pod) or shows_usage(eviction):
            yield eviction


def _list_container_statuses(pod: Object) -> list[Object]:
    status = read_object(pod, "status")
    return _read_list(status, "initContainerStatuses") + _read_list(status, "containerStatuses")


def _find_disruption(pod: Object) -> Object:
    """A drain, a preemption and a shutdown also set this condition, but their messages name no shortage."""
    for condition in _read_list(read_object(pod, "status"), "conditions"):
        if condition.get("type") == "DisruptionTarget" and condition.get("status") == "True":
            return condition
    return {}


def _read_eviction(message: str) -> Iterator[Kill]:
    if shortage := next((name for name, wording in _SHORTAGES.items() if wording.search(message)), ""):
        culprits = _CULPRIT.findall(message)
        culprit = culprits[0] if len(culprits) == 1 else ""
        yield Kill(EVICTED, culprit, "was evicted", f"there was too little {shortage}", "high", message)


def shows_usage(eviction: Kill) -> bool:
    """Whether the message proves that the pod has run, as `Container main was using 9Gi` does."""
    return bool(_CULPRIT.search(eviction.detail)) or "exceed" in eviction.detail


def _may_have_run(pod: Object) -> bool:
    if containers := _list_container_statuses(pod):
        return any(map(_has_started, containers))
    # The kubelet may forget the containers of a pod that it has evicted.
    return read_object(pod, "status").get("phase") != "Pending"


def has_finished_in_time(pod: Object) -> bool:
    """Whether the pod had ended before its `activeDeadlineSeconds`, with or without success.

    A restarted kubelet compares only the start of a pod with the present time. So a backup that took five minutes
    yesterday gets the reason `DeadlineExceeded` today.
    """
    spec, status = read_object(pod, "spec"), read_object(pod, "status")
    # A sidecar is an init container that is stopped only after the pod's work has ended.
    sidecars = {
        each["name"]
        for each in _read_list(spec, "initContainers")
        if each.get("restartPolicy") == "Always"
    }
    init_ends = _list_ends(status, "initContainerStatuses", sidecars)
    main_ends = _list_ends(status, "containerStatuses", sidecars)
    if not _has_ended_without_deadline(pod, init_ends, main_ends):
        return False
    seconds, start = spec.get("activeDeadlineSeconds"), status.get("startTime")
    times = [datetime.fromisoformat(end["finishedAt"]) for end in init_ends + main_ends if end]
    if not (seconds and start and times):
        return True
    return (max(times) - datetime.fromisoformat(start)).total_seconds() < seconds


def _list_ends(status: Object, field: str, sidecars: set[str]) -> list[Object]:
    """The end of a container is empty if it still runs, waits, or has never run."""
    containers = [each for each in _read_list(status, field) if each["name"] not in sidecars]
    ends = [read_object(each, "state", "terminated") for each in containers]
    return [end if end.get("finishedAt") else {} for end in ends]


def _has_ended_without_deadline(pod: Object, init_ends: list[Object], main_ends: list[Object]) -> bool:
    """Whether the pod would be over even if it had no deadline."""
    status = read_object(pod, "status")
    if status.get("phase") == "Succeeded":
        return True
    if status.get("reason") != DEADLINE:
        return status.get("phase") == "Failed"
    # With another policy, a container that crashed before the deadline was only waiting for its restart.
    if read_object(pod, "spec").get("restartPolicy") != "Never" and not _find_disruption(pod):
        return False
    has_init_failed = any(end.get("exitCode") for end in init_ends)
    return has_init_failed or (bool(main_ends) and all(main_ends))


def _find_memory_kills(container: Object, is_deleted: bool) -> Iterator[Kill]:
    for state in ("lastState", "state"):
        end = read_object(container, state, "terminated")
        # Once any process of a container was killed for its memory, runtimes also give this reason to a later stop.
        is_stop = end.get("exitCode") == TERMINATED or (is_deleted and end.get("exitCode") != KILLED)
        if end.get("reason") == "OOMKilled" and not is_stop:
            key = f"{container['name']} {end.get('containerID')} {end.get('finishedAt')}"
            yield Kill(key, container["name"], "ran out of memory", "Kubernetes killed it", "critical")


def _has_started(container: Object) -> bool:
    state = read_object(container, "state")
    # A container that has never run gets this reason when its pod ends.
    has_ended = "terminated" in state and state["terminated"].get("reason") != "ContainerStatusUnknown"
    return (
        has_ended
        or "running" in state
        or bool(container.get("containerID") or container.get("lastState"))
    )


def find_job_kills(job: Object) -> Iterator[Kill]:
    """The conditions `FailureTarget` and `Failed` have the same reason, and are one kill."""
    for condition in _read_list(read_object(job, "status"), "conditions"):
        if condition.get("reason") == "DeadlineExceeded" and condition.get("status") == "True":
            detail = condition.get("message", "")
            yield Kill(
                "deadline",
                "",
                "reached its time limit",
                "Kubernetes stopped its Job",
                "critical",
                detail,
            )


def find_event_kills(event: Object) -> Iterator[Kill]:
    if probe := _PROBE.match(message := event.get("message", "")):
        reason = f"it failed its {probe[2]} probe"
        yield Kill("probe", probe[1], "was killed", reason, "high", message, event.get("count") or 1)


def find_event_evictions(event: Object) -> Iterator[Kill]:
    return _read_eviction(event.get("message", ""))


def is_recreated(event: Object) -> bool:
    """The server deletes an event after an hour. At the next repetition, the kubelet creates it with its old count."""
    created, first = event["metadata"].get("creationTimestamp"), event.get("firstTimestamp")
    if not (created and first):
        return False
    delay = datetime.fromisoformat(created) - datetime.fromisoformat(first)
    return delay.total_seconds() > RECREATED_SECONDS


def summarize_pod(pod: Object) -> PodSummary:
    """`pod` may be a template, or empty."""
    spec = read_object(pod, "spec")
    names = [
        each["name"] for each in _read_list(spec, "initContainers") + _read_list(spec, "containers")
    ]
    programs = {name: describe_program(pod, name) for name in ("", *names)} if names else {}
    return PodSummary(spec.get("nodeName", ""), programs, _may_have_run(pod))


def describe_program(pod: Object, name: str) -> Program:
    """Without the `name` of a container, the main container stands for the pod."""
    spec, labels = read_object(pod, "spec"), read_object(pod, "metadata", "labels")
    containers = {each["name"]: each for each in _read_list(spec, "containers")}
    name = name or _choose_main_container(containers, read_object(pod, "metadata", "annotations"))
    containers |= {each["name"]: each for each in _read_list(spec, "initContainers")}
    container = containers.get(name, {})
    service = _read_literal(container, "AGGREGATOR_SERVICE")
    limits = read_object(spec, "resources", "limits") | read_object(container, "resources", "limits")
    return Program(
        name,
        service or labels.get("app.kubernetes.io/name") or labels.get("app") or name,
        _read_literal(container, "AGGREGATOR_RELEASE"),
        _read_literal(container, "AGGREGATOR_ENVIRONMENT"),
        limits.get("memory", "none"),
    )


def _choose_main_container(containers: dict[str, Object], annotations: Object) -> str:
    """A service mesh may put its proxy first."""
    named = [name for name, each in containers.items() if _read_literal(each, "AGGREGATOR_SERVICE")]
    candidates = (*named, annotations.get(_MAIN_CONTAINER, ""), *containers)
    return next((name for name in candidates if name in containers), "")


def _read_literal(container: Object, name: str) -> str:
    """The last definition of a variable counts. Only the kubelet can resolve `valueFrom` and `$(OTHER)`."""
    values = [each.get("value") or "" for each in _read_list(container, "env") if each["name"] == name]
    return values[-1].strip() if values and "$(" not in values[-1] else ""


def read_object(item: Object, *path: str) -> Object:
    """Return a nested object. It is empty if a part of the path is missing or null."""
    for name in path:
        item = item.get(name) or {}
    return item


def _read_list(item: Object, name: str) -> list[Object]:
    return item.get(name) or []
