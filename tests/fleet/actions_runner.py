"""Runs the commands of `ci template --fix` against the stand-in.

Each job has its own folders, only the variables of the template, and a token with its `permissions`.
`sudo` does nothing, `python -m venv` makes an environment whose `pip` does nothing, and artifacts are copied.
"""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from ruamel.yaml import YAML

from aggregator.ci.template import make_template
from tests import forked
from tests.fleet.workflows import Workflows
from tests.integration.programs import ROOT

PROGRAMS = {
    "sudo": "",
    "python": 'mkdir -p "$3/bin" && ln -s /bin/true "$3/bin/pip"',
}


class ActionsRunner(Workflows):
    def __init__(self, shop, folder):
        super().__init__(shop)
        self.workflow = YAML(typ="safe", pure=True).load(
            make_template(["CI"], "file:///package", fix=True)
        )
        self.workflow["env"]["AGGREGATOR_GITHUB_WRITE_INTERVAL"] = "1ms"
        self.context = {"github.api_url": shop.hub.url, "github.repository": shop.name}
        self.folder, self.files, self.artifacts = folder, {}, {}
        self.event = self.output = ""
        aggregator = f'PYTHONPATH="{ROOT}" exec {forked.shell_command("aggregator")} "$@"'
        for name, script in (PROGRAMS | {"aggregator": aggregator}).items():
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)

    def push(self, files=None):
        self.files |= files or {}
        return super().push(files)

    def start(self, run, event="workflow_run", jobs=("report", "fix", "propose")):
        """The results of the jobs."""
        self.event, self.artifacts = event, {}
        self.context["github.event.workflow_run.id || inputs.run_id"] = str(run["id"])
        self.context = {
            key: value for key, value in self.context.items() if not key.startswith(("steps.", "needs."))
        }
        return [self.run_job(name) for name in jobs]

    def run_job(self, name, attempt=1):
        job = self.workflow["jobs"][name]
        if "needs" in job and not self._holds(job):  # the first command must refuse by itself, too
            return "skipped"
        home = Path(tempfile.mkdtemp(dir=self.folder))
        permissions = {key.replace("-", "_"): value for key, value in job["permissions"].items()}
        self.context["github.token"] = self.token("installation", "github-actions[bot]", **permissions)
        self.context["runner.temp"] = str(home)
        passed = all(self._run_step(step, home, attempt) for step in job["steps"] if self._holds(step))
        for key, value in job.get("outputs", {}).items():
            self.context[f"needs.{name}.outputs.{key}"] = self._fill(value)
        result = self.context[f"needs.{name}.result"] = "success" if passed else "failure"
        return result

    def _fill(self, text):
        return re.sub(r"\$\{\{ (.*?) \}\}", lambda found: self.context.get(found[1], ""), text)

    def _holds(self, part):
        comparisons = re.findall(r"(\S+) ([!=])= '(\w*)'", part.get("if", ""))
        return all(
            (self.context.get(name, "") == value) == (sign == "=") for name, sign, value in comparisons
        )

    def _run_step(self, step, home, attempt):
        if "uses" in step:
            self._use(step["uses"], step["with"], home)
            return True
        outputs = home / "outputs"
        outputs.write_text("")
        variables = {
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "HOME": home,
            "RUNNER_TEMP": home,
            "RUNNER_TOOL_CACHE": home,
            "GITHUB_OUTPUT": outputs,
            "GITHUB_PATH": home / "path",
            "GITHUB_REPOSITORY": self.shop.name,
            "GITHUB_EVENT_NAME": self.event,
            "GITHUB_RUN_ATTEMPT": str(attempt),
        }
        variables |= {
            name: self._fill(value)
            for name, value in (self.workflow["env"] | step.get("env", {})).items()
        }
        done = subprocess.run(
            ["bash", "-ec", step["run"]],
            cwd=home,
            env=variables,
            stdin=subprocess.DEVNULL,
            text=True,
            capture_output=True,
        )
        self.output = done.stdout + done.stderr
        print(self.output, end="")
        assert "Traceback" not in self.output
        for line in outputs.read_text().splitlines():
            key, _, value = line.partition("=")
            self.context[f"steps.{step['id']}.outputs.{key}"] = value
        return done.returncode == 0

    def _use(self, action, options, home):
        path, files = Path(self._fill(options.get("path", str(home)))), {}
        if "upload-artifact" in action:
            self.artifacts[options["name"]] = {path.name: path.read_text()}
        elif "download-artifact" in action:
            files = self.artifacts[options["name"]]
        elif "checkout" in action:
            files = {name: text for name, text in self.files.items() if name.startswith(".github/")}
        for name, text in files.items():
            (path / name).parent.mkdir(parents=True, exist_ok=True)
            (path / name).write_text(text)
