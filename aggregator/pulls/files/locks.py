"""A renewed lock file must work for the project: without the node's package mirror, and with all its settings."""

import re
from collections import Counter
from collections.abc import Mapping

from aggregator.pulls.fix import NoFix

_MIRROR_VARIABLE = re.compile(r"INDEX|REGISTRY|MIRROR|FIND_LINKS", re.IGNORECASE)
_ADDRESS = re.compile(r"https?://(?:[^/\s\"'@]*@)?(?P<host>[^/\s\"',}]+)(?P<path>[^\s\"',}]*)")
# The end of a file's address that is the same on all mirrors, for Python and for npm.
_FILE = re.compile(r"/(?:[0-9a-f]{2}/[0-9a-f]{2}/[0-9a-f]{60}|(?:@[^/]+/)?[^/]+/-)/[^/]+$")
_REGISTRY = re.compile(r'registry = "([^"]+)"')
_TARBALL = re.compile(r", tarball: [^\s}]+")
_OPTIONAL = ('"resolved":', "--index-url", "--extra-index-url", "--find-links", "-i ")
_SETTING = re.compile(r"^(overrides|patchedDependencies|catalogs|\w+Checksum):", re.MULTILINE)


def clean_lock(path: str, old: str, new: str, environment: Mapping[str, str]) -> str:
    """`new` with the addresses that `old` uses in place of the mirrors in `environment`. Raises `NoFix`."""
    if path.endswith("pnpm-lock.yaml") and (lost := {*_SETTING.findall(old)} - {*_SETTING.findall(new)}):
        raise NoFix(
            f"pnpm drops `{min(lost)}` from `{path}`: name its version as `packageManager` in package.json"
        )
    values = " ".join(value for name, value in environment.items() if _MIRROR_VARIABLE.search(name))
    added = _find_hosts(new) - _find_hosts(old)
    mirrors = _find_hosts(values) & added
    if not mirrors:
        return new
    if path.endswith("uv.lock"):  # a mirror may keep its files on another host
        mirrors = added
    known = _Addresses(old)
    lines = new.splitlines(keepends=True)
    cleaned = "".join(known.restore(line) if _find_hosts(line) & mirrors else line for line in lines)
    if _find_hosts(cleaned) & mirrors:
        raise NoFix(f"the fix would write the address of this machine's package mirror into `{path}`")
    return cleaned


def _find_hosts(text: str) -> set[str]:
    return {each["host"].lower().removesuffix(":443") for each in _ADDRESS.finditer(text)}


class _Addresses:
    """Where the old lock file gets its packages."""

    def __init__(self, old: str) -> None:
        self._lines = dict[str, str]()  # by the end of the address
        self._starts = Counter[str]()
        self._registries = Counter[str](_REGISTRY.findall(old))
        for line in old.splitlines(keepends=True):
            if (address := _ADDRESS.search(line)) and (file := _FILE.search(address["path"])):
                self._lines[file[0]] = line
                self._starts[address[0].removesuffix(file[0])] += 1

    def restore(self, line: str) -> str:
        """The line without the mirror, if that is possible."""
        if _REGISTRY.search(line) and self._registries:
            return _REGISTRY.sub(lambda _: f'registry = "{self._registries.most_common(1)[0][0]}"', line)
        if _TARBALL.search(line):
            return _TARBALL.sub("", line)
        address = _ADDRESS.search(line)
        if address and (file := _FILE.search(address["path"])) and self._starts:
            moved = line.replace(address[0], self._starts.most_common(1)[0][0] + file[0])
            return self._lines.get(file[0], moved)
        is_last_field = line.rstrip().endswith('"')
        return "" if line.lstrip().startswith(_OPTIONAL) and not is_last_field else line
