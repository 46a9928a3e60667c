"""The commands in README and docs: each line of each block marked `sh`, in order."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
# The pages of the guide are in the order in which a user reads them, and in which the test plays them.
GUIDE = [
    ROOT / "docs" / name
    for name in re.findall(r"guide/[\w-]+\.md", (ROOT / "docs/README.md").read_text())
]
PAGES = [
    ROOT / "README.md",
    *GUIDE,
    ROOT / "docs/README.md",
    *sorted((ROOT / "docs/reference").glob("*.md")),
    *sorted((ROOT / "docs/internals").glob("*.md")),
]
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)

# Commands that cannot run within a test, by the beginning of the line, with the reason.
ELSEWHERE = {
    "aggregator ci template": "tests/integration/ci/test_ci_template.py",
    "aggregator ci report": "tests/fleet/ci/test_ci_report.py",
    "aggregator ci analyze": "needs a log; tests/integration/config/test_config_import.py",
    "aggregator config import": "needs another tool; tests/integration/config/test_config_import.py",
    "make ": "is what runs this test, or takes minutes; tests/demo/test_demo.py has the demo",
    "sudo ": "needs root and systemd; `make show-install` does it on a machine that boots for it",
    "systemctl ": "needs systemd; `make show-install`",
    "echo 1 | tee /sys/": "would disconnect all FUSE file systems of this machine",
    "getent ": "needs the service",
    "loginctl ": "needs systemd; `make show-install`",
    "~/aggregator/bin/aggregator units": "tests/fleet/ops/test_wheel.py",
    "aggregator ban": "needs another member; tests/integration/cluster/test_members.py bans one",
    "aggregator pulls try ERROR": "needs a repository on GitHub; tests/fleet/pulls/test_fix_reasons.py",
    "aggregator pulls try '#12'": "needs an issue on GitHub",
    "aggregator pulls try --run": "tests/fleet/pulls/test_actions.py",
    "aggregator pulls try --log": "tests/fleet/pulls/test_actions.py",
    "python3 shop.py": "needs a project that lacks a package; tests/integration/pulls/fixers/test_try_fix.py",
    "aggregator erase ERROR": "asks on a terminal; tests/fleet/issues/triage/test_erase.py",
    "aggregator erase --service": "asks on a terminal; tests/fleet/issues/triage/test_erase.py",
    "chmod 600 ~/app.pem": "needs the key of a GitHub App",
    "aggregator config set github.app_": "needs a GitHub App; tests/integration/github/test_github_app.py",
    "aggregator config set github.installation_id": "needs a GitHub App",
    "aggregator config set github.api_url": "needs a GitHub Enterprise server",
    "gh auth login --hostname": "needs a GitHub Enterprise server",
    "aggregator enable --github-repo acme/shop": "would let the test's node and `doctor` contact GitHub",
    "aggregator web": "runs for ever; tests/web starts it",
    "aggregator node": "runs for ever; the test starts it",
}


class Command(NamedTuple):
    page: str
    line: str  # without its comment


def blocks(kind: str, page: Path) -> list[str]:
    return [text for language, text in BLOCK.findall(page.read_text()) if language == kind]


def commands(page: Path) -> Iterator[Command]:
    for block in blocks("sh", page):
        for line in block.splitlines():
            if line.strip():
                yield Command(page.name, re.sub(r"\s+# .*", "", line))


def elsewhere(line: str) -> str:
    """The reason why a test does not run the command; empty: it runs."""
    return next((why for start, why in ELSEWHERE.items() if line.startswith(start)), "")
