"""Which workflows make a coding agent's change wait for an approval."""

import json

import pytest

from aggregator.ci.template import make_template
from aggregator.pulls.calls import branch_of
from aggregator.pulls.checks.exposure import apply_changes, why_exposed
from aggregator.pulls.checks.triggers import Push
from aggregator.pulls.fix import NOT_TEXT, Change

CI, CALLED = ".github/workflows/ci.yml", ".github/workflows/called.yml"
PUSH = Push(branch_of("s1-0"), "main")
SECRET = {"env": {"KEY": "${{ secrets.KEY }}"}}
HARMLESS = {"runs-on": "ubuntu-latest", "steps": [{"run": "make test"}]}
ON_MAIN = "github.ref == 'refs/heads/main'"


def workflow(job, on="push", others=None, **top):
    return json.dumps({"on": on, **top, "jobs": {"tests": HARMLESS | job, **(others or {})}})


def why(text, push=PUSH):
    return why_exposed({CI: text}, push)


def test_reason_names_the_job_the_workflow_and_the_secret():
    assert (
        why(workflow(SECRET))
        == f"pushing it would start the job `tests` of `{CI}`, which has the secret `KEY`"
    )


def on_matrix(matrix, label="${{ matrix.os }}"):
    return {"runs-on": label, "strategy": {"matrix": matrix}}


@pytest.mark.parametrize(
    ("job", "top", "risk"),
    [
        ({}, {}, ""),
        ({}, SECRET, "the secret `KEY`"),
        ({"steps": [{"if": "false", "run": "echo ${{\n Secrets.key }}"}]}, {}, "the secret `key`"),
        ({"steps": [{"run": "echo ${{ toJSON(secrets) }}"}]}, {}, "has secrets"),
        ({"env": {"A": "${{ secrets[matrix.key] }}"}}, {}, "has secrets"),
        ({"env": {"A": "${{ secrets.GITHUB_TOKEN || secrets.GITHUB_TOKEN_2 }}"}}, {}, "GITHUB_TOKEN_2"),
        ({"env": {"A": "${{ secrets.GITHUB_TOKEN }}"}}, {}, ""),
        ({"steps": [{"run": "scan secrets.txt ${{ steps.secrets.outputs.a }} secrets"}]}, {}, ""),
        ({}, {"permissions": "write-all"}, "`write-all`"),
        ({}, {"permissions": {"contents": "write"}}, "`contents: write`"),
        ({"permissions": {"id-token": "write"}}, {"permissions": "read-all"}, "`id-token: write`"),
        ({"permissions": {}}, {"permissions": "write-all"}, ""),
        ({"permissions": {"contents": "read", "security-events": "write"}}, {}, ""),
        ({"runs-on": ["self-hosted", "ubuntu-latest"]}, {}, "self-hosted"),
        ({"runs-on": "ubuntu-22.04-gpu"}, {}, "self-hosted"),
        ({"runs-on": {"group": "ours"}}, {}, "self-hosted"),
        ({"runs-on": "${{ vars.RUNNER || 'ubuntu-latest' }}"}, {}, "self-hosted"),
        (on_matrix({"os": ["ubuntu-24.04-arm", "macOS-15", "windows-latest"]}), {}, ""),
        (on_matrix({"os": ["ubuntu", "macos"]}, "${{ matrix.os }}-latest"), {}, ""),
        (on_matrix({"os": ["ubuntu-latest"], "include": [{"os": "gpu"}]}), {}, "self-hosted"),
        (on_matrix({"os": ["ubuntu-latest"], "include": "${{ fromJSON(vars.A) }}"}), {}, "self-hosted"),
        ({"uses": "acme/ci/.github/workflows/test.yml@v1"}, {}, "another repository"),
    ],
)
def test_job_is_exposed_by_a_secret_a_write_permission_or_its_runner(job, top, risk):
    found = why(workflow(job, **top))
    assert risk in found
    assert bool(found) == bool(risk)


@pytest.mark.parametrize(
    ("on", "starts"),
    [
        (["schedule", "create"], True),
        ({"create": {"tags": ["v*"]}}, True),
        ({"pull_request_review": {"branches": ["release"]}}, True),
        (["release", "workflow_dispatch", "workflow_call", "merge_group"], False),
        ({"push": None}, True),
        ({"push": {"paths": ["docs/**"]}}, True),
        ({"push": {"tags": ["**"]}}, False),
        ({"push": {"tags": ["v*"], "branches-ignore": ["main"]}}, True),
        ({"push": {"branches": "main"}}, False),
        ({"push": {"branches": ["*", "*/*", "release/**", "v[0-9]+.x", "[0-9].[0-9]+"]}}, False),
        ({"push": {"branches": ["**"]}}, True),
        ({"push": {"branches": ["**/*"]}}, True),
        ({"push": {"branches": ["*/fix/*"]}}, True),
        ({"push": {"branches": ["errors?-aggregator/**"]}}, True),
        ({"push": {"branches": ["[a-z]+-**"]}}, True),
        ({"push": {"branches": ["**", "!error-aggregator/**"]}}, False),
        ({"push": {"branches": ["**", "!error-aggregator/**", "**/fix/**"]}}, True),
        ({"push": {"branches-ignore": ["error-aggregator/fix/*"]}}, False),
        ({"push": {"branches-ignore": ["error-aggregator/*", "*", "**fix*"]}}, True),
        ({"push": {"branches-ignore": ["+", "**?**?**?**?**"]}}, True),
        ({"push": {"branches": ["+"]}}, True),
        ({"pull_request": {"branches": ["main"]}}, True),
        ({"pull_request": {"branches": ["release/*"]}}, False),
        ({"pull_request": {"branches-ignore": ["error-aggregator/**"]}}, True),
    ],
)
def test_only_events_that_the_fix_causes_count(on, starts):
    assert bool(why(workflow(SECRET, on))) == starts


