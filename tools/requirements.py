"""Print the part of requirements.lock that some extras need, for `pip install --no-deps -r`.

Usage: requirements.py [EXTRA...]     without an extra: all of them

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


def select(extras: Sequence[str]) -> list[str]:
    """The entries of the lock file, with their markers and hashes."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    optional = project["optional-dependencies"]
    direct = project["dependencies"] + [each for extra in extras or optional for each in optional[extra]]
    entries = re.split(r"^(?=\w)", (ROOT / "requirements.lock").read_text(), flags=re.MULTILINE)[1:]
    users = [(name_of(entry), entry.partition("# via")[2].split()) for entry in entries]
    needed = list(map(name_of, direct))
    for user in needed:  # the list grows
        if user != "libp2p":  # pyproject.toml lists the dependencies of libp2p that a node needs
            needed += {name for name, via in users if user in via}.difference(needed, UNUSED)
    return [entry for entry in entries if name_of(entry) in needed]


if __name__ == "__main__":
    sys.stdout.writelines(select(sys.argv[1:]))
