"""Follows the pods, Jobs and events of a namespace, and reports each new kill once.

An object shows its kill again with each later change. So the reader remembers the kills of each object for as long as
that object exists. The next reader takes over this `memory`. A reader that finds none remembers the kills in its first
list without a report, because they may be ancient, or an earlier release may have reported them.

The reader exits with 1 if it may not list pods at its start, or has not listed them after five minutes. Otherwise it
reports what it can read, and keeps trying the rest, as it does while the API server is down.
"""

import copy
import os
import threading
import time
import zlib
from collections.abc import Callable, Iterable
from http import HTTPStatus
from http.client import HTTPException
from itertools import islice

from aggregator.client.client import Client
from aggregator.client.deployment.announcement import EXEC_VARIABLE
from aggregator.reporters.follow.journal_tail import warn
from aggregator.reporters.pods import kills
from aggregator.reporters.pods.api import (
    EVENTS,
    EVICTIONS,
    JOBS,
    PODS,
    Api,
    NotInPod,
    Object,
    Refused,
    Resource,
)
from aggregator.reporters.pods.kills import Kill, PodSummary, Program
from aggregator.reporters.pods.memory import Counts, Memory
from aggregator.reporters.pods.recent import RecentPods

FIRST_PAUSE, LONGEST_PAUSE = 0.5, 8.0  # seconds between two requests
FLUSH_SECONDS = 5.0
FIRST_LIST_SECONDS = 300
UNKNOWN_SERVICE = "unknown-pod"  # The reader has an event, but has never seen its pod.
KEPT_KILLS = 64  # A container in a crash loop adds a kill to its pod with each restart.

_FINDERS: dict[Resource, Callable[[Object], Iterable[Kill]]] = {
    PODS: kills.find_pod_kills,
    JOBS: kills.find_job_kills,
    EVENTS: kills.find_event_kills,
    EVICTIONS: kills.find_event_evictions,
}


def follow_pods(client: Client, is_stopped: Callable[[], bool]) -> int:
    """Return the exit status."""
    try:
        api = Api()
    except NotInPod as error:
        warn(str(error))
        return 1
    # An `exec` around this process must not take the release of a pod for the release of its command.
    os.environ.pop(EXEC_VARIABLE, None)
    recent = RecentPods()
    reporter = _Reporter(client, api, recent)
    memory = Memory(api, recent)
    watchers = {each: _Watcher(api, each, reporter.report, recent, memory) for each in _FINDERS}
    try:
        return _supervise(watchers, memory, is_stopped)
    finally:
        # The lock is never released, so no watcher reports a kill that the next reader would report again.
        if memory.lock.acquire(timeout=2 * FLUSH_SECONDS):
            memory.save()
        memory.publish(is_last=True)


def _supervise(
    watchers: dict[Resource, _Watcher], memory: Memory, is_stopped: Callable[[], bool]
) -> int:
    threads = [threading.Thread(target=each.run, daemon=True) for each in watchers.values()]
    deadline = time.monotonic() + FIRST_LIST_SECONDS
    for thread in threads:
        thread.start()
    while not is_stopped():
        time.sleep(FIRST_PAUSE)
        memory.publish()
        if not all(thread.is_alive() for thread in threads):
            warn("cannot go on without the list of pods")
            return 1
        if not watchers[PODS].has_listed and time.monotonic() > deadline:
            cause = watchers[PODS].problem or "the API server has not sent the whole list"
            warn(f"cannot go on without the list of pods, which has failed for five minutes: {cause}")
            return 1
    return 0


