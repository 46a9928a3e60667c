"""Runs inside of the sandbox: applies a fix to a copy of the repository, and checks it there.

Standard input and output are the connection to the node. The node sends one line of JSON and then the archive. The
answer is one line of JSON. When the node hangs up, this program ends, and everything in the sandbox with it.

It uses only the standard library, because it runs with the Python of the system. `sys.argv[1]` is an empty folder.
"""

import base64
import contextlib
import ctypes
import errno
import fnmatch
import hashlib
import json
import os
import re
import resource
import shutil
import signal
import struct
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# Made by tools, and never part of a fix. Virtual environments are recognised by their pyvenv.cfg.
IGNORED = {
    ".git", "__pycache__", "node_modules", ".cache", ".eggs", ".hypothesis", ".mypy_cache", ".nox", ".npm",
    ".pytest_cache", ".ruff_cache", ".tox",
}  # fmt: skip
# The authorities that this machine trusts, on Debian and on Fedora. Pip, npm and requests have lists of their own.
TRUSTED = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
TRUST_VARIABLES = ("SSL_CERT_FILE", "PIP_CERT", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS")
UNIT_HAS_NETWORK = (
    "pulls.network is false, but the sandbox has network access: "
    "run `systemctl edit error-aggregator-sandbox@.service` and add the lines [Service] and PrivateNetwork=yes"
)
CHANGED_FILES = 1000
CHANGED_BYTES = 8 * 1024**2
OUTPUT_BYTES = 16 * 1024
LOAD_SECONDS = 60  # a program without a `main` function may run for ever when it is loaded
# By processor: its number for seccomp, and the number of the system call `socket`.
SOCKET_CALLS = {"x86_64": (0xC000003E, 41), "aarch64": (0xC00000B7, 198)}
LOOK = 0.5  # seconds between two looks at the memory


class Refused(Exception):
    """The result cannot be used. The text says why."""


def main() -> None:
    job = json.loads(sys.stdin.buffer.readline())
    room = sys.argv[1]
    archive = os.path.join(room, "archive")
    try:
        with open(archive, "wb") as file:
            receive(job["size"], file)
        threading.Thread(target=end_with_node).start()
        if os.readlink("/proc/self/ns/net") == job["forbidden_network"]:
            raise Refused(UNIT_HAS_NETWORK)
        limit(job["memory"], job["processes"])
        python = find_python(job)
        if job["fix"]["pythons"] and python:
            job["environment"] |= {"PYTHON": python, "UV_PYTHON": python}
        answer: dict[str, Any] = {"checked": {**check(job, room, archive), "lacks_python": not python}}
    except Refused as error:
        answer = {"error": str(error)}
    except Exception as error:
        answer = {"error": f"the sandbox failed: {error!r}"}
    sys.stdout.buffer.write(json.dumps(answer).encode() + b"\n")
    sys.stdout.buffer.flush()


def receive(size: int, file: Any) -> None:
    while size:
        part = sys.stdin.buffer.read(min(size, 1024**2))
        if not part:
            sys.exit("the node disconnected")
        file.write(part)
        size -= len(part)


def end_with_node() -> None:
    """Wait until the node hangs up, also after the answer."""
    with contextlib.suppress(OSError):
        os.read(0, 1)
    os._exit(0)


def limit(memory: int, processes: int) -> None:
    os.nice(10)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_DATA, (memory, memory))
    resource.setrlimit(resource.RLIMIT_NPROC, (processes, processes))
    # If the machine runs out of memory, the kernel ends these programs first.
    Path("/proc/self/oom_score_adj").write_text("1000")


def search_path(job: dict[str, Any]) -> str:
    return ":".join([f"{sys.base_prefix}/bin:/usr/local/bin:/usr/bin:/bin", *job["pythons"]])


def find_python(job: dict[str, Any]) -> str | None:
    """A Python that suits the project: this one if it does."""
    own = f"{sys.version_info.major}.{sys.version_info.minor}"
    wanted = sorted(job["fix"]["pythons"] or [own], key=lambda version: version != own)
    found = (shutil.which(f"python{version}", path=search_path(job)) for version in wanted)
    return next(filter(None, found), None)


