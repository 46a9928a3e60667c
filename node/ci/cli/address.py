"""Reads a run as people name it: by its ID, or by the address of one of its pages."""

import re
from typing import NamedTuple

from node.api.words.answers import safe
from node.cli.command import Usage
from node.config.typed import clean_repository

_NAME = r"[\w.-]+/[\w.-]+"
_RUN = re.compile(
    rf"(?:(?:(?:\S*/)?(?P<repository>{_NAME}))?/actions/runs/)?0*(?P<id>[1-9]\d{{0,17}})"
    r"(?:/attempts/(?P<attempt>\d{1,9}))?(?:[/?#]\S*)?",
    re.ASCII,
)
_HOST = re.compile(r"(?:https?://)?(?:www\.|api\.)?([\w-]+\.[\w.:-]+)/")


class RunAddress(NamedTuple):
    id: int
    repository: str = ""  # empty: the configured one
    attempt: int = 0  # 0: the latest one
    host: str = ""


def read_address(run: int | str, repository: str = "") -> RunAddress:
    """The values of `--run` and `--repo`. Raises `Usage`."""
    text, repository = str(run).strip().strip("<>"), clean_repository(repository)
    found = _RUN.fullmatch(text)
    if found is None:
        raise Usage(
            "--run: expected the ID of a run, or an address such as "
            "https://github.com/OWNER/REPO/actions/runs/ID"
        )
    if repository and not re.fullmatch(_NAME, repository):
        raise Usage(f"--repo {safe(repository)}: expected OWNER/REPO")
    named = found["repository"] or repository
    if repository and named.lower() != repository.lower():
        raise Usage(f"this run belongs to {named}, not to {repository}: leave out --repo")
    return RunAddress(int(found["id"]), named, int(found["attempt"] or 0), host_of(text))


def host_of(address: str) -> str:
    found = _HOST.match(f"{address.lower()}/")
    return found[1] if found else ""
