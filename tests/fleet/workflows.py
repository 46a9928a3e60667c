"""Pushes and workflow runs in a repository of the stand-in."""

import secrets
import time

from aggregator.base.text import rfc3339
from tests.fleet.shop import Shop


def job_log(*output, command="pytest"):
    """A log as a runner writes it."""
    lines = [f"##[group]Run {command}", command, "shell: /usr/bin/bash -e {0}", "##[endgroup]", *output]
    lines += ["##[error]Process completed with exit code 1.", "Post job cleanup."]
    stamp = rfc3339(time.time()).replace("Z", ".1234567Z")
    return "\ufeff" + "".join(f"{stamp} {line}\n" for line in lines)


def failing(*tests, why="assert 41 == 42"):
    failed = [f"FAILED tests/test_cart.py::{test} - {why}" for test in tests]
    return job_log(
        "===== short test summary info =====", *failed, f"===== {len(tests)} failed in 0.12s ====="
    )


class Workflows:
    def __init__(self, shop: Shop):
        self.shop = shop

    def _steer(self, path, body, method="POST"):
        return self.shop.hub.steer(path, {"repository": self.shop.name, **body}, method)

    def push(self, files=None, **fields):
        return self._steer("/commits", {"files": files or {"version": secrets.token_hex(4)}, **fields})[
            "sha"
        ]

    def run(self, conclusion, ago=0, **fields):
        """A run on the newest commit, which began `ago` seconds ago."""
        began = {"created_at": rfc3339(time.time() - ago)} if ago else {}
        return self._steer("/runs", {"conclusion": conclusion, "sha": "main", **began, **fields})

    def red(self, test="test_total", **fields):
        self.push()
        return self.run("failure", **{"log": failing(test), **fields})

    def green(self, **fields):
        self.push()
        return self.run("success", **fields)

    def finish(self, run, conclusion, **fields):
        logs = {"build": failing("test_total")} if conclusion == "failure" else {}
        return self._steer(
            f"/runs/{run['id']}", {"conclusion": conclusion, "logs": logs, **fields}, "PATCH"
        )

    def rerun(self, run, conclusion, **fields):
        assert self.shop.github.post(f"actions/runs/{run['id']}/rerun").status_code == 201
        return self.finish(run, conclusion, **fields)

    def token(self, kind="fine-grained", login="fleet-bot", **permissions):
        body = {
            "kind": kind,
            "login": login,
            "permissions": permissions,
            "repositories": [self.shop.name],
        }
        return self._steer("/tokens", body)["token"]


def labels(issue):
    return {each["name"] for each in issue["labels"]}


def comments(issue):
    return "\n".join(each["body"] for each in issue["comment_list"])
