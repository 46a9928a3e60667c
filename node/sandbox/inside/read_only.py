"""Lets a check use the caches and environments in `pulls.read_only`."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from node.sandbox.inside.programs import Refused

# A name as common as `config.json` counts only in the directory of its tool.
_CREDENTIAL_FILES = (
    "token", "stored_tokens", "credentials", "credentials.json", "credentials.toml", ".credentials.json", "auth.json",
    "kaggle.json", "application_default_credentials.json", "credentials.db", "rclone.conf", "id_rsa", "id_ecdsa",
    "id_ed25519", ".env", ".netrc", ".npmrc", ".pypirc", ".pgpass", ".git-credentials", ".vault-token",
    ".docker/config.json", ".kube/config", "gh/hosts.yml",
)  # fmt: skip


def refuse_credentials(directories: list[str]) -> None:
    """Raises `Refused`. The runner looks for these files, because the service cannot see home directories."""
    for directory in directories:
        for pattern in _CREDENTIAL_FILES:
            file = Path(directory, os.path.basename(pattern))
            if file.match(pattern) and os.path.isfile(file):
                raise Refused(
                    f"pulls.read_only cannot list {directory}, because its file '{file.name}' may hold credentials: "
                    "list only the subdirectories that checks need, or move that file"
                )


def link_caches(directories: list[str], cache: str) -> None:
    """Libraries then find a directory such as `~/.cache/huggingface/hub` in their usual place."""
    for directory in sorted(directories):
        if name := directory.partition("/.cache/")[2]:
            with contextlib.suppress(OSError):  # An earlier copy has made the link.
                Path(cache, name).parent.mkdir(parents=True, exist_ok=True)
                Path(cache, name).symlink_to(directory)


def list_import_roots(code: Path, directories: list[str]) -> list[str]:
    """The directories of the copy that must come first in `PYTHONPATH`.

    After `pip install -e`, an environment imports the operator's own clone, which lacks the change.
    """
    # If `src` is itself a package, `src/datasets` is `src.datasets`, and must not hide the library `datasets`.
    roots = [code] if (code / "src/__init__.py").exists() else [code, code / "src"]
    for installed in _find_editable_paths(directories):
        # The clone's /home/ann/shop/python corresponds to the copy's `python`.
        endings = (code.joinpath(*installed.parts[start:]) for start in range(1, len(installed.parts)))
        root = next(filter(Path.is_dir, endings), None)
        # A clone named `shop` may contain a package `shop`, which is no root.
        if root and (root.name == "src" or not (root / "__init__.py").exists()):
            roots.append(root)
    return list(dict.fromkeys(map(str, roots)))


def _find_editable_paths(directories: list[str]) -> Iterator[Path]:
    for directory in directories:
        for file in sorted(Path(directory).glob("lib/python*/site-packages/*.pth")):
            with contextlib.suppress(OSError, ValueError):
                paths = (
                    Path(line.strip()) for line in file.read_text().splitlines() if line.startswith("/")
                )
                yield from (each for each in paths if not each.is_relative_to(directory))
