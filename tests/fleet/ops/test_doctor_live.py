"""`aggregator doctor --live` against the stand-in."""

import io
import itertools
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import requests
import structlog

from node.cli.command import Cli, execute
from node.cli.running.doctor import doctor
from node.ops.live.run import STEPS
from tests import forked
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import PATIENCE, eventually
from tests.fleet.workflows import Workflows
from tests.integration.run_cli import Home, Ran

DRAFT = ["open a draft", "find the draft", "close the draft"]
OLDER = "branch from an older commit"
HIDDEN = "read a hidden pull request"
RUN = "read the newest failed run"
CREATING = ["git/refs$", "issues$", "pulls$"]


class Live:
    """Runs the command in this process. No output of any test may contain the token."""

    def __init__(self, shop, capsys):
        self.shop, self.capsys, self.token = shop, capsys, shop.hub.token

    @property
    def variables(self):
        return {
            "PATH": "/nowhere",
            "GITHUB_TOKEN": self.token,
            "AGGREGATOR_GITHUB_API_URL": self.shop.hub.url,
            "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        }

    def run(self, as_json=True, **options):
        cli = Cli(Path(os.devnull), environment=self.variables)
        code = execute(doctor, cli, {"live": self.shop.name, "yes": True, **options}, as_json)
        ran = Ran(code, *self.capsys.readouterr())
        assert not self.token or self.token[-12:] not in ran.out + ran.err
        return ran

    def command(self, *flags):
        program = [sys.executable, "-m", "node.cli", "--config", os.devnull]
        return [*program, "doctor", "--live", self.shop.name, *flags]

    def environment(self, home):
        return Home(home, **self.variables).environment()


@pytest.fixture
def live(shop, capsys):
    before = structlog.get_config()
    yield Live(shop, capsys)
    structlog.configure(**before)


@pytest.fixture
def proxy(monkeypatch):
    """`proxy(handle)` passes each request of the command to `handle(request, send)`."""
    send = requests.Session.send

    def install(handle):
        def intercept(session, request, **options):
            return handle(request, lambda: send(session, request, **options))

        monkeypatch.setattr(requests.Session, "send", intercept)

    return install


def steps(ran, state):
    return {each["step"]: each for each in ran.json["steps"] if each["state"] == state}


def refs(shop):
    names = [each["ref"] for each in shop.github.get("git/matching-refs/").json()]
    return sorted(name for name in names if not name.startswith(("refs/pull/", "refs/heads/main")))


def assert_clean(shop):
    shop.calm()
    assert refs(shop) == []
    assert shop.github.get("issues").json() == []  # open issues and pull requests


def test_check_asks_passes_and_leaves_no_ref(live, shop, tmp_path):
    Workflows(shop).red()
    newest, head = Workflows(shop).red(), Workflows(shop).green()["head_sha"]
    done = forked.run(live.command(), env=live.environment(tmp_path), given="y\n")
    out, err = done.stdout, done.stderr
    assert done.returncode == 0, out + err
    assert "28 passed, 0 failed, 1 skipped" in out
    assert f"run {newest['id']} " in out
    assert live.token not in out + err
    assert max(map(len, out.splitlines())) <= 80
    for request in shop.requests("POST", "git/refs$"):
        assert (
            json.loads(request["body"])["ref"].removeprefix("refs/heads/").removeprefix("refs/tags/")
            in err
        )
    assert shop.github.head() == head
    assert_clean(shop)


@pytest.mark.long
@pytest.mark.parametrize(
    ("typed", "options", "code", "words"),
    [
        (b"\n", {"yes": False}, 1, "nothing was written"),
        (b"no\xff\n", {"yes": False}, 1, "nothing was written"),
        (b"", {"yes": False}, 2, "add --yes"),
        (b"", {"live": None}, 2, "--yes needs --live"),
        (b"", {"offline": True}, 2, "leave out --offline"),
        (b"", {"live": ""}, 2, "OWNER/SCRATCH"),
        (b"", {"live": "scratch"}, 2, "OWNER/SCRATCH"),
    ],
)
def test_nothing_is_sent_without_consent(live, hub, monkeypatch, typed, options, code, words):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(typed)))
    hub.steer("/requests", method="DELETE")
    ran = live.run(**options)
    assert (ran.code, ran.out) == (code, "")
    assert words in ran.err
    assert hub.steer("/requests", method="GET") == []


