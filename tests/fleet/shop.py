"""One repository on the GitHub stand-in, with actions of people, faults, and its issues."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from aggregator.github.claims import ref
from tests import polling
from tests.integration.standin import Hub

PATIENCE = 120.0  # seconds for an eventual result, with many takeover ages and restarts
# After a day without an occurrence, the first line begins with "Last seen on".
COUNT = re.compile(
    r"^\*\*(?:Last seen on [\w ]+\.\*\* It occurred )?(?:at least )?([\d,]+) times?\b", re.MULTILINE
)


def eventually[T](
    look: Callable[[], T], what: str, patience: float = PATIENCE, shown: Callable[[], Any] = str
) -> T:
    """Call `look` until it returns a true value, and return that. `shown`: text for the error after a timeout."""
    return polling.eventually(look, what, patience, shown)


def count_in(issue: dict[str, Any]) -> int:
    """The number of occurrences in the first line of an issue."""
    found = COUNT.search(issue["body"])
    assert found, issue["body"]
    return int(found[1].replace(",", ""))


@dataclass(frozen=True)
class Shop:
    """A repository on a shared stand-in. Its faults affect only its own paths."""

    hub: Hub
    name: str

    @property
    def github(self) -> Hub:
        """GitHub's API below this repository."""
        return replace(self.hub, repository=self.name)

    def issues(self) -> list[dict[str, Any]]:
        """All issues, open and closed, with their comments."""
        return self.hub.steer(f"/issues?repository={self.name}", method="GET")

    def open_issues(self) -> list[dict[str, Any]]:
        every = self.issues()
        return [
            each
            for each in every
            if each["state"] == "open" and not each["deleted"] and not each["moved_to"]
        ]

    def issue(self, number: int) -> dict[str, Any]:
        return next(each for each in self.issues() if each["number"] == number)

    def act(self, action: str, number: int = 0, login: str = "alice", **fields: Any) -> dict[str, Any]:
        """Act as a person. alice may write, trent may triage, everybody else may only read."""
        about = {"number": number} if number else {}
        return self.hub.steer(
            "/issues", {"repository": self.name, "action": action, "login": login, **about, **fields}
        )

    def fault(self, identifier: str, method: str = "", path: str = "", **options: Any) -> None:
        """Set a fault. `path`: a regular expression for the path within the repository."""
        place = {"method": method} if method else {}
        self.hub.fault(identifier, path=f"{self._below}{path}", **place, **options)

    def calm(self) -> None:
        """Remove all faults of this repository."""
        for each in self.hub.steer("/faults", method="GET"):
            if (each["path"] or "").startswith(self._below):
                self.hub.steer("/faults", {"path": each["path"]}, method="DELETE")

    def switches(self, method: str = "", path: str = "") -> list[str]:
        """The faults that have hit requests of this kind."""
        return [each["switch"] for each in self.requests(method, path) if each["switch"]]

    def change(self, **settings: Any) -> None:
        """Change settings of the repository: archived, has_issues, new_name, …"""
        self.hub.steer(f"/repositories/{self.name}", settings, method="PATCH")

    def requests(self, method: str = "", path: str = "") -> list[dict[str, Any]]:
        """Requests for this repository, oldest first. `path`: as for `fault`."""
        place = re.compile(self._below + path, re.IGNORECASE)
        every: list[dict[str, Any]] = self.hub.steer("/requests", method="GET")
        return [
            each
            for each in every
            if place.search(each["path"]) and each["method"] in (method or each["method"],)
        ]

    def wait_request(self, method: str, path: str, number: int = 1) -> None:
        """Wait until `number` such requests have arrived. They may still be unanswered."""
        eventually(
            lambda: len(self.requests(method, path)) >= number, f"{method} {path}", shown=self._asked
        )

    def claim(self, group: str) -> dict[str, Any]:
        """The claim of `group` on GitHub; empty if there is none."""
        answer = self.github.get(f"git/{ref(group).replace('refs/', 'ref/', 1)}")
        if answer.status_code == 404:
            return {}
        commit = self.github.get(f"git/commits/{answer.json()['object']['sha']}").json()
        return json.loads(commit["message"])

    @property
    def _below(self) -> str:
        """A regular expression for the paths of this repository."""
        return f"^/repos/{re.escape(self.name)}(?=/|$).*?"

    def _asked(self) -> str:
        return "\n".join(f"{each['method']} {each['path']} {each['status']}" for each in self.requests())
