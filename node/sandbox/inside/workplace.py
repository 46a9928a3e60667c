"""One copy of the repository, and what the node can ask the runner to do there."""

import base64
import contextlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from node.sandbox.inside.files import (
    IGNORED,
    Hashes,
    hash_files,
    is_ignored,
    read_change,
    unpack,
    write_changes,
)
from node.sandbox.inside.programs import LOAD_SECONDS, OUTPUT_BYTES, Refused, Shell
from node.sandbox.inside.read_only import link_caches, list_import_roots
from node.sandbox.inside.tools import (
    activate,
    collect_tests,
    commit_files,
    find_reusable_packages,
    provide_python,
    select_assigned,
    watch_tests,
)

# The authorities that this machine trusts, on Debian and on Fedora. Pip, npm and requests have lists of their own.
TRUSTED = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
TRUST_VARIABLES = ("SSL_CERT_FILE", "PIP_CERT", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS")
# Tests that commit in a repository of their own need an identity. They can still set another one.
GIT_CONFIG = "[user]\nname = sandbox\nemail = sandbox@localhost\n"
CHANGED_FILES = 1000
CHANGED_BYTES = 8 * 1024**2


def search_path(job: dict[str, Any]) -> str:
    """The programs in the operator's directories come last, so that they replace nothing."""
    listed = (each if each.endswith("/bin") else f"{each}/bin" for each in job.get("read_only", ()))
    usual = f"{sys.base_prefix}/bin:/usr/local/bin:/usr/bin:/bin"
    return ":".join([usual, *job["pythons"], *filter(os.path.isdir, listed)])


class Copy:
    """It has a home and a folder for temporary files of its own. Its one commit includes `changes`."""

    def __init__(self, job: dict[str, Any], room: str, name: str, changes: list[dict[str, Any]]) -> None:
        self.memory: int = job["memory"]
        self.python: str = job["python"]
        self.keywords = tuple(job["keywords"])
        self.root, self.archive = Path(room, name), os.path.join(room, "archive")
        self.code, home, temporary = (str(self.root / each) for each in ("repository", "home", "tmp"))
        for folder in (self.code, home, temporary):
            os.makedirs(folder)
        Path(home, ".gitconfig").write_text(GIT_CONFIG)
        self.environment: dict[str, str] = {
            "PATH": search_path(job),
            "LANG": "C.UTF-8",
            "USER": "sandbox",
            "LOGNAME": "sandbox",
            "HOME": home,
            "TMPDIR": temporary,
            # All copies use what the first one has downloaded.
            "XDG_CACHE_HOME": os.path.join(room, "cache"),
            "npm_config_cache": os.path.join(room, "cache", "npm"),
            "PIP_COMPILE": "0",  # a check imports few of the installed modules
            "PIP_DISABLE_PIP_VERSION_CHECK": "1",
            "SANDBOX_PYTHON": sys.executable,
            **{name: path for path in filter(os.path.exists, TRUSTED) for name in TRUST_VARIABLES},
            **job["environment"],
        }
        if libraries := os.environ.get("LD_LIBRARY_PATH"):  # The sandbox's Python needs it to start.
            self.environment.setdefault("LD_LIBRARY_PATH", libraries)
        self.read_only: list[str] = job.get("read_only", [])
        link_caches(self.read_only, os.path.join(room, "cache"))
        headers = unpack(self.archive, self.code)
        write_changes(self.code, changes)
        commit_files(self.code, headers.get(job["tag_header"], ""), self.environment)
        self.original = hash_files(self.code) if name == "edit" else {}
        self.path_of_tests: list[str] | None = None  # None: they have not run here
        self.variables_of_tests = dict[str, str]()

    def remove(self) -> None:
        """Large packages do not fit twice."""
        shutil.rmtree(self.root, ignore_errors=True)
        if self.root.exists():  # a check has left read-only folders, and the next copy may need the name
            self.root.rename(tempfile.mkdtemp(dir=self.root.parent))

    def renew(self, job: dict[str, Any], changes: list[dict[str, Any]]) -> Copy:
        """Replace this copy with one that has other changes, and only the Python packages of this one.

        It has the same path, because a virtual environment cannot move.
        """
        room, kept = self.root.parent, find_reusable_packages(self.root)
        with tempfile.TemporaryDirectory(dir=room) as aside:
            moved = {path: path.rename(Path(aside, path.name)) for path in kept}
            self.remove()
            copy = Copy(job, str(room), self.root.name, changes)
            for path, waiting in moved.items():
                waiting.rename(path)
        return copy

    def read_toolbox(self, offset: int) -> dict[str, Any]:
        with open(self.root / "tmp/toolbox", "rb") as file:
            file.seek(offset)
            return {"content": base64.b64encode(file.read(1024**2)).decode()}

    def write_toolbox(self, offset: int, content: str) -> dict[str, Any]:
        with open(self.root / "tmp/toolbox", "ab" if offset else "wb") as file:
            file.write(base64.b64decode(content))
        return {}

    def variables(self, as_project: bool) -> dict[str, str]:
        if not as_project:
            return self.environment
        # Without `CI`, some runners wait for changed files for ever.
        variables = {"CI": "true"} | provide_python(self.root, self.python, self.environment)
        if self.read_only:
            paths = (*list_import_roots(Path(self.code), self.read_only), variables.get("PYTHONPATH"))
            variables["PYTHONPATH"] = ":".join(filter(None, paths))
        return variables

    def run(self, commands: list[list[str]], as_project: bool) -> dict[str, Any]:
        return {"run": Shell(self.code, self.variables(as_project), self.memory).run(commands)}

    def run_tests(self, commands: list[list[str]], seconds: float | None) -> dict[str, Any]:
        environment = watch_tests(self.root, self.python, self.variables(as_project=True))
        run = Shell(self.code, environment, self.memory, seconds, keywords=self.keywords).run(commands)
        run["tests"], self.path_of_tests, variables = collect_tests(self.root)
        self.variables_of_tests = select_assigned(variables, commands)
        return {"run": run}

    def load(self, command: list[str]) -> dict[str, Any]:
        """Load the file that crashed, without the operator's variables."""
        names = ("PATH", "LANG", "USER", "HOME", "TMPDIR", "LD_LIBRARY_PATH")
        environment = {name: self.environment[name] for name in names if name in self.environment}
        return {
            "run": Shell(self.code, environment, self.memory, LOAD_SECONDS, offline=True).run([command])
        }

    def edit(
        self, fix: dict[str, Any], secrets: dict[str, str], as_project: bool, seconds: float | None
    ) -> dict[str, Any]:
        environment, tested = self.variables(as_project) | secrets, self.original
        if self.path_of_tests is not None:
            environment, tested = (
                activate(self.root, self.path_of_tests, self.variables_of_tests | environment),
                hash_files(self.code),
            )
        rewritten = self.tidy(tested)
        write_changes(self.code, fix["changes"])
        (self.root / "tmp/error.md").write_bytes(fix["task"].encode())
        run = Shell(self.code, environment, self.memory, seconds).run(fix["edit"])
        changes, too_large = self.find_changes(fix, tested)
        cents = self.read_note("cents").strip()
        checked = {
            "failed_before": True,
            "passed_after": run["succeeded"],
            "changes": changes,
            "output": run["output"],
            "explanation": self.read_note("explanation"),
            "cents": int(cents) if re.fullmatch(r"[0-9]{1,9}", cents) else None,
            "usage": self.read_note("usage"),
            "left_out": too_large,
            "is_model_away": (self.root / "tmp/away").exists(),
            "is_truncated": (self.root / "tmp/truncated").exists(),
        }
        return {"checked": checked, "rewritten": sorted(rewritten)}

    def tidy(self, tested: Hashes) -> set[str]:
        """Hide from git what the tests have added. Restore the files that they have changed, and return these."""
        if rewritten := {path for path, old in self.original.items() if tested.get(path) != old}:
            unpack(self.archive, self.code, rewritten)
        added = [f"/{path}" for path in tested.keys() - self.original.keys()]
        added += [f"/{each.parent.name}" for each in Path(self.code).glob("*/pyvenv.cfg")]
        with contextlib.suppress(OSError):
            rules = "\n".join([*IGNORED, "*.egg-info", *added, ""])
            Path(self.code, ".git/info/exclude").write_bytes(os.fsencode(rules))
        return rewritten

    def read_note(self, name: str) -> str:
        path = self.root / "tmp" / name
        if not path.is_file():
            return ""
        with path.open("rb") as file:
            return file.read(OUTPUT_BYTES).decode(errors="replace")

    def find_changes(
        self, fix: dict[str, Any], tested: Hashes
    ) -> tuple[list[dict[str, Any]], list[str]]:
        """The files that the fix has changed, and the paths of an engine's new ones that are too large."""
        now, given = hash_files(self.code), {each["path"] for each in fix["changes"]}

        def is_changed(path: str) -> bool:
            if now.get(path) == self.original.get(path):
                return False
            if path in given:
                return True
            if path in self.original:
                return now.get(path) != tested.get(path)
            return path not in tested and not is_ignored(self.code, path)

        changed = sorted(filter(is_changed, fix["only"] or {*now, *self.original}))
        sizes = {path: os.path.getsize(Path(self.code, path)) if path in now else 0 for path in changed}
        new = [
            path for path in changed if fix["tests"] and path not in self.original and path not in given
        ]
        too_large = [path for path in new if sizes[path] > CHANGED_BYTES // 4]
        changed = [path for path in changed if path not in too_large]
        size = sum(sizes[path] for path in changed)
        if len(changed) > CHANGED_FILES or size > CHANGED_BYTES:
            raise Refused(f"the fix is too large: it changes {len(changed):,} files with {size:,} bytes")
        return [read_change(self.code, path, now) for path in changed], too_large
