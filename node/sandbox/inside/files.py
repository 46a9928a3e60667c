"""Unpack, change and compare the files of a copy."""

import base64
import contextlib
import fnmatch
import hashlib
import os
import re
import tarfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any

# Made by tools, and never part of a fix. Virtual environments are recognised by their pyvenv.cfg.
IGNORED = {
    ".git", "__pycache__", "node_modules", ".cache", ".eggs", ".hypothesis", ".mypy_cache", ".nox", ".npm",
    ".pytest_cache", ".ruff_cache", ".tox",
}  # fmt: skip

Hashes = dict[str, tuple[bytes, bool]]


def unpack(archive: str, code: str, only: Collection[str] | None = None) -> dict[str, str]:
    """Returns the global headers of the archive."""
    with tarfile.open(archive) as tar:
        # Links may lead anywhere, because nothing in the sandbox is worth protecting.
        tar.extraction_filter = lambda member, path: member
        members = (each for each in below_top(tar) if only is None or each.name in only)
        tar.extractall(code, members)  # noqa: S202
        return dict(tar.pax_headers or {})


def read_change(code: str, path: str, now: Hashes) -> dict[str, Any]:
    if path not in now:
        return {"path": path, "content": "", "removed": True}
    content = base64.b64encode(Path(code, path).read_bytes()).decode()
    return {"path": path, "content": content, "executable": now[path][1]}


def write_changes(code: str, changes: list[dict[str, Any]]) -> None:
    for change in sorted(changes, key=lambda each: not each["removed"]):
        path = Path(code, change["path"])
        if change["removed"]:
            path.unlink(missing_ok=True)
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(base64.b64decode(change["content"]))
        path.chmod(0o755 if change["executable"] else 0o644)


def hash_files(code: str) -> Hashes:
    """The hash of each file, and whether it is executable."""
    found: Hashes = {}
    for folder, folders, names in os.walk(code):
        if "pyvenv.cfg" in names:
            folders.clear()
            continue
        folders[:] = [each for each in folders if each not in IGNORED and not each.endswith(".egg-info")]
        for name in names:
            path = os.path.join(folder, name)
            if os.path.isfile(path) and not os.path.islink(path):
                digest = hashlib.blake2b(Path(path).read_bytes()).digest()
                found[os.path.relpath(path, code)] = digest, os.access(path, os.X_OK)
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
    """The entries as a usual clone has them: without GitHub's top folder, and without write access for the group."""
    for member in tar:
        member.mode = 0o755 if member.isdir() or member.mode & 0o100 else 0o644
        member.name = member.name.partition("/")[2]
        if member.name and not member.isdev() and ".." not in member.name.split("/"):
            yield member