@pytest.mark.long
def test_three_faults_fail_three_steps_with_request_and_answer(live, shop):
    shop.fault("FLT-04", path="issues$", seconds=3600)
    shop.fault("FLT-01", "POST", "comments$")
    shop.fault("FLT-03", "GET", "tarball", times=9, status=503)
    ran = live.run(as_json=False)
    assert ran.code == 1
    assert "Failed: find the issue, comment on the issue, read the archive." in ran.out
    _, find, comment, archive = ran.out.split("\nfailed ")
    base = f"/repos/{shop.name}"
    assert all(each in find for each in (f"> GET {base}/issues?", "< x-github-request-id", "< []"))
    assert all(each in comment for each in (f"> POST {base}/issues/1/", '> {"body"', "< no answer"))
    assert all(each in archive for each in (f"> GET {base}/tarball/", "< 503", "Service Unavailable"))
    assert_clean(shop)


@pytest.mark.long
def test_wrong_behaviour_fails_although_each_request_succeeds(live, shop, proxy):
    def misbehave(request, send):
        request.headers.pop("If-None-Match", None)
        body = json.loads(request.body or "{}")
        if "ref" in body:
            shop.github.delete(f"git/{body['ref']}")
        for update in body.get("variables", {}).get("input", {}).get("refUpdates", []):
            del update["beforeOid"]
            update["force"] = True
            request.prepare_body(json.dumps(body), None)
        if body.pop("duplicate_issue_id", None):
            request.prepare_body(json.dumps(body), None)
        if wrong := {key: not body[key] for key in ("force", "draft") if key in body}:
            request.prepare_body(json.dumps(body | wrong), None)
        return send()

    proxy(misbehave)
    failed = steps(live.run(), "failed")
    assert list(failed) == [
        "lose a claim",
        "take over a claim",
        "close a duplicate",
        "repeat a conditional request",
        DRAFT[0],
    ]
    assert [each["status"] for each in failed["lose a claim"]["exchanges"]] == [201]
    assert_clean(shop)


@pytest.mark.long
def test_tag_that_github_does_not_resolve_fails_its_step(live, shop, proxy):
    def hide_tag(request, send):
        request.url = request.url.replace("/commits/tags/", "/commits/unknown/")
        return send()

    proxy(hide_tag)
    ((step, result),) = steps(live.run(), "failed").items()
    assert (step, result["found"]) == (
        "read the blame at a tag",
        "GitHub does not list the files of the tag",
    )
    assert_clean(shop)


@pytest.mark.long
def test_lagging_reads_pass_with_a_note(live, shop):
    shop.fault("FLT-04", path="issues$", times=3)
    shop.fault("FLT-04", path="pulls$", times=2)
    shop.fault("FLT-05", path="git/ref/error-aggregator", times=2)
    ran = live.run()
    late = [name for name, each in steps(ran, "passed").items() if "visible after" in each["found"]]
    assert (ran.code, late) == (0, ["win a claim", "find the issue", "find the draft"])


def hold_last_step(shop):
    """The last step waits for the log of this job."""
    Workflows(shop).run("failure", jobs=[{"name": "build", "conclusion": "failure", "log": None}])


def send_during_last_step(shop, process, stop):
    shop.wait_request("GET", "logs$")
    assert len(refs(shop)) == 3
    os.kill(process.pid, stop)
    return process.wait(PATIENCE)


