"""Reads the objects of one namespace from the API server, with the service account of the pod that it runs in."""

import contextlib
import json
import os
import ssl
from collections.abc import Generator, Iterator
from http import HTTPStatus
from http.client import HTTPResponse, HTTPSConnection
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
PAGE_ITEMS = 100
ANSWER_SECONDS = 70  # The server gives up a request after 60 seconds.
WATCH_SECONDS = 120  # A connection that has silently broken is noticed after this time.

Object = dict[str, Any]


class Resource(NamedTuple):
    name: str
    group: str = ""
    selector: str = ""
    label: str = ""  # The log uses this word if the name alone is ambiguous.

    @property
    def full_name(self) -> str:
        """The name as `kubectl auth can-i` takes it."""
        return f"{self.name}.{self.group}" if self.group else self.name


PODS = Resource("pods")
JOBS = Resource("jobs", group="batch")
EVENTS = Resource("events", selector="reason=Killing")
# A selector cannot accept two reasons, so these events need their own watch.
EVICTIONS = Resource("events", selector="reason=Evicted", label="evictions")
CONFIG_MAPS = Resource("configmaps")


class NotInPod(Exception):
    """The text names what is missing, and the fix."""


class Refused(OSError):
    """The server has answered with an error."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


class Api:
    """Raises `NotInPod`. Its methods raise `Refused`, another `OSError`, `HTTPException` or `ValueError`."""

    def __init__(self) -> None:
        self._host = os.environ.get("KUBERNETES_SERVICE_HOST", "")
        port = os.environ.get("KUBERNETES_SERVICE_PORT", "443")
        if not self._host or not port.isdecimal():
            raise NotInPod(
                "--pods runs only in a pod, where KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT "
                "name the API server. Apply configs/containers/pod-kills.yaml"
            )
        self._port = int(port)
        try:
            self.namespace = _read_account("namespace")
        except OSError as error:
            raise NotInPod(
                f"cannot read the service account in {ACCOUNT} ({error.strerror}). "
                "Set automountServiceAccountToken to true for this pod"
            ) from None

    def get(self, resource: Resource, name: str, seconds: float = ANSWER_SECONDS) -> Object | None:
        try:
            with self._open("get", resource, f"/{quote(name, safe='')}", seconds) as answer:
                return json.load(answer)
        except Refused as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return None
            raise

    def patch(self, resource: Resource, name: str, change: Object, seconds: float) -> None:
        with self._open("patch", resource, f"/{name}", seconds, json.dumps(change)) as answer:
            answer.read()

    def list_pages(self, resource: Resource) -> Iterator[Object]:
        query = _make_query(resource, limit=PAGE_ITEMS)
        while query:
            with self._open("list", resource, query, ANSWER_SECONDS) as answer:
                page = json.load(answer)
            yield page
            rest = page["metadata"].get("continue")
            query = rest and _make_query(resource, limit=PAGE_ITEMS, **{"continue": rest})

    def watch(self, resource: Resource, version: str) -> Iterator[tuple[str, Object]]:
        """Yield the type and the object of each change after `version`, until the server ends the watch."""
        query = _make_query(
            resource,
            watch="true",
            allowWatchBookmarks="true",
            resourceVersion=version,
            timeoutSeconds=WATCH_SECONDS,
        )
        with self._open("watch", resource, query, WATCH_SECONDS + ANSWER_SECONDS) as lines:
            for change in map(json.loads, lines):
                item = change["object"]
                if change["type"] == "ERROR":
                    raise Refused(item.get("code", 0), item.get("message", "the watch has failed"))
                yield change["type"], item

    @contextlib.contextmanager
    def _open(
        self, verb: str, resource: Resource, ending: str, seconds: float, patch: str | None = None
    ) -> Generator[HTTPResponse]:
        # Kubernetes replaces the token and the certificate while the pod runs.
        headers = {"Authorization": f"Bearer {_read_account('token')}", "Accept": "application/json"}
        headers |= {"Content-Type": "application/merge-patch+json"} if patch else {}
        context = ssl.create_default_context(cafile=f"{ACCOUNT}/ca.crt")
        # The certificates of many clusters lack extensions that Python demands from version 3.13 on.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        # A company's root may have issued the cluster's authority, and `ca.crt` then lacks that root.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        root = f"/apis/{resource.group}/v1" if resource.group else "/api/v1"
        connection = HTTPSConnection(self._host, self._port, timeout=seconds, context=context)
        with contextlib.closing(connection):
            path = f"{root}/namespaces/{quote(self.namespace)}/{resource.name}{ending}"
            connection.request("PATCH" if patch else "GET", path, patch, headers)
            with connection.getresponse() as answer:
                if answer.status != HTTPStatus.OK:
                    raise Refused(answer.status, self._explain(answer, verb, resource))
                yield answer

    def _explain(self, answer: HTTPResponse, verb: str, resource: Resource) -> str:
        if answer.status != HTTPStatus.FORBIDDEN:
            return f"the API server has answered {answer.status} {answer.reason}"
        verbs = {PODS: "get, list and watch", CONFIG_MAPS: "get and patch"}.get(
            resource, "list and watch"
        )
        return (
            f"this pod's service account may not {verb} {resource.full_name} in the namespace {self.namespace}. "
            f"It needs the rights {verbs}, as the Role in configs/containers/pod-kills.yaml grants them"
        )


def _make_query(resource: Resource, **parameters: object) -> str:
    selector = {"fieldSelector": resource.selector} if resource.selector else {}
    return f"?{urlencode(selector | parameters)}"


def _read_account(name: str) -> str:
    with open(f"{ACCOUNT}/{name}") as file:
        return file.read().strip()