def test_unknown_base_passes_every_filter():
    assert why(workflow(SECRET, {"pull_request": {"branches": ["trunk"]}}), PUSH._replace(base=""))


@pytest.mark.parametrize(
    ("condition", "starts"),
    [
        (ON_MAIN, False),
        (f"${{{{ always() && {ON_MAIN} }}}}", False),
        (f"${{{{ {ON_MAIN} }}}}\n", True),
        (f"{ON_MAIN} || vars.DEPLOY", True),
        ("startsWith(github.ref, 'refs/tags/')", False),
        ("github.ref_name == github.event.repository.default_branch", False),
        ("github.event_name == 'pull_request'", True),
        ("github.event_name == 'pull_request' && github.event.pull_request.merged", False),
        ("github.event.pull_request.draft == false", True),
        ("github.actor == 'dependabot[bot]'", False),
        ("github.actor != 'dependabot[bot]'", True),
        ("github.event.repository.fork == false\n&& github.event.action == 'published'\n", False),
        ("failure()", True),
        ("!success()", True),
    ],
)
def test_job_counts_unless_its_condition_is_certainly_false(condition, starts):
    assert bool(why(workflow(SECRET | {"if": condition}, ["push", "pull_request"]))) == starts


@pytest.mark.parametrize(("condition", "starts"), [("true", False), ("!cancelled()", True)])
def test_job_is_skipped_with_the_jobs_that_it_needs(condition, starts):
    others = {"build": HARMLESS | {"needs": ["tag"]}, "tag": HARMLESS | {"if": ON_MAIN}}
    assert bool(why(workflow(SECRET | {"needs": "build", "if": condition}, others=others))) == starts


def using(action, **inputs):
    return {"uses": action, "with": inputs}


@pytest.mark.parametrize(
    ("on", "step", "fetches"),
    [
        ("pull_request_target", using("actions/labeler@v5"), False),
        ("pull_request_target", {"if": "github.head_ref != 'a'", "run": "true"}, False),
        ("pull_request_target", using("actions/checkout@v6", ref="${{ github.head_ref }}"), True),
        ("pull_request_target", {"run": "git fetch origin pull/$NUMBER/head"}, True),
        ("pull_request_target", {"run": "gh pr checkout $NUMBER"}, True),
        ("workflow_run", using("actions/download-artifact@v7"), False),
        ("workflow_run", using("actions/download-artifact@v7", **{"run-id": "1"}), True),
        ("workflow_run", {"run": "git checkout ${{ github.event.workflow_run.head_sha }}"}, True),
        ({"workflow_run": {"branches": ["main"]}}, {"run": "gh run download"}, False),
    ],
)
def test_workflow_from_a_trusted_branch_counts_only_if_it_fetches_the_change(on, step, fetches):
    text = workflow(SECRET | {"steps": [step], "concurrency": "${{ github.head_ref }}"}, on)
    assert bool(why(text)) == bool(why(text, PUSH._replace(only_trusted_events=True))) == fetches


@pytest.mark.parametrize(
    ("job", "is_exposed"), [({}, False), (SECRET, True), ({"uses": f"./{CI}"}, False)]
)
def test_called_workflow_is_judged_by_its_own_jobs(job, is_exposed):
    caller = workflow({"uses": f"./{CALLED}", "secrets": "inherit"})
    found = why_exposed({CI: caller, CALLED: workflow(job, "workflow_call")}, PUSH)
    assert bool(found) == (CALLED in found) == is_exposed


@pytest.mark.parametrize("fix", [False, True])
def test_generated_workflow_counts_only_after_a_user_has_exposed_it(fix):
    text = make_template(["Tests"], fix=fix)
    assert not why(text)
    added = text.replace("\njobs:\n", f"\njobs:\n  mine: {json.dumps(HARMLESS | SECRET)}\n")
    assert not why(added)
    assert "`mine`" in why(added.replace("\non:\n", "\non:\n  push:\n"))


@pytest.mark.parametrize(
    ("path", "text", "counts"),
    [
        (CI, "on: [push", True),
        (CI, NOT_TEXT, True),
        (CI, "# switched off\n", False),
        (".circleci/config.yml", "", True),
        ("ci/Jenkinsfile", "", True),
        (".github/dependabot.yml", "on: [push", False),
    ],
)
def test_ci_that_the_node_cannot_read_counts(path, text, counts):
    assert (path in why_exposed({path: text}, PUSH)) == counts


def test_workflow_in_another_repository_may_fetch_the_change():
    assert why(workflow({"uses": "acme/docs/.github/workflows/upload.yml@main"}, "workflow_run"))


def test_changed_workflows_are_judged():
    exposed = workflow(SECRET)
    assert why_exposed(apply_changes({}, [Change(CI, exposed.encode())]), PUSH)
    assert not why_exposed(apply_changes({CI: exposed}, [Change(CI, b"", removed=True)]), PUSH)