def forbid_sockets() -> None:
    """Take the network from this process and its children. The systemd unit allows seccomp, but no new namespace."""
    processor, socket = SOCKET_CALLS[os.uname().machine]
    load, if_equal, if_at_least, answer = 0x20, 0x15, 0x35, 0x06
    rules = [  # operation, rules to skip if true, and if false, value
        (load, 0, 0, 4),
        (if_equal, 0, 5, processor),
        (load, 0, 0, 0),
        (if_at_least, 3, 0, 0x40000000),  # the calls of x32
        (if_equal, 2, 0, 425),  # io_uring_setup
        (if_equal, 1, 0, socket),
        (answer, 0, 0, 0x7FFF0000),  # allow
        (answer, 0, 0, 0x00050000 | errno.ENETUNREACH),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    prctl, no_new_privileges, set_seccomp = ctypes.CDLL(None).prctl, 38, 22
    zero, one, as_filter = map(ctypes.c_ulong, range(3))
    if prctl(no_new_privileges, one, zero, zero, zero) or prctl(
        set_seccomp, as_filter, program, zero, zero
    ):
        raise OSError("seccomp is not available")


def check(job: dict[str, Any], room: str, archive: str) -> dict[str, Any]:
    """Do what the docstring of `Fix` says. Without a check, the answer has the output of `edit`."""
    fix = job["fix"]
    with Copy(job, room, "edit", archive) as copy:
        original = copy.files()
        copy.write(fix["changes"])
        Path(copy.environment["TMPDIR"], "error.md").write_bytes(fix["task"].encode())
        edited, output = copy.run(fix["edit"])
        changes = copy.changes(original, fix["only"])
        explained, explanation = copy.run([["sh", "-c", 'cat "$TMPDIR/explanation"']])
    if not edited or not fix["check"]:
        return {"failed_before": True, "passed_after": False, "changes": changes, "output": output}
    with Copy(job, room, "before", archive) as copy:
        if tests := fix["tests"]:
            copy.write([each for each in changes if re.search(tests, each["path"])])
        passed, before = copy.run(fix["check"])
    if passed:
        return {"failed_before": False, "passed_after": False, "changes": [], "output": before}
    with Copy(job, room, "after", archive) as copy:
        copy.write(changes)
        extra = [each for each in job["extra"] if each not in fix["check"]]
        passed, output = copy.run(fix["check"] + extra)
        load_failure = copy.load(fix["load"]) if passed and fix["load"] else ""
    return {
        "load_failure": load_failure,
        "failed_before": True,
        "passed_after": passed,
        "changes": changes,
        "output": output,
        "output_before": before,
        "explanation": explanation if explained else "",
    }


class Copy:
    """One copy of the repository, with a home and a folder for temporary files of its own."""

    def __init__(self, job: dict[str, Any], room: str, name: str, archive: str) -> None:
        self.memory: int = job["memory"]
        self.code, home, temporary = (
            os.path.join(room, name, each) for each in ("repository", "home", "tmp")
        )
        for folder in (self.code, home, temporary):
            os.makedirs(folder)
        with tarfile.open(archive) as tar:
            # Links may lead anywhere, because nothing in the sandbox is worth protecting.
            tar.extraction_filter = lambda member, path: member
            tar.extractall(self.code, below_top(tar))  # noqa: S202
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
            # The archive has no tags, from which many projects compute their version.
            "SETUPTOOLS_SCM_PRETEND_VERSION": "0",
            **{name: path for path in filter(os.path.exists, TRUSTED) for name in TRUST_VARIABLES},
            **job["environment"],
        }

    def __enter__(self) -> "Copy":
        return self

    def __exit__(self, *_: object) -> None:
        # Large packages do not fit twice.
        shutil.rmtree(os.path.dirname(self.code), ignore_errors=True)

    def load(self, load: dict[str, Any]) -> str:
        """Load the file that crashed, without the operator's variables. Returns the output if that fails."""
        passed, output = self.run(load["setup"])
        if passed:
            self.environment = {
                name: self.environment[name] for name in ("PATH", "LANG", "USER", "HOME", "TMPDIR")
            }
            passed, output = self.run([load["command"]], offline=True)
        return "" if passed else output.strip() or "it failed without a message"

    def run(self, commands: list[list[str]], offline: bool = False) -> tuple[bool, str]:
        """Run `commands` until one fails. Returns whether all passed, and the end of their output."""
        # Not in the room, which may be full.
        with tempfile.TemporaryFile(buffering=0, dir="/dev/shm") as output:
            passed = all(self.run_one(command, output, offline) for command in commands)
            size = output.seek(0, os.SEEK_END)
            output.seek(max(0, size - OUTPUT_BYTES))
            return passed, output.read().decode(errors="replace")

    def run_one(self, command: list[str], output: Any, offline: bool) -> bool:
        started = time.monotonic()
        try:
            process = subprocess.Popen(  # noqa: S603
                command,
                cwd=self.code,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                preexec_fn=forbid_sockets if offline else None,
            )
        except subprocess.SubprocessError:
            output.write(b"this machine cannot run it without network\n")
            return False
        except OSError as error:
            output.write(f"cannot run {command[0]}: {error.strerror}\n".encode())
            return False
        while True:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(LOOK)
                break
            if offline and time.monotonic() - started > LOAD_SECONDS:
                output.write(f"\nTimeoutError: it still ran after {LOAD_SECONDS} s\n".encode())
                break
            if used_memory() > self.memory:
                raise Refused(
                    f"the programs in the sandbox need more than {self.memory // 1024**2:,} MiB of memory"
                )
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        return process.returncode == 0

    def write(self, changes: list[dict[str, Any]]) -> None:
        for change in changes:
            path = Path(self.code, change["path"])
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(base64.b64decode(change["content"]))
            path.chmod(0o755 if change["executable"] else 0o644)

    def files(self) -> dict[str, tuple[bytes, bool]]:
        """The hash of each file, and whether it is executable."""
        found: dict[str, tuple[bytes, bool]] = {}
        for folder, folders, names in os.walk(self.code):
            if "pyvenv.cfg" in names:
                folders.clear()
                continue
            folders[:] = [
                each for each in folders if each not in IGNORED and not each.endswith(".egg-info")
            ]
            for name in names:
                path = os.path.join(folder, name)
                if os.path.isfile(path) and not os.path.islink(path):
                    digest = hashlib.blake2b(Path(path).read_bytes()).digest()
                    found[os.path.relpath(path, self.code)] = digest, os.access(path, os.X_OK)
        return found

    def changes(self, original: dict[str, tuple[bytes, bool]], only: list[str]) -> list[dict[str, Any]]:
        """The files that differ from `original`. If `only` names some, it leaves out all others."""
        now = self.files()
        removed = sorted(original.keys() - now.keys())
        if removed:
            raise Refused(
                f"the fix removes {removed[0]}, but the node proposes only new and changed files"
            )
        changed = sorted(path for path in only or now if now.get(path) != original.get(path))
        changed = [path for path in changed if path in original or not is_ignored(self.code, path)]
        size = sum(os.path.getsize(os.path.join(self.code, path)) for path in changed)
        if len(changed) > CHANGED_FILES or size > CHANGED_BYTES:
            raise Refused(f"the fix is too large: it changes {len(changed):,} files with {size:,} bytes")
        found: list[dict[str, Any]] = []
        for path in changed:
            content = base64.b64encode(Path(self.code, path).read_bytes()).decode()
            found.append({"path": path, "content": content, "executable": now[path][1]})
        return found


