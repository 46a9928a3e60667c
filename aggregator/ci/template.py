"""The workflow that runs `aggregator ci report`. GitHub has no trigger for all workflows, so it lists their names."""

import json
import re
from collections.abc import Iterable

from aggregator.ci.runs import IGNORED_EVENTS

COMMAND = "aggregator ci report"
PACKAGE_VARIABLE = "ERROR_AGGREGATOR_PACKAGE"

# Values reach the shell only as variables. It has no `concurrency`, because GitHub would drop reports that wait.
_TEMPLATE = """\
# Files, updates and closes issues about failed workflows. Made by `aggregator ci template`.
# After you add or rename a workflow, `aggregator ci template --check` says what to change here.
name: Report failed workflows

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

permissions:
  actions: read
  checks: read # tells a time-out from a cancelled job
  issues: write
  contents: write # for the git ref that prevents duplicate issues

jobs:
  report:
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
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - name: Install error-aggregator
        env:
          # An address that pip can install, such as git+https://HOST/OWNER/REPO@COMMIT
          PACKAGE: %(package)s
        run: |
          pip install "error-aggregator[ci] @ ${PACKAGE:?set the variable %(variable)s}"
      - name: Report the run
        env:
          RUN_ID: ${{ github.event.workflow_run.id || inputs.run_id }}
          GITHUB_TOKEN: ${{ github.token }}
          AGGREGATOR_GITHUB_API_URL: ${{ github.api_url }}
          # Consent: issues with excerpts of logs may be created even if this repository is public.
          AGGREGATOR_FILING_PUBLIC_REPOSITORIES: ${{ github.repository }}
        run: %(command)s --run="$RUN_ID"
"""


def make_template(names: Iterable[str], package: str = "") -> str:
    return _TEMPLATE % {
        "workflows": "\n".join(f"      - {quote(as_pattern(name))}" for name in sorted(set(names))),
        "package": quote(package) if package else f"${{{{ vars.{PACKAGE_VARIABLE} }}}}",
        "variable": PACKAGE_VARIABLE,
        "ignored": json.dumps(IGNORED_EVENTS),
        "command": COMMAND,
    }


def as_pattern(name: str) -> str:
    """GitHub reads each name as a pattern, so `C++` needs backslashes."""
    return re.sub(r"[*+?\[\]\\]|^!", r"\\\g<0>", name)


def quote(text: str) -> str:
    return json.dumps(text, ensure_ascii=not text.isprintable())
