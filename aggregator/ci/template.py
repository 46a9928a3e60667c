"""The workflows that report and fix failed runs. GitHub has no trigger for all workflows, so they list the names.

With fixes, the workflow has three jobs, so that the project's code never runs with a token that can write. `report`
creates the issues and chooses one error, `fix` makes and checks the change, and `propose` validates it and opens the
draft.
"""

import json
import re
from collections.abc import Iterable

from aggregator.ci.runs import IGNORED_EVENTS

COMMAND = "aggregator ci report"
CLAIM_COMMAND = "aggregator pulls actions claim"
PACKAGE_VARIABLE = "ERROR_AGGREGATOR_PACKAGE"
ALLOW_PULLS = '"Allow GitHub Actions to create and approve pull requests"'

_TRIGGERS = """\
on:
  workflow_run:
    types: [completed]
    workflows:
%(workflows)s
  workflow_dispatch:
    inputs:
      run_id:
        description: ID of a finished run
        required: true
"""
_CONDITION = """\
    # A run that an issue or a comment started gets no issue. If it is green, it may close one.
    # GitHub does not say whether a run is on a tag. Names with a dot or a leading v pass, and the command checks them.
    if: >-
      github.event_name == 'workflow_dispatch' ||
      (github.event.workflow_run.head_repository.full_name == github.repository &&
      (github.event.workflow_run.head_branch == github.event.repository.default_branch ||
      github.event.workflow_run.event == 'release' ||
      (!startsWith(github.event.workflow_run.event, 'pull_request') &&
      (startsWith(github.event.workflow_run.head_branch, 'v') ||
      contains(github.event.workflow_run.head_branch, '.')))) &&
      (github.event.workflow_run.conclusion == 'success' ||
      !contains(fromJSON('%(ignored)s'),
      github.event.workflow_run.event)))
"""
_INSTALL = """\
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - name: Install error-aggregator
        env:
          # An address that pip can install, such as git+https://HOST/OWNER/REPO@COMMIT
          PACKAGE: %(package)s
          # Only a private repository needs this secret: a token that may read its contents.
          PACKAGE_TOKEN: ${{ secrets.%(variable)s_TOKEN }}
        run: |
          if [ -n "$PACKAGE_TOKEN" ]; then
            # Git reads the token from this step's environment. The empty helper keeps it out of any store.
            export GIT_CONFIG_COUNT=2 GIT_CONFIG_KEY_0=credential.helper GIT_CONFIG_VALUE_0=
            export GIT_CONFIG_KEY_1=credential.helper
            export GIT_CONFIG_VALUE_1='!echo username=x-access-token; echo "password=$PACKAGE_TOKEN" #'
          fi
          # The virtual environment hides these packages from your project's checks.
          venv="$RUNNER_TEMP/error-aggregator"
          python -m venv "$venv"
          "$venv/bin/pip" install "error-aggregator[ci] @ ${PACKAGE:?set the variable %(variable)s}"
          echo "$venv/bin" >> "$GITHUB_PATH"
"""
_CHECKOUT = """\
      - uses: actions/checkout@v6 # only for your file of patterns
        with:
          persist-credentials: false
          sparse-checkout: /.github/
          sparse-checkout-cone-mode: false
"""

# Values reach the shell only as variables. It has no `concurrency`, because GitHub would drop reports that wait.
_TEMPLATE = """\
# Files, updates and closes issues about failed workflows. Made by `aggregator ci template`.
# After you add or rename a workflow, `aggregator ci template --check` says what to change here.
name: Report failed workflows

%(triggers)s

permissions:
  actions: read
  checks: read # tells a time-out from a cancelled job
  issues: write
  contents: write # for the git ref that prevents duplicate issues

jobs:
  report:
%(condition)s
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
%(install)s
      - name: Report the run
        env:
          RUN_ID: ${{ github.event.workflow_run.id || inputs.run_id }}
          GITHUB_TOKEN: ${{ github.token }}
          AGGREGATOR_GITHUB_API_URL: ${{ github.api_url }}
          # Consent: issues with excerpts of logs may be created even if this repository is public.
          AGGREGATOR_FILING_PUBLIC_REPOSITORIES: ${{ github.repository }}
        run: %(command)s --run="$RUN_ID"
"""

