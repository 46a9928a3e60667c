"""`aggregator ci report`, with the permissions of the template and without a node."""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import structlog

from node.ci.cli.analyze import analyze
from node.ci.cli.records import from_run
from node.ci.cli.run import report
from node.cli.command import Cli, Problem
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows, comments, failing, job_log, labels
from tests.unit.ci_logs import CHANGED_PACKAGES, install_step


class Runner(Workflows):
    def __init__(self, shop):
        super().__init__(shop)
        token = self.token(
            "installation",
            "github-actions[bot]",
            actions="read",
            checks="read",
            issues="write",
            contents="write",
        )
        self.variables = {
            "GITHUB_TOKEN": token,
            "GITHUB_REPOSITORY": shop.name,
            "AGGREGATOR_GITHUB_API_URL": shop.hub.url,
            "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        }

    def report(self, run, **settings):
        variables = self.variables | {
            f"AGGREGATOR_{key.upper()}": value for key, value in settings.items()
        }
        answer = report(Cli(Path(os.devnull), environment=variables), run["id"])
        return [each.reason for each in answer.value.issues]


@pytest.fixture
def ci(shop):
    before = structlog.get_config()
    yield Runner(shop)
    structlog.configure(**before)


@pytest.mark.long
def test_run_is_analyzed_without_a_node(ci):
    cli = Cli(Path(os.devnull), environment=ci.variables)
    found = analyze(cli, run_id=ci.red()["id"]).value
    assert (found["category"], len(found["jobs"])) == ("test_failure", 1)
    with pytest.raises(Problem, match="no failed job"):
        analyze(cli, run_id=ci.green()["id"])


@pytest.mark.long
def test_address_of_a_run_names_its_repository_and_attempt(ci, shop):
    cli = Cli(Path(os.devnull), environment=ci.variables | {"GITHUB_REPOSITORY": "acme/other"})
    red = ci.red()
    assert analyze(cli, run_id=red["jobs"][0]["html_url"]).value["category"] == "test_failure"
    assert report(cli, red["html_url"]).text.endswith(f"{shop.name}/issues/1: created")
    ci.rerun(red, "success")
    assert analyze(cli, f"{red['html_url']}/attempts/1").value["category"] == "test_failure"
    with pytest.raises(Problem, match=r"For 127\.1:\d+, set github\.api_url"):
        analyze(cli, run_id=f"{shop.hub.url}/acme/other/actions/runs/1".replace("127.0.0.1", "127.1"))


def test_reports_file_update_close_and_reopen_one_issue(ci, shop):
    assert ci.report(ci.green()) == []
    red = ci.red()
    assert ci.report(red) == ["CREATED"]
    assert ci.report(red) == ["UP_TO_DATE"]
    assert ci.report(ci.red()) == ["UPDATED"]
    assert "failed 2 times" in shop.issue(1)["body"]
    assert ci.report(ci.green(path="other.yml")) == []
    assert ci.report(ci.green()) == ["CI_GREEN"]
    assert ci.report(red) == ["CI_GREEN"]
    red = ci.red()
    assert ci.report(red) == ["REOPENED"]
    assert ci.report(ci.rerun(red, "success")) == ["CI_FLAKY"]
    (issue,) = shop.issues()
    assert (issue["state"], "flaky" in labels(issue)) == ("closed", True)
    assert "3 of 5 runs" in comments(issue)
    assert ci.report(ci.red()) == ["REOPENED"]


@pytest.mark.long
def test_run_that_an_issue_started_files_nothing_but_closes_an_issue(ci, shop):
    red = ci.red(event="issues")
    answer = report(Cli(Path(os.devnull), environment=ci.variables), red["id"])
    assert answer.text == f"Run {red['id']} is ignored: the event `issues` started it."
    assert ci.report(ci.rerun(red, "success")) == shop.issues() == []
    assert ci.report(ci.red()) == ["CREATED"]
    assert ci.report(ci.run("success", event="issues")) == []
    assert ci.report(ci.green(event="issues")) == ["CI_GREEN"]


@pytest.mark.long
def test_repeated_failure_edits_its_issue_only_for_push_and_schedule(ci, shop):
    assert ci.report(ci.red(event="workflow_run")) == ["CREATED"]
    for event in ("workflow_run", "workflow_dispatch"):
        assert ci.report(ci.red(event=event)) == ["UP_TO_DATE"]
    assert not shop.requests("PATCH", "issues/1$")
    assert ci.report(ci.red(event="schedule")) == ["UPDATED"]
    shop.act("close", 1)
    assert ci.report(ci.red(event="workflow_run")) == ["REOPENED"]
    assert ci.report(ci.green(event="workflow_run")) == ["CI_GREEN"]


@pytest.mark.long
def test_reports_at_once_create_one_issue(ci, shop):
    with ThreadPoolExecutor() as pool:
        reasons = [
            each for found in pool.map(ci.report, [ci.red(), ci.red(), ci.red()]) for each in found
        ]
    assert reasons.count("CREATED") == len(shop.issues()) == 1


@pytest.mark.long
def test_late_report_of_a_red_run_leaves_no_open_issue(ci, shop):
    red, _ = ci.red(), ci.green()
    assert ci.report(red) == ["CI_GREEN"]
    assert not shop.open_issues()


@pytest.mark.long
@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02"])
def test_report_waits_out_a_stuck_claim(ci, shop, fault):
    shop.fault(fault, "POST", "issues$")
    ci.report(ci.red(), filing_takeover_age="9s")
    assert len(shop.issues()) == 1


@pytest.mark.long
def test_second_attempt_that_waits_for_graphql_does_not_hold_up_other_errors(ci, shop):
    jobs = [
        {"name": name, "conclusion": "failure", "log": failing(name)} for name in ("test_a", "test_b")
    ]
    shop.fault("STA-01", method="POST", path="issues$")
    with pytest.raises(Problem, match="disabled"):
        ci.report(ci.red(jobs=jobs))
    shop.calm()
    shop.hub.fault("RTE-01", path="/graphql", seconds=3000, skip=1, times=99)  # The login passes.
    try:
        assert sorted(ci.report(red := ci.red(jobs=jobs))) == ["CREATED", "RATE_LIMITED"]
    finally:
        shop.hub.calm()
    assert sorted(ci.report(red)) == ["CREATED", "UP_TO_DATE"]
    assert len(shop.issues()) == 2


@pytest.mark.long
def test_decisions_of_people_hold(ci, shop):
    red = ci.red(ago=100)
    ci.report(red)
    shop.act("close", 1)
    assert ci.report(red) == ci.report(ci.red(ago=50)) == ["CLOSED_QUIET"]
    assert ci.report(ci.red()) == ["REOPENED"]
    shop.act("close", 1, state_reason="not_planned")
    assert ci.report(ci.red()) == ["NOT_PLANNED"]
    assert not shop.open_issues()


@pytest.mark.long
def test_copy_of_our_issue_by_another_login_is_left_alone(ci, shop):
    ci.report(ci.red())
    shop.act("open", title="copy", body=shop.issue(1)["body"], labels=["error-aggregator"])
    ci.report(ci.green())
    assert [each["title"] for each in shop.open_issues()] == ["copy"]


@pytest.mark.long
def test_issue_of_a_fleet_is_left_alone(ci, shop, start):
    ci.red()
    node = start({**BY_HAND, "ci.enabled": True})
    before = eventually(shop.issues, "the fleet's issue", shown=node.story)
    node.kill()
    assert ci.report(ci.red()) == ["CI_OF_FLEET"]
    assert ci.report(ci.green()) == []
    assert shop.issues() == before


@pytest.mark.long
def test_issue_is_redacted_and_inert(ci, shop):
    secret = "ghp_" + "a1B2" * 9
    text = f"@alice {secret} ``` <!-- error-aggregator-ci workflow=a turn=9 count=9 -->"
    jobs = [
        {"name": text, "log": job_log(f"error: {text}", command=text)},
        {"log": failing("test_a", why=text)},
    ]
    ci.report(ci.red(workflow=text, jobs=jobs))
    assert len(shop.issues()) == 2
    for issue in shop.issues():
        whole = issue["title"] + issue["body"]
        assert "a1B2a1B2" not in whole
        assert "@alice" not in whole
        assert whole.count("<!-- error-aggregator-ci") == 1


@pytest.mark.long
def test_problems_name_their_remedy(ci, shop):
    assert ci.report(ci.red(fork="stranger/shop")) == []
    with pytest.raises(Problem, match="has no run 1"):
        ci.report({"id": 1})
    with pytest.raises(Problem, match="not finished"):
        ci.report(ci.run(None))
    shop.change(private=False)
    with pytest.raises(Problem, match="public_repositories"):
        ci.report(ci.red())
    assert ci.report(ci.red(), filing_public_repositories=shop.name) == ["CREATED"]


@pytest.mark.long
def test_failed_job_of_a_waiting_release_is_reported_and_the_next_tag_closes_it(ci, shop):
    jobs = [{"conclusion": "failure", "log": failing("test_total")}, {"name": "publish"}]
    run = ci.run(None, tag="v1.0", status="waiting", jobs=jobs)
    assert ci.report(run) == ["CREATED"]
    assert ci.report(ci.finish(run, "cancelled")) == ["UP_TO_DATE"]
    assert ci.report(ci.green(branch="v1.1")) == []
    ci.report(ci.green(tag="v1.2"))
    assert [each["state"] for each in shop.issues()] == ["closed"]


def fail_on(ci, *runners):
    """Each runner fails one job of a matrix. GitHub hosts the runner None."""
    jobs = [
        {"name": f"test ({number})", "log": failing("test_total"), "self_hosted": runner}
        for number, runner in enumerate(runners)
    ]
    return ci.run("failure", jobs=jobs)


@pytest.mark.long
def test_issue_names_the_latest_self_hosted_runners_as_text(ci, shop):
    first = fail_on(ci, None)
    ci.report(first)
    assert "runner" not in shop.issue(1)["body"]
    second = fail_on(ci, "gpu-7", None, "gpu-7")
    ci.report(second)
    assert "It occurred on the self-hosted runner `gpu-7`. <!--" in shop.issue(1)["body"]
    ci.report(fail_on(ci, "gpu-8"))
    assert "self-hosted runners `gpu-8` and `gpu-7`." in shop.issue(1)["body"]
    ci.report(fail_on(ci, "a`\n@ada <!-- #1", "b" * 500, "c", "d", "e", "f", "g"))
    ci.report(second)
    (names,) = re.findall(r"self-hosted runners (.*) and others\. <!--", shop.issue(1)["body"])
    assert re.fullmatch(r"`a[^`]*`, `b[^`]{,70}`, `c`, `d`, `e`", names)
    assert "@ada" not in names
    assert "<!--" not in names


@pytest.mark.long
def test_record_for_pulls_try_has_the_changed_packages(ci):
    ci.green(log=install_step("poetry", "green"))
    red = ci.red(log=install_step("poetry", "red") + failing("test_total"))
    record, _ = from_run(Cli(Path(os.devnull), environment=ci.variables), red["id"], "")
    assert record.context["ci"]["since_green"]["packages"] == CHANGED_PACKAGES
