"""The GitHub stand-in of the demo: its process, its issues and its switches."""

import copy
import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

import httpx

from aggregator.github.claims import Claim, read_claim, ref
from tests.demo.process import Broken, Processes, wait_until

SECONDS = 30.0  # for one call to the control interface
IDLE = httpx.Limits(keepalive_expiry=2.0)  # seconds; shorter than the server keeps an idle connection


class Issue(NamedTuple):
    """One issue as GitHub has it."""

    number: int
    title: str
    labels: tuple[str, ...]
    body: str
    state: str


class Hub:
    """The stand-in. It starts at once, on a free port, and keeps its files in `directory`."""

    def __init__(self, directory: Path, environment: Mapping[str, str], processes: Processes) -> None:
        directory.mkdir()
        command = [sys.executable, "-m", "tests.github", "--json", "--directory", str(directory / "git")]
        self.process = processes.start(command, environment, directory, directory / "github.log")
        wait_until(self._is_ready, "the GitHub stand-in starts")
        facts = json.loads(self.process.output.read_text().splitlines()[0])
        self.url: str = facts["url"]
        self.token: str = facts["token"]
        self.repository: str = facts["repository"]
        self.control: str = facts["control"]
        token = {"Authorization": f"Bearer {self.token}"}
        self._http = httpx.Client(
            base_url=self.control, headers=token, trust_env=False, timeout=SECONDS, limits=IDLE
        )

    def at(self, repository: str) -> Hub:
        """The same stand-in, for another repository."""
        other = copy.copy(self)
        other.repository = repository
        return other

    def steer(self, path: str, /, **fields: object) -> Any:
        """Act through the control surface."""
        return self._ask("POST", path, {"repository": self.repository, **fields})

    def issues(self) -> list[Issue]:
        """All issues, open and closed."""
        return [
            Issue(
                each["number"],
                each["title"],
                tuple(label["name"] for label in each["labels"]),
                each["body"],
                each["state"],
            )
            for each in self._ask("GET", f"issues?repository={self.repository}")
            if "pull_request" not in each
        ]

    def titles(self) -> dict[str, tuple[str, str]]:
        """The kind and title of every issue and pull request in all repositories, by a name such as acme/shop#1."""
        found: dict[str, tuple[str, str]] = {}
        for repository in (each["full_name"] for each in self._ask("GET", "repositories")):
            for each in self._ask("GET", f"issues?repository={repository}"):
                found[f"{repository}#{each['number']}"] = (_kind_of(each), each["title"])
        return found

    def pulls(self) -> list[dict[str, Any]]:
        """All pull requests, open and closed."""
        return self.read("pulls?state=all")

    def read(self, path: str) -> Any:
        """Ask the API about the repository."""
        return self._ask("GET", f"{self.url}/repos/{self.repository}/{path}")

    def commit(self, files: Mapping[str, str]) -> None:
        self.steer("commits", files=files)

    def pass_checks(self, sha: str) -> None:
        self._ask("POST", "checks", {"sha": sha, "conclusion": "success"})

    def claims(self) -> list[Claim]:
        """The newest state of every claim."""
        git = f"{self.url}/repos/{self.repository}/git"
        refs = self._ask("GET", f"{git}/matching-{ref('')}")
        heads = [
            (each["object"]["sha"], self._ask("GET", f"{git}/commits/{each['object']['sha']}"))
            for each in refs
        ]
        return [claim for sha, commit in heads if (claim := read_claim(commit["message"], sha))]

    def everything(self) -> str:
        """Everything that the stand-in has received and stored, as text."""
        return json.dumps([self._ask("GET", "requests"), self._ask("GET", "issues")], ensure_ascii=False)

    def requests(self) -> int:
        """The number of requests that it has received."""
        return len(self._ask("GET", "requests"))

    def issues_asked_for(self) -> int:
        """The number of requests for a new issue, successful or not.

        `enable` tests the token's permission with an empty request, which cannot create an issue.
        """
        asked = (
            each["method"] == "POST" and each["path"].endswith(f"{self.repository}/issues")
            for each in self._ask("GET", "requests")
            if each["body"] != "{}"
        )
        return sum(asked)

    def break_next(self, kind: str, switch: str, seconds: float) -> None:
        """Lose the next POST to `issues` or `pulls` (FLT-02), or its answer (FLT-01). Its sender waits `seconds`."""
        self._ask("DELETE", "faults")
        self._ask(
            "POST",
            "faults",
            {"id": switch, "method": "POST", "path": f"*/{kind}", "times": 1, "seconds": seconds},
        )

    def broke(self) -> bool:
        """Whether the switch has hit its request, which now waits for an answer."""
        return any(each["hits"] for each in self._ask("GET", "faults"))

    def _is_ready(self) -> bool:
        if self.process.ended is not None:
            raise Broken(f"the GitHub stand-in does not start{self.process.last_words()}")
        return self.process.output.read_bytes().endswith(b"}\n")

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        try:
            answer = self._http.request(method, path, json=body)
            answer.raise_for_status()
        except httpx.HTTPError as error:
            raise Broken(
                f"the GitHub stand-in fails at {method} {path}: {error}{self.process.last_words()}"
            ) from None
        return answer.json()


def _kind_of(issue: Mapping[str, Any]) -> str:
    if "pull_request" not in issue:
        return "issue"
    return "draft" if issue["draft"] else "pull request"
