"""One bare git repository, reached by running git.

Objects are immutable, so what was read once is remembered; refs are read from the repository every time, because a
test may push to it behind our back. Nothing of the user's or the machine's git configuration is looked at.

A process costs more than all the rest of a request. So loose objects are written, and loose refs are read, as files."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
import zlib
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import trio

CACHED_OBJECTS = 2_000  # beyond that the oldest is forgotten and read again
CACHED_SIZE = 65_536  # bytes; larger objects are read every time
ZERO = "0" * 40
# A command that names objects only by their shas always gives the same answer.
UNCHANGING = re.compile(
    r"check-ref-format .*|(?:ls-tree|merge-base|merge-tree|diff-tree|rev-list|rev-parse)"
    r"(?: (?:-[a-zA-Z]|--(?:verify|quiet|count|raw|reverse|numstat|no-renames|write-tree|is-ancestor)))*"
    r"(?:(?: |\.\.)[0-9a-f]{40}(?:\^\{\w+\})?)+(?: -- .*)?"
)


class GitError(Exception):
    """git refused; the text is what it said on standard error."""


@dataclass(frozen=True)
class Ref:
    name: str
    sha: str
    kind: str  # of the object: commit, tag, ...


@dataclass
class Store:
    path: Path
    cache: dict[str, tuple[str, bytes]] = field(default_factory=dict[str, tuple[str, bytes]])
    answers: dict[tuple[str, ...], bytes] = field(default_factory=dict[tuple[str, ...], bytes])

    def environment(self, **extra: str) -> dict[str, str]:
        return {
            "PATH": os.environ.get("PATH", os.defpath),
            "HOME": str(self.path),
            "GIT_DIR": str(self.path),
            "GIT_CONFIG_GLOBAL": os.devnull,
            "GIT_CONFIG_NOSYSTEM": "1",
            "GIT_LITERAL_PATHSPECS": "1",
            "LC_ALL": "C",
            # `merge-tree` and `commit-tree` want to know who works here; the names end in no object.
            "GIT_AUTHOR_NAME": "stand-in",
            "GIT_AUTHOR_EMAIL": "stand-in@localhost",
            "GIT_COMMITTER_NAME": "stand-in",
            "GIT_COMMITTER_EMAIL": "stand-in@localhost",
            **extra,
        }

    async def attempt(
        self, *arguments: str, data: bytes = b"", index: str = ""
    ) -> tuple[int, bytes, str]:
        """Run git; return exit code, standard output, standard error."""
        if arguments in self.answers:
            return 0, self.answers[arguments], ""
        environment = self.environment(**({"GIT_INDEX_FILE": index} if index else {}))
        done = await trio.to_thread.run_sync(
            lambda: subprocess.run(["git", *arguments], input=data, capture_output=True, env=environment)
        )
        has_room = len(self.answers) < CACHED_OBJECTS and len(done.stdout) <= CACHED_SIZE
        if not done.returncode and has_room and UNCHANGING.fullmatch(" ".join(arguments)):
            self.answers[arguments] = done.stdout
        return done.returncode, done.stdout, done.stderr.decode(errors="replace").strip()

    async def run(self, *arguments: str, data: bytes = b"", index: str = "") -> bytes:
        """Run git and return its standard output. Raises GitError when it fails."""
        code, output, complaint = await self.attempt(*arguments, data=data, index=index)
        if code:
            raise GitError(complaint)
        return output

    async def line(self, *arguments: str, data: bytes = b"", index: str = "") -> str:
        return (await self.run(*arguments, data=data, index=index)).decode(errors="replace").strip()

    async def create(self) -> None:
        self.path.mkdir(parents=True, exist_ok=True)
        await self.run("init", "--quiet", "--bare", "--template=")
        await self.run("config", "gc.auto", "0")

    async def write(self, kind: str, data: bytes) -> str:
        """Store a blob, a commit or a tag, and return its sha."""
        content = f"{kind} {len(data)}\0".encode() + data
        sha = hashlib.sha1(content).hexdigest()
        if not (path := self.path / "objects" / sha[:2] / sha[2:]).exists():
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(zlib.compress(content, 1))
        self._remember(sha, kind, data)
        return sha

    async def read(self, sha: str) -> tuple[str, bytes] | None:
        """Kind and content of an object, or None when there is none of this sha."""
        if sha not in self.cache:
            output = await self.run("cat-file", "--batch", data=f"{sha}\n".encode())
            header, _, rest = output.partition(b"\n")
            words = header.decode().split()
            if len(words) != 3:
                return None
            self._remember(sha, words[1], rest[: int(words[2])])
            return words[1], rest[: int(words[2])]
        return self.cache[sha]

    def _remember(self, sha: str, kind: str, data: bytes) -> None:
        if len(data) > CACHED_SIZE:
            return
        if len(self.cache) >= CACHED_OBJECTS:
            self.cache.pop(next(iter(self.cache)))
        self.cache[sha] = (kind, data)

    async def kind(self, sha: str) -> str | None:
        found = await self.read(sha)
        return found[0] if found else None

    async def refs(self, pattern: str = "refs/") -> list[Ref]:
        """Refs whose full name starts with `pattern`, by name."""
        if "\0" in pattern:
            return []
        if not any((self.path / each).exists() for each in ("packed-refs", "reftable")):
            loose = sorted(self._read_loose_refs(pattern))
            return [Ref(name, sha, await self.kind(sha) or "") for name, sha in loose]
        folder = pattern.rpartition("/")[0] or "refs"
        output = await self.run(
            "for-each-ref", "--format=%(objectname) %(objecttype) %(refname)", folder
        )
        found = (line.split(" ", 2) for line in output.decode(errors="replace").splitlines())
        return [Ref(name, sha, kind) for sha, kind, name in found if name.startswith(pattern)]

    def _read_loose_refs(self, pattern: str) -> Iterator[tuple[str, str]]:
        for folder, _, files in os.walk(self.path / "refs"):
            for file in files:
                name = f"{folder}/{file}".removeprefix(f"{self.path}/")
                if name.startswith(pattern) and not name.endswith(".lock"):
                    with suppress(FileNotFoundError):  # git has just deleted it
                        yield name, Path(folder, file).read_text().strip()

    async def ref(self, name: str) -> Ref | None:
        """The ref of exactly this full name."""
        return next((ref for ref in await self.refs(name) if ref.name == name), None)

    async def set_head(self, branch: str) -> None:
        await self.run("symbolic-ref", "HEAD", f"refs/heads/{branch}")

    async def valid_name(self, name: str) -> bool:
        if any(ord(character) < 32 for character in name):
            return False
        code, _, _ = await self.attempt("check-ref-format", name)
        return code == 0

    async def is_ancestor(self, old: str, new: str) -> bool:
        if old == new:
            return True
        code, _, _ = await self.attempt("merge-base", "--is-ancestor", old, new)
        return code == 0
