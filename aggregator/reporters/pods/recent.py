"""What the watchers of pods and events must tell each other.

An event has only the name and id of its pod. A StatefulSet deletes an evicted pod at once, so the API server may no
longer know that pod's service when the event arrives. One eviction can also appear in both an event and a status.
"""

import threading
from collections import OrderedDict, deque

from aggregator.reporters.pods.api import Object
from aggregator.reporters.pods.kills import PodSummary, summarize_pod

KEPT_PODS = 2048


class RecentPods:
    """All threads may use it. When it is full, it forgets the pod that has not changed for the longest time."""

    def __init__(self) -> None:
        self._summaries = OrderedDict[str, PodSummary]()  # by the id of a pod
        self._evicted = deque[str](maxlen=KEPT_PODS)
        self._lock = threading.Lock()

    def remember(self, pod: Object) -> None:
        uid, summary = pod["metadata"]["uid"], summarize_pod(pod)
        with self._lock:
            self._summaries[uid] = summary
            self._summaries.move_to_end(uid)
            if len(self._summaries) > KEPT_PODS:
                self._summaries.popitem(last=False)

    def find(self, uid: str) -> PodSummary | None:
        with self._lock:
            return self._summaries.get(uid)

    def list_evictions(self) -> list[str]:
        with self._lock:
            return list(self._evicted)

    def add_eviction(self, uid: str) -> bool:
        """Return whether the eviction is new. Kubernetes never starts an evicted pod again."""
        with self._lock:
            if uid in self._evicted:
                return False
            self._evicted.append(uid)
            return True