def is_ignored(root: str, path: str) -> bool:
    """Whether a .gitignore names the file or a folder above it. The machine may have no git to ask."""
    parts, rules = path.split("/"), list[tuple[int, str]]()
    for depth in range(len(parts)):
        with contextlib.suppress(OSError):
            text = Path(root, *parts[:depth], ".gitignore").read_text("utf-8-sig", "replace")
            rules += [(depth, line.rstrip()) for line in text.splitlines() if not line.startswith("#")]
        for start, rule in reversed(rules):
            pattern = re.sub(r"\\([^*?\[])", r"\1", rule.removeprefix("!").rstrip("/")).replace(
                "[^", "[!"
            )
            steps = pattern.lstrip("/").split("/") if "/" in pattern else ["**", pattern]
            is_right_kind = depth < len(parts) - 1 or not rule.endswith("/")
            if is_right_kind and matches(steps, parts[start : depth + 1]):
                if rule.startswith("!"):
                    break
                return True
    return False


def matches(steps: list[str], parts: list[str]) -> bool:
    if not steps or not parts:
        return not steps and not parts
    if steps[0] == "**":
        return len(steps) == 1 or any(matches(steps[1:], parts[skip:]) for skip in range(len(parts)))
    return fnmatch.fnmatchcase(parts[0], steps[0]) and matches(steps[1:], parts[1:])


def below_top(tar: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
    """The entries without the top folder that GitHub adds."""
    for member in tar:
        member.name = member.name.partition("/")[2]
        if member.name and not member.isdev() and ".." not in member.name.split("/"):
            yield member


def used_memory() -> int:
    """The memory that all programs here use together, without files that they share."""
    pages = 0
    for number in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{number}/statm") as file:
            _, resident, shared, *_ = map(int, file.read().split())
            pages += resident - shared
    return pages * resource.getpagesize()


if __name__ == "__main__":
    main()