@pytest.mark.long
@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM])
def test_signal_leaves_no_ref(live, shop, tmp_path, stop):
    hold_last_step(shop)
    command, environment = live.command("--yes"), live.environment(tmp_path)
    with (tmp_path / "out").open("w") as out, (tmp_path / "err").open("w") as err:
        process = forked.start(command, env=environment, stdout=out, stderr=err)
    try:
        assert send_during_last_step(shop, process, stop) == 128 + stop
    finally:
        process.kill()
    assert "Interrupted: 25 passed, 0 failed, 3 skipped" in (tmp_path / "out").read_text()
    assert_clean(shop)


@pytest.mark.long
def test_hangup_that_closes_the_output_leaves_no_ref(live, shop, tmp_path):
    hold_last_step(shop)
    # The tests may run under `nohup`.
    command = ["/usr/bin/env", "--default-signal=HUP", *live.command("--yes")]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(command, env=live.environment(tmp_path), **pipes) as process:
        shop.wait_request("GET", "logs$")
        process.stdout.close()
        process.stderr.close()
        send_during_last_step(shop, process, signal.SIGHUP)
    assert_clean(shop)


@pytest.mark.long
@pytest.mark.parametrize(
    ("path", "numbers"),
    [
        pytest.param("/git/refs", (1, 3), id="claim and tag"),  # The second request loses the claim.
        pytest.param("/issues", (1, 2), id="issue and duplicate"),
        pytest.param("", range(1, 30), id="each", marks=pytest.mark.slow),
    ],
)
def test_ctrl_c_while_a_write_is_under_way_leaves_nothing(live, shop, proxy, path, numbers):
    def interrupt_at(number):
        counter = itertools.count(1)

        def handle(request, send):
            if request.method != "GET" and request.url.endswith(path) and next(counter) == number:
                os.kill(os.getpid(), signal.SIGINT)
            return send()

        return handle

    for number in numbers:
        proxy(interrupt_at(number))
        ran = live.run()
        assert (ran.code, ran.json["interrupted"], steps(ran, "failed")) == (130, True, {})
        assert_clean(shop)


@pytest.mark.long
def test_second_ctrl_c_ends_a_stuck_cleanup_and_names_the_ref(live, shop, proxy, monkeypatch):
    def interrupt(request, send):
        if "/git/refs" in request.url:
            os.kill(os.getpid(), signal.SIGINT)
        return send()

    monkeypatch.setattr("node.ops.live.run.GRACE", 0.0)
    shop.fault("RTE-02", "DELETE", seconds=60)
    proxy(interrupt)
    ran = live.run()
    assert (ran.code, len(refs(shop)), ran.json["refs_left"]) == (130, 1, refs(shop))


@pytest.mark.long
def test_writes_whose_answers_were_lost_are_cleaned_up(live, shop):
    for path in CREATING:
        shop.fault("FLT-01", "POST", path)
    shop.fault("FLT-04", path="issues$", times=3)
    shop.fault("FLT-02", "DELETE")
    shop.fault("FLT-01", "DELETE")
    assert list(steps(live.run(), "failed")) == ["win a claim", "create an issue", "open a draft"]
    assert len(shop.requests("POST", "issues$")) == 1
    assert_clean(shop)


@pytest.mark.long
def test_ref_that_appears_after_its_first_removal_is_removed(live, shop, proxy):
    held = []

    def delay(request, send):
        if request.url.endswith("/git/refs"):
            held.append(send)
            raise requests.ReadTimeout
        answer = send()
        while request.method == "DELETE" and held:
            assert held.pop()().status_code == 201
        return answer

    proxy(delay)
    assert list(steps(live.run(), "failed")) == ["win a claim", "push a branch"]
    assert_clean(shop)


