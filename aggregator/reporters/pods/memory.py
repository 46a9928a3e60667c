"""Remembers the kills that the reader has seen, so that its successor reports exactly the other kills.

The reader's node is private and ends with the reader, so that node cannot recognise a repeated kill. A file is written
after each kill, and outlives the container. A ConfigMap also outlives the pod. It is written at most twice a second,
because etcd keeps every version for some minutes.
"""

import json
import os
import threading
import time
from http import HTTPStatus
from http.client import HTTPException

from aggregator.reporters.atomic_file import write_atomically
from aggregator.reporters.follow.journal_tail import find_state_directory, warn
from aggregator.reporters.pods.api import CONFIG_MAPS, Api, Refused
from aggregator.reporters.pods.kills import read_object
from aggregator.reporters.pods.recent import RecentPods

CONFIG_MAP = "error-aggregator-pod-kills"
MAX_CHARS = 1_000_000  # A ConfigMap holds 1 MiB.
ANSWER_SECONDS, RETRY_SECONDS = 5.0, 10.0

Counts = dict[str, dict[str, int]]  # by the id of an object, and the hashed key of a kill


class Memory:
    """Hold `lock` for `load` and `save`, and from the discovery of a kill until it is saved."""

    def __init__(self, api: Api, recent: RecentPods) -> None:
        self.counts: dict[str, Counts] = {}  # A resource is missing until some reader has listed it.
        self.lock = threading.Lock()
        self._api, self._recent = api, recent
        self._path = os.path.join(find_state_directory(), f"follow-pods-{api.namespace}.json")
        self._is_loaded = False
        self._saved = self._published = ""
        self._retry_at = 0.0
        self._warned: set[str] = set()

    def load(self) -> None:
        """Only the first successful call reads. Raises what `Api` raises, if a later call may succeed."""
        if self._is_loaded:
            return
        try:
            with open(self._path, encoding="ascii", errors="replace") as file:
                text = file.read()
        except OSError:
            text = self._fetch()
        self._is_loaded = True
        try:
            stored = json.loads(text or "{}")
        except ValueError:
            self._warn("the record of earlier kills is damaged")
            return
        self.counts = stored.get("counts", {})
        for uid in stored.get("evicted", ()):
            self._recent.add_eviction(uid)

    def _fetch(self) -> str:
        try:
            found = self._api.get(CONFIG_MAPS, CONFIG_MAP, ANSWER_SECONDS) or {}
        except (Refused, TimeoutError) as error:
            if isinstance(error, Refused) and error.status != HTTPStatus.FORBIDDEN:
                raise
            self._warn(str(error))
            return ""
        return read_object(found, "data").get("kills", "")

    def save(self) -> None:
        if not self._is_loaded:
            return
        stored = {"counts": self.counts, "evicted": self._recent.list_evictions()}
        self._saved = json.dumps(stored, separators=(",", ":"))
        try:
            os.makedirs(os.path.dirname(self._path), 0o700, exist_ok=True)
            with write_atomically(self._path) as file:
                file.write(self._saved.encode("ascii"))
        except OSError as error:
            self._warn(f"{self._path}: {error.strerror}")

    def publish(self, is_last: bool = False) -> None:
        """Copy what was saved to the ConfigMap."""
        text = self._saved
        if text == self._published or (time.monotonic() < self._retry_at and not is_last):
            return
        if not (fits := len(text) <= MAX_CHARS):
            self._warn("the namespace has too many kills for a ConfigMap")
        try:
            # With an outdated record, the next reader would repeat kills. Without one, it only misses some.
            change = {"data": {"kills": text if fits else ""}}
            self._api.patch(CONFIG_MAPS, CONFIG_MAP, change, ANSWER_SECONDS)
        except (OSError, HTTPException) as error:
            self._warn(f"the ConfigMap {CONFIG_MAP} was not written: {error}")
            if not (isinstance(error, Refused) and error.status in (403, 404)):
                self._retry_at = time.monotonic() + RETRY_SECONDS
                return
        self._published = text

    def _warn(self, problem: str) -> None:
        if problem not in self._warned:
            self._warned.add(problem)
            warn(f"kills may be missed or repeated at a restart: {problem}")
