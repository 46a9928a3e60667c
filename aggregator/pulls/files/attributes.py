"""What `.gitattributes` does to line ends on Linux: between the stored form of a file and its form in a clone."""

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase

from aggregator.pulls.fix import folders_above

ATTRIBUTES = ".gitattributes"
_RULES = 2000  # of one file
_RULE = re.compile(r'^[ \t]*(?:"([^"\n]+)"|([^#!\s]\S*))[ \t]+(.+)', re.MULTILINE)
_BINARY = re.compile(rb"\0|\r(?!\n)")


def is_attributes(path: str) -> bool:
    return path.rpartition("/")[2] == ATTRIBUTES


class Attributes:
    def __init__(self, files: Mapping[str, str]) -> None:
        """`files`: texts by path. Only the files of attributes matter."""
        self._rules: dict[str, list[tuple[str, list[str]]]] = {
            path.removesuffix(ATTRIBUTES): [
                (quoted or pattern, words.split())
                for quoted, pattern, words in _RULE.findall(text.lstrip("\ufeff"))[:_RULES]
            ]
            for path, text in files.items()
            if is_attributes(path)
        }
        self._macros = {"[attr]binary": ["-text"], **dict(self._rules.get("", ()))}

    def read(self, path: str) -> dict[str, str | bool | None]:
        found = dict[str, str | bool | None]()
        for folder in reversed(folders_above(path)):
            for pattern, words in self._rules.get(folder, ()):
                if _matches(pattern, path.removeprefix(folder)):
                    for word in (
                        part for each in words for part in self._macros.get(f"[attr]{each}", [each])
                    ):
                        name, _, value = word.lstrip("-!").partition("=")
                        found[name] = {"-": False, "!": None}.get(word[0], value or True)
        return found

    def check_out(self, path: str, stored: bytes) -> bytes:
        """The file as a clone has it."""
        found = self.read(path)
        if found.get("eol") != "crlf" or not _is_converted(found, stored, stored):
            return stored
        return stored.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n")

    def check_in(self, path: str, content: bytes, stored: bytes = b"") -> bytes:
        """The file as `git add` would store it. `stored`: its last version."""
        return (
            content.replace(b"\r\n", b"\n")
            if _is_converted(self.read(path), content, stored)
            else content
        )


def _is_converted(found: Mapping[str, str | bool | None], content: bytes, stored: bytes) -> bool:
    text = found.get("text", found.get("crlf"))
    if text == "auto":
        return not _BINARY.search(content) and b"\r\n" not in stored
    return found.get("eol") in ("lf", "crlf") if text is None else bool(text)


def _matches(pattern: str, path: str) -> bool:
    pattern, parts = pattern.replace("[^", "[!").replace("[[:space:]]", " "), path.split("/")
    if "/" not in pattern:
        return fnmatchcase(parts[-1], pattern)
    matched = {0}  # numbers of parts
    for step in re.sub(r"/\*\*$", "/**/*", pattern).removeprefix("/").split("/"):
        if step == "**" and matched:
            matched = set(range(min(matched), len(parts)))
        else:
            matched = {at + 1 for at in matched if at < len(parts) and fnmatchcase(parts[at], step)}
    return len(parts) in matched
