"""The directories in `pulls.read_only`: the sandbox may read them.

Error text can steer the coding agent to publish whatever it can read. So the usual places of secrets are refused.
"""

import os
import pwd
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from node.config.load import NAME, SYSTEM_STATE, Loaded, SetupError, places, standard_files

_SYSTEM = ("/etc", "/run", "/proc", "/dev")
_TEMPORARY = ("/tmp", "/var/tmp")  # noqa: S108
_HOME_VARIABLES = ("XDG_CONFIG_HOME", "XDG_CACHE_HOME")
_FIRST_PERSON, _NOBODY = 1000, 65534  # user ids
# These characters would break the PATH of a check, or a line of the unit.
_UNUSABLE = re.compile(r"""[:"'\\\x00-\x1f]""")


def list_private_paths(loaded: Loaded, environment: Mapping[str, str]) -> tuple[Path, ...]:
    """The node's own directories and files."""
    own = places(loaded.config, environment)
    cache = Path(environment.get("XDG_CACHE_HOME") or Path(environment.get("HOME", "/"), ".cache"))
    paths = (
        *(own.directory, SYSTEM_STATE, *own.spools, own.control, cache / NAME),
        *(file.parent for file in standard_files(environment)),
        *(loaded.path, loaded.config.github.app_key_file, environment.get("CREDENTIALS_DIRECTORY")),
    )
    return tuple(Path(each) for each in paths if each)


def resolve_directories(
    listed: Iterable[str], environment: Mapping[str, str], private: Sequence[Path]
) -> dict[str, str]:
    """Map each path in the sandbox to the real directory behind it. Raises `SetupError`.

    A link appears under both names, because a virtual environment may refer to itself by either one.
    """
    found = dict[str, str]()
    for text in listed:
        is_in_home = text.partition("/")[0] == "~" and "HOME" in environment
        path = os.path.normpath(environment["HOME"] + text[1:] if is_in_home else text)
        if not os.path.isabs(path) or path.startswith("//"):
            raise SetupError(f"pulls.read_only cannot list {text!r}: write its absolute path")
        real = os.path.realpath(path)
        for each in dict.fromkeys((path, real)):
            if why := _why_refused(Path(each), environment, private):
                name = text if each == text else f"{text}, which is {each}"
                raise SetupError(f"pulls.read_only cannot list {name}: {why}")
        found |= {real: real, path: real}
    return found


def _why_refused(path: Path, environment: Mapping[str, str], private: Sequence[Path]) -> str:
    if _UNUSABLE.search(str(path)):
        return "rename it, so that its path has no colon, quotation mark, backslash or control character"
    if os.path.isfile(path):
        return "it is a file, so list its directory"
    homes = list(_find_homes(path, environment))
    shared = [home / name for home in homes for name in ("", ".config", ".cache", ".local")]
    shared += filter(Path.is_absolute, (Path(environment.get(name, "")) for name in _HOME_VARIABLES))
    for each in _with_targets([*map(Path, _TEMPORARY), *shared]):
        if each.is_relative_to(path):
            return f"list only the directory that the check needs, because many programs keep files in {each}"
    keys = [home / ".ssh" for home in homes]
    for each in _with_targets([*map(Path, _SYSTEM), *keys, *private]):
        if each.is_relative_to(path) or path.is_relative_to(each):
            return f"list no directory that contains {each} or is inside it, because it may hold secrets"
    return ""


def _find_homes(path: Path, environment: Mapping[str, str]) -> Iterator[Path]:
    """The homes of this account and of people. The accounts of a directory service are known only by their paths."""
    yield from (Path(each) for each in ("/root", environment.get("HOME", "/")))
    for account in pwd.getpwall():
        if account.pw_uid >= _FIRST_PERSON and account.pw_uid != _NOBODY:
            yield Path(account.pw_dir)
    for each in (path, *path.parents):
        if each == Path("/home") or each.parent == Path("/home") or os.path.lexists(each / ".ssh"):
            yield each
        if each.name == ".ssh":
            yield each.parent


def _with_targets(paths: Iterable[Path]) -> Iterator[Path]:
    for path in paths:
        yield from (path, Path(os.path.realpath(path)))