@pytest.mark.long
def test_failed_cleanup_says_what_is_left(live, shop):
    shop.fault("FLT-03", "DELETE", times=99)
    shop.fault("FLT-02", "POST", "issues$")
    ran = live.run(as_json=False)
    assert (ran.code, len(refs(shop))) == (1, 3)
    assert all(f"git push origin :{ref}\n" in ran.out for ref in refs(shop))
    assert "is open, close it" in ran.out


@pytest.mark.long
def test_rate_limit_ends_the_steps_and_the_cleanup_waits(live, shop):
    shop.fault("RTE-02", "POST", "issues$", seconds=1)
    ran = live.run()
    assert list(steps(ran, "failed")) == ["create an issue"]
    assert steps(ran, "skipped")["read the archive"]["found"] == "rate limit"
    assert_clean(shop)


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "remedy"),
    [
        ({"empty": True}, "first commit"),
        ({"archived": True}, "Unarchive"),
        ({"has_issues": False}, "Enable issues"),
        ({"new_name": "no-longer-scratch"}, "with that name"),
    ],
)
def test_unfit_repository_gets_a_remedy_and_no_write(live, shop, settings, remedy):
    shop.change(**settings)
    ran = live.run()
    assert remedy in steps(ran, "failed")["read the repository"]["mend"]
    assert len(steps(ran, "skipped")) == len(STEPS) - 2
    assert not shop.requests("POST")


@pytest.mark.parametrize(
    ("setting", "skipped"), [("drafts", DRAFT), ("has_pull_requests", ["push a branch", *DRAFT])]
)
@pytest.mark.long
def test_repository_without_drafts_skips_them(live, shop, setting, skipped):
    shop.change(**{setting: False})
    ran = live.run()
    assert (ran.code, list(steps(ran, "skipped"))) == (0, [HIDDEN, *skipped, OLDER, RUN])
    assert_clean(shop)


@pytest.mark.long
def test_public_repository_may_be_given_by_address_and_an_expired_log_is_skipped(live, shop):
    shop.change(private=False)
    Workflows(shop).finish(Workflows(shop).red(), "failure", logs_gone=True)
    ran = live.run(live=f"{shop.hub.url}/{shop.name}.git")
    assert (ran.code, list(steps(ran, "skipped"))) == (0, [HIDDEN, RUN])


@pytest.mark.long
def test_optional_permissions_are_named_and_fail_nothing(live, shop):
    live.token = Workflows(shop).token("installation", "checker[bot]", issues="write", contents="write")
    ran = live.run()
    skipped = steps(ran, "skipped")
    assert ran.code == 0
    assert "Pull requests: write" in skipped["open a draft"]["found"]
    assert "Actions: read" in skipped[RUN]["found"]
    assert "needs a pull request" in skipped[HIDDEN]["found"]
    assert_clean(shop)


@pytest.mark.long
@pytest.mark.parametrize(
    ("is_private", "found"), [(True, "#1 answers 403"), (False, "#1 is unlisted but readable")]
)
def test_token_for_issues_reads_an_earlier_pull_request(live, shop, is_private, found):
    shop.change(private=is_private)
    shop.act("close", shop.github.pull("tidy")["number"])
    shop.act("delete", shop.github.issue()["number"])
    live.token = Workflows(shop).token(issues="write", contents="write")
    ran = live.run()
    passed = steps(ran, "passed")
    assert (ran.code, passed[HIDDEN]["found"]) == (0, found)
    assert passed["close a duplicate"]["found"] == "#4 names #3"


@pytest.mark.long
def test_duplicate_whose_answer_was_lost_is_closed(live, shop):
    shop.fault("FLT-01", "POST", "issues$", skip=1)
    ran = live.run()
    assert (list(steps(ran, "failed")), ran.json["issue_left"]) == (["close a duplicate"], "")
    assert_clean(shop)