class _Watcher:
    """Lists one resource, and then watches it. It lists again only if the server has forgotten the position."""

    def __init__(
        self,
        api: Api,
        resource: Resource,
        report: Callable[[Resource, Object, Kill], None],
        recent: RecentPods,
        memory: Memory,
    ) -> None:
        self._api, self._resource, self._report, self._recent = api, resource, report, recent
        self._label = resource.label or resource.name
        self._memory = memory
        self._counts: Counts = {}
        self._version = ""
        self.has_listed = False
        self.problem = ""  # The user has been told of this problem.

    def run(self) -> None:
        """Return only if the pods have never been readable for lack of rights. A running reader would look healthy."""
        pause, last_status = FIRST_PAUSE, None
        while True:
            try:
                self.follow()
                pause, last_status = FIRST_PAUSE, None
            except (OSError, HTTPException, ValueError) as error:
                status = error.status if isinstance(error, Refused) else None
                pause = min(2 * pause, LONGEST_PAUSE) if self.problem else FIRST_PAUSE
                self._version = "" if status else self._version
                # A server that is starting refuses all accounts for a moment.
                may_pass = status == HTTPStatus.FORBIDDEN and self.has_listed and status != last_status
                if may_pass:
                    pause = LONGEST_PAUSE / 2
                elif status != HTTPStatus.GONE:
                    self._warn(str(error) or type(error).__name__)
                if status == HTTPStatus.FORBIDDEN and self._resource == PODS and not self.has_listed:
                    time.sleep(FIRST_PAUSE)  # The other watchers may also have rights to name.
                    return
                last_status = status
            time.sleep(pause)

    def follow(self) -> None:
        """Follow the resource until the server ends the watch."""
        if not self._version:
            self._list()
        for change, item in self._api.watch(self._resource, self._version):
            with self._memory.lock:
                if change != "BOOKMARK":
                    self._take(item)
                if change == "DELETED":
                    self._counts.pop(item["metadata"]["uid"], None)
            self._version = item["metadata"]["resourceVersion"]
            self._note_success()
        self._note_success()

    def _list(self) -> None:
        memory, listed, version = self._memory, set[str](), ""
        for page in self._api.list_pages(self._resource):
            version = page["metadata"]["resourceVersion"]
            with memory.lock:
                # The server has just answered, so a refusal cannot mean that it is still starting.
                memory.load()
                self._counts = memory.counts.get(self._label, self._counts)
            for item in page.get("items") or ():
                listed.add(item["metadata"]["uid"])
                with memory.lock:
                    self._take(item)
        with memory.lock:
            for uid in self._counts.keys() - listed:
                del self._counts[uid]
            memory.counts[self._label] = self._counts
            memory.save()
        if not self.has_listed:
            warn(f"following {self._label} in the namespace {self._api.namespace}")
        self._version, self.has_listed = version, True

    def _take(self, item: Object) -> None:
        if self._resource == PODS:
            self._remember_pod(item)
        for kill in _FINDERS[self._resource](item):
            counts = self._counts.setdefault(item["metadata"]["uid"], {})
            key, is_reported = _hash_key(kill.key), self._label in self._memory.counts
            if key not in counts and kill.times > 1 and kills.is_recreated(item):
                counts[key] = kill.times - 1
            added = kill.times - counts.get(key, 0)
            if added <= 0:
                continue
            if is_reported:
                self._report(self._resource, item, kill._replace(times=added))
            elif kill.key == kills.EVICTED:
                # The previous reader may have reported the event, and the pod's status is still to come.
                self._recent.add_eviction(_read_pod_id(item))
            counts[key] = kill.times
            for oldest in list(islice(counts, max(0, len(counts) - KEPT_KILLS))):
                del counts[oldest]
            if is_reported:
                self._memory.save()

    def _remember_pod(self, pod: Object) -> None:
        self._recent.remember(pod)
        # The reason `DeadlineExceeded` may later replace `Evicted`, and the status then looks like a real kill.
        if "activeDeadlineSeconds" in kills.read_object(pod, "spec") and kills.has_finished_in_time(pod):
            self._counts.setdefault(pod["metadata"]["uid"], {})[_hash_key(kills.DEADLINE)] = 1

    def _warn(self, problem: str) -> None:
        if problem != self.problem:
            warn(f"cannot follow {self._label}: {problem}")
        self.problem = problem

    def _note_success(self) -> None:
        if self.problem:
            warn(f"following {self._label} again")
        self.problem = ""


def _hash_key(key: str) -> str:
    """A key may contain the long id of a container, and a ConfigMap is small."""
    return f"{zlib.crc32(key.encode()):x}"


def _read_pod_id(item: Object) -> str:
    """`item` is a pod, or an event about a pod."""
    about = item.get("involvedObject") or item["metadata"]
    return about.get("uid") or about["name"]


class _Reporter:
    """Each report changes the client's settings, so the caller holds the lock of the memory."""

    def __init__(self, client: Client, api: Api, recent: RecentPods) -> None:
        self._client, self._api, self._recent = client, api, recent

    def report(self, resource: Resource, item: Object, kill: Kill) -> None:
        name = item["metadata"]["name"]
        if resource == PODS:
            pod = kills.summarize_pod(item)
        elif resource == JOBS:
            pod = kills.summarize_pod(kills.read_object(item, "spec", "template"))
        else:
            name, pod = item["involvedObject"]["name"], self._find_pod(item)
        # An event does not say whether its pod had started, and a pod that never ran is no error.
        if resource == EVICTIONS and not (pod.may_have_run or kills.shows_usage(kill)):
            return
        if kill.key == kills.EVICTED and not self._recent.add_eviction(_read_pod_id(item)):
            return
        host = kills.read_object(item, "source").get("host") or pod.host
        unknown = Program(kill.container, kill.container or UNKNOWN_SERVICE, "", "", "")
        program = pod.programs.get(kill.container, unknown)
        tags = {
            "job" if resource == JOBS else "pod": name,
            "namespace": self._api.namespace,
            "container": program.container,
            "memory_limit": program.memory_limit,
            "machine": host,  # An issue shows the tags, but counts the kill for the reader's node.
        }
        self._send(program, kill, {name: text for name, text in tags.items() if text}, host)

    def _find_pod(self, event: Object) -> PodSummary:
        uid = _read_pod_id(event)
        if summary := self._recent.find(uid):
            return summary
        pod = self._api.get(PODS, event["involvedObject"]["name"]) or {}
        if kills.read_object(pod, "metadata").get("uid") != uid:
            # A StatefulSet gives the name to a new pod, which has the same service but its own status.
            pod.pop("status", None)
        return kills.summarize_pod(pod)

    def _send(self, program: Program, kill: Kill, tags: dict[str, str], host: str) -> None:
        client, service = self._client, program.service
        subject = service if program.container in ("", service) else f"{program.container} ({service})"
        settings = copy.copy(client.settings)
        settings.release, settings.environment = program.release, program.environment
        client.configure(settings)
        client.report(
            kill.reason,
            f"{subject} {kill.ending}",
            kill.times,
            service=service,
            severity=kill.severity,
            context={"tags": tags},
            logs=[kill.detail] if kill.detail and settings.log_lines else (),
            # The kills of different pods stay separate occurrences.
            place=(*tags.values(), kill.key),
            ended=True,
            is_foreign=True,
            is_from_elsewhere=True,
            other_host=host,
        )
        # The server holds further changes, so no queue grows here.
        client.worker.flush(FLUSH_SECONDS)