# The plan is an output of the first job, because the second job could replace an artifact.
_FIX_TEMPLATE = """\
# Files issues about failed workflows, and proposes fixes. Made by `aggregator ci template --fix`.
# It needs %(allow)s in Settings > Actions > General.
# After you add or rename a workflow, `aggregator ci template --check` says what to change here.
name: Report and fix failed workflows

%(triggers)s

permissions: {}

env:
  AGGREGATOR_GITHUB_API_URL: ${{ github.api_url }}
  # Consent: issues and drafts with excerpts of logs may be created even if this repository is public.
  AGGREGATOR_FILING_PUBLIC_REPOSITORIES: ${{ github.repository }}
  # Further settings go here, but no secrets:
  # AGGREGATOR_PULLS_CHECK: make,test
  # AGGREGATOR_PULLS_PROTECTED: deploy/*
  # AGGREGATOR_CI_PATTERNS: .github/patterns.toml

jobs:
  report:
%(condition)s
    runs-on: ubuntu-latest
    timeout-minutes: 40
    permissions:
      actions: read
      checks: read # tells a time-out from a cancelled job
      issues: write
      contents: write # for the git refs that prevent duplicate issues and attempts
      pull-requests: read
    outputs:
      plan: ${{ steps.claim.outputs.plan }}
    steps:
%(install)s
%(checkout)s
      - name: Report the run, and choose an error
        id: claim
        env:
          RUN_ID: ${{ github.event.workflow_run.id || inputs.run_id }}
          GITHUB_TOKEN: ${{ github.token }}
        run: %(claim)s --run="$RUN_ID" --error="$RUNNER_TEMP/error.json"
      - uses: actions/upload-artifact@v6
        if: steps.claim.outputs.plan != ''
        with:
          name: error
          path: ${{ runner.temp }}/error.json
          overwrite: true
          retention-days: 1

  # Only this job runs the project's code, in a sandbox. Give it no cache and no permission to write.
  fix:
    needs: report
    if: needs.report.outputs.plan != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    permissions:
      contents: read
    steps:
%(install)s
%(checkout)s
      - name: Install the sandbox
        run: |
          sudo apt-get update
          sudo apt-get install --yes bubblewrap python3-venv
          echo 'abi <abi/4.0>, profile bwrap /usr/bin/bwrap flags=(unconfined) { userns, }' |
            sudo tee /etc/apparmor.d/bwrap
          sudo systemctl reload apparmor
      - name: Offer the runner's other Pythons to the sandbox
        run: |
          mkdir -p ~/.pyenv/versions
          for version in "$RUNNER_TOOL_CACHE"/Python/3.*; do
            ln -sfn "$version/x64" ~/.pyenv/versions/"runner-${version##*/}"
          done
      - uses: actions/download-artifact@v7
        with:
          name: error
          path: ${{ runner.temp }}/received
      - name: Make and check the change
        env:
          PLAN: ${{ needs.report.outputs.plan }}
          GITHUB_TOKEN: ${{ github.token }}
          # Without this variable, only the fixers run, and no model is paid.
          AGGREGATOR_PULLS_MODEL: ${{ vars.ERROR_AGGREGATOR_MODEL }}
          ANTHROPIC_API_KEY: ${{ secrets.ANTHROPIC_API_KEY }}
          OPENAI_API_KEY: ${{ secrets.OPENAI_API_KEY }}
        run: >-
          aggregator pulls actions make --plan="$PLAN"
          --error="$RUNNER_TEMP/received/error.json" --result="$RUNNER_TEMP/result.json"
      - uses: actions/upload-artifact@v6
        with:
          name: result
          path: ${{ runner.temp }}/result.json
          overwrite: true
          retention-days: 7

  # If the job before has failed, this one says so in the issue.
  propose:
    needs: [report, fix]
    if: ${{ !cancelled() && needs.report.outputs.plan != '' }}
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
      issues: write
      pull-requests: write
    steps:
%(install)s
      - uses: actions/download-artifact@v7
        if: needs.fix.result == 'success'
        with:
          name: result
          path: ${{ runner.temp }}/received
      - name: Open the draft
        env:
          PLAN: ${{ needs.report.outputs.plan }}
          GITHUB_TOKEN: ${{ github.token }}
        run: aggregator pulls actions propose --plan="$PLAN" --result="$RUNNER_TEMP/received/result.json"
"""


def make_template(names: Iterable[str], package: str = "", fix: bool = False) -> str:
    values = {
        "workflows": "\n".join(f"      - {quote(as_pattern(name))}" for name in sorted(set(names))),
        "package": quote(package) if package else f"${{{{ vars.{PACKAGE_VARIABLE} }}}}",
        "variable": PACKAGE_VARIABLE,
        "ignored": json.dumps(IGNORED_EVENTS),
        "command": COMMAND,
        "claim": CLAIM_COMMAND,
        "allow": ALLOW_PULLS,
    }
    parts = {"triggers": _TRIGGERS, "condition": _CONDITION, "install": _INSTALL, "checkout": _CHECKOUT}
    values |= {name: part.rstrip() % values for name, part in parts.items()}
    return (_FIX_TEMPLATE if fix else _TEMPLATE) % values


def as_pattern(name: str) -> str:
    """GitHub reads each name as a pattern, so `C++` needs backslashes."""
    return re.sub(r"[*+?\[\]\\]|^!", r"\\\g<0>", name)


def quote(text: str) -> str:
    return json.dumps(text, ensure_ascii=not text.isprintable())