@pytest.mark.long
@pytest.mark.parametrize("status", [403, 404])
def test_demand_for_the_permission_for_workflows_is_found(live, shop, proxy, status):
    def refuse_older_branch(request, send):
        if not request.url.endswith("/git/refs") or "-older" not in str(request.body):
            return send()
        parents.extend(
            shop.github.get(f"git/commits/{json.loads(request.body)['sha']}").json()["parents"]
        )
        answer = requests.Response()
        answer.status_code, answer.request = status, request
        answer._content = b'{"message": "Resource not accessible by integration"}'
        return answer

    ci, parents = Workflows(shop), []
    older = ci.push({".github/workflows/ci.yml": "on: push\n"})
    ci.push({".github/workflows/ci.yml": "on: pull_request\n"})
    ci.push()
    proxy(refuse_older_branch)
    failed = steps(live.run(), "failed")
    assert (list(failed), [each["sha"] for each in parents]) == ([OLDER], [older])
    assert "Workflows: write" in failed[OLDER]["mend"]
    assert_clean(shop)


def test_missing_permissions_are_named(live, shop):
    live.token = Workflows(shop).token(issues="read", contents="read")
    ran = live.run()
    assert {name: each["mend"].split()[-2] for name, each in steps(ran, "failed").items()} == {
        "win a claim": "Contents:",
        "create an issue": "Issues:",
        "push a branch": "Contents:",
        "leave the issue closed": "Issues:",
    }
    # Such a token can create an issue, but cannot label or close it.
    assert (ran.json["refs_left"], ran.json["issue_left"]) == ([], shop.issue(1)["title"])


@pytest.mark.long
def test_wrong_name_and_wrong_token_get_a_remedy(live):
    assert "Check the repository's name" in live.run(live="acme/misspelled").out
    live.token = "revoked-long-ago"
    assert "GITHUB_TOKEN" in steps(live.run(), "failed")["log in"]["mend"]
    live.token = ""
    assert "no GitHub token was found" in live.run().err


@pytest.mark.parametrize("as_json", [False, True])
def test_secrets_in_an_answer_are_not_shown(live, proxy, as_json):
    live.token = "plainwordswithoutanyknownform"

    def echo(request, send):
        answer = send()
        answer.headers["etag"] = live.token
        answer.headers["location"] = address = "https://storage.example/log?skoid=hush1234"
        page = {"message": f"refused {live.token}", "temp_clone_token": "hush1234", "url": address}
        answer._content = json.dumps(page).encode()
        return answer

    proxy(echo)
    ran = live.run(as_json)
    assert "refused [redacted]" in ran.out
    assert "hush1234" not in ran.out


@pytest.mark.long
def test_node_in_the_same_repository_ignores_all_that_a_check_leaves(live, shop, start):
    ci = Workflows(shop)
    node = start({**BY_HAND, "ci.interval": "200ms", "ci.branches": ["*"]})
    assert node.run_cli("enable", "--ci").returncode == 0
    shop.fault("FLT-03", "DELETE", times=99)
    _, branch, _ = live.run().json["refs_left"]
    shop.act("reopen", 1)
    left = shop.issue(1), shop.issue(2), shop.issue(3)
    assert (
        shop.github.get("issues?state=all&labels=error-aggregator").json() == []
    )  # the caps count these

    ci.red("test_on_the_branch", branch=branch.removeprefix("refs/heads/"))
    ci.red()
    eventually(lambda: len(shop.issues()) > 3, "the node's own issue", shown=node.story)
    node.bundles()
    assert [each["issue"]["number"] for each in node.errors()] == [4]
    assert (shop.issue(1), shop.issue(2), shop.issue(3)) == left
    claims = refs(shop)
    shop.calm()
    assert live.run().code == 0
    assert refs(shop) == claims


@pytest.mark.long
def test_branch_rule_names_the_branches_of_the_check(live, shop):
    shop.change(branch_rule=True)
    (failed,) = steps(live.run(), "failed").values()
    assert "allow branches in error-aggregator/check/ " in failed["found"]
    assert_clean(shop)
