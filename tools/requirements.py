"""Print the part of requirements.lock that some extras or packages need, for `pip install --no-deps -r`.

Usage: requirements.py [NAME...]     without a name: all extras

A name is an extra, or else a locked package. `-PACKAGE` leaves out a package, unless another package needs it.

Pip cannot leave out a dependency of a dependency, so this follows the `via` comments of the lock file.
"""

import re
import sys
import tomllib
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).parents[1]
# A node never imports these packages: see node/cluster/slim_libp2p.py.
UNUSED = {"dnspython"}


def name_of(requirement: str) -> str:
    return re.sub(r"[_.]", "-", re.split(r"[^\w.-]", requirement)[0]).lower()


def select(names: Sequence[str]) -> list[str]:
    """The entries of the lock file, with their markers and hashes."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    optional = project["optional-dependencies"]
    wanted = [name for name in names or optional if not name.startswith("-")]
    direct = project["dependencies"] + [each for name in wanted for each in optional.get(name, [name])]
    entries = re.split(r"^(?=\w)", (ROOT / "requirements.lock").read_text(), flags=re.MULTILINE)[1:]
    users = [(name_of(entry), entry.partition("# via")[2].split()) for entry in entries]
    needed = [name for name in map(name_of, direct) if f"-{name}" not in names]
    if missing := set(needed).difference(map(name_of, entries)):
        sys.exit(f"requirements.lock lacks {', '.join(sorted(missing))}: run `make upgrade`")
    for user in needed:  # the list grows
        if user != "libp2p":  # pyproject.toml lists the dependencies of libp2p that a node needs
            needed += {name for name, via in users if user in via}.difference(needed, UNUSED)
    return [entry for entry in entries if name_of(entry) in needed]


if __name__ == "__main__":
    sys.stdout.writelines(select(sys.argv[1:]))
