"""One bare git repository, reached by running git.

Objects are immutable, so what was read once is remembered; refs are read from the repository every time, because a
test may push to it behind our back. Nothing of the user's or the machine's git configuration is looked at.

A process costs more than all the rest of a request. So loose objects and loose refs are read and written as
files. Git does the rest, and decides every unusual case."""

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
SHORT_HISTORY = 100  # commits
ZERO = "0" * 40
SHA = re.compile(r"[0-9a-f]{40}")
CONFIG = "[core]\nrepositoryformatversion = 0\nbare = true\n[gc]\nauto = 0\n"
# Git accepts each name of this form. It also accepts many other names.
PLAIN_REF = re.compile(r"refs(?:/[A-Za-z0-9_-]+)+")
# A command that names objects only by their shas always gives the same answer.
UNCHANGING = re.compile(
    r"check-ref-format .*|(?:ls-tree|merge-base|merge-tree|diff-tree|rev-list|rev-parse)"
    r"(?: (?:-[a-zA-Z]|--(?:verify|quiet|count|raw|reverse|numstat|no-renames|write-tree|is-ancestor)))*"
    r"(?:(?: |\.\.)[0-9a-f]{40}(?:\^\{\w+\})?)+(?: -- .*)?"
)

# The answers about trees are valid in every repository, and many tests create the same trees.
_tree_answers: dict[tuple[str, ...], bytes] = {}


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

    async def examine_trees(self, command: str, *names: str, path: str = "") -> bytes:
        """Runs `ls-tree` or `diff-tree` with its options on these commits or trees. Raises GitError."""
        trees = [await self._find_tree(name) for name in names]
        paths = ("--", path) if path else ()
        if None in trees:
            return await self.run(*command.split(), *names, *paths)
        arguments = (*command.split(), *map(str, trees), *paths)
        if (output := _tree_answers.get(arguments)) is None:
            output = await self.run(*arguments)
            if len(_tree_answers) < CACHED_OBJECTS and len(output) <= CACHED_SIZE:
                _tree_answers[arguments] = output
        return output

    async def _find_tree(self, name: str) -> str | None:
        match await self.read(name) if SHA.fullmatch(name) else None:
            case "tree", _:
                return name
            case "commit", text:
                return text.split(maxsplit=2)[1].decode()
        return None

    def list_ancestors(self, sha: str) -> set[str] | None:
        """The commit and all its ancestors. None means that the history is long, or is not in the cache."""
        found, waiting = set[str](), {sha}
        while waiting:
            found.add(commit := waiting.pop())
            kind, text = self.cache.get(commit, ("", b""))
            if kind != "commit" or len(found) > SHORT_HISTORY:
                return None
            waiting |= set(text.partition(b"\nauthor ")[0].decode().split()[3::2]) - found
        return found

    async def line(self, *arguments: str, data: bytes = b"", index: str = "") -> str:
        return (await self.run(*arguments, data=data, index=index)).decode(errors="replace").strip()

    async def create(self) -> None:
        """An existing repository keeps its contents. The repository is complete after `set_head`."""
        for folder in ("objects", "refs/heads", "refs/tags"):
            (self.path / folder).mkdir(parents=True, exist_ok=True)
        if not (self.path / "config").exists():
            (self.path / "config").write_text(CONFIG)

    async def write(self, kind: str, data: bytes) -> str:
        """Store an object, and return its sha."""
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
            if loose := self._read_loose_object(sha):
                self._remember(sha, *loose)
                return loose
            output = await self.run("cat-file", "--batch", data=f"{sha}\n".encode())
            header, _, rest = output.partition(b"\n")
            words = header.decode().split()
            if len(words) != 3:
                return None
            self._remember(sha, words[1], rest[: int(words[2])])
            return words[1], rest[: int(words[2])]
        return self.cache[sha]

    def _read_loose_object(self, sha: str) -> tuple[str, bytes] | None:
        if SHA.fullmatch(sha):
            with suppress(FileNotFoundError):
                content = zlib.decompress((self.path / "objects" / sha[:2] / sha[2:]).read_bytes())
                header, _, data = content.partition(b"\0")
                return header.split()[0].decode(), data
        return None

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
        if self._has_only_loose_refs():
            loose = sorted(self._read_loose_refs(pattern))
            return [Ref(name, sha, await self.kind(sha) or "") for name, sha in loose]
        folder = pattern.rpartition("/")[0] or "refs"
        output = await self.run(
            "for-each-ref", "--format=%(objectname) %(objecttype) %(refname)", folder
        )
        found = (line.split(" ", 2) for line in output.decode(errors="replace").splitlines())
        return [Ref(name, sha, kind) for sha, kind, name in found if name.startswith(pattern)]

    def _has_only_loose_refs(self) -> bool:
        return not any((self.path / each).exists() for each in ("packed-refs", "reftable"))

    def swap_loose_ref(self, name: str, old: str | None, new: str) -> bool:
        """Creates or moves a ref under git's lock. False means that the ref is unchanged, and git must decide."""
        if not (PLAIN_REF.fullmatch(name) and self._has_only_loose_refs()):
            return False
        path, lock = self.path / name, self.path / f"{name}.lock"
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            lock.touch(exist_ok=False)
        except OSError:
            return False
        if path.is_dir() or (path.read_text().strip() if path.exists() else None) != old:
            lock.unlink()
            return False
        lock.write_text(f"{new}\n")
        lock.rename(path)
        return True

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
        name = f"refs/heads/{branch}"
        if PLAIN_REF.fullmatch(name):
            (self.path / "HEAD.new").write_text(f"ref: {name}\n")
            (self.path / "HEAD.new").rename(self.path / "HEAD")
        else:
            await self.run("symbolic-ref", "HEAD", name)

    async def valid_name(self, name: str) -> bool:
        if PLAIN_REF.fullmatch(name):
            return True
        if any(ord(character) < 32 for character in name):
            return False
        code, _, _ = await self.attempt("check-ref-format", name)
        return code == 0

    async def is_ancestor(self, old: str, new: str) -> bool:
        if old == new or old in (self.list_ancestors(new) or ()):
            return True
        code, _, _ = await self.attempt("merge-base", "--is-ancestor", old, new)
        return code == 0
