"""The log of rounds, with a line of JSON for each. It can contain several runs and commits, and is the source of the
table.

An interrupted run continues after the last round in the log. An incomplete line is ignored, so its round runs again.
"""

import json
from collections import Counter
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from tests.faults.round import Outcome


@dataclass(frozen=True)
class Record:
    fault: str
    group: str
    kept: bool  # whether all promises were kept
    at: str  # when the round ended, ISO 8601
    commit: str  # of the tested program; ends in "+" if files differ from it
    outcome: Outcome
    told: str = ""  # notes of the fault about the round


def line(record: Record) -> str:
    return json.dumps(asdict(record))


def of(fields: dict[str, Any]) -> Record:
    """Parse a line that `line` wrote. Raises KeyError or TypeError if it has another format."""
    rest = {**fields}
    outcome = Outcome(**rest.pop("outcome"))
    return Record(outcome=outcome, **rest)


def read(path: Path | None) -> list[Record]:
    """Read all rounds of a log. Returns an empty list if there is no log yet."""
    if path is None or not path.exists():
        return []
    found: list[Record] = []
    for each in path.read_text().splitlines():
        try:
            found.append(of(json.loads(each)))
        except ValueError, KeyError, TypeError:
            continue
    return found


def append(path: Path | None, record: Record) -> None:
    if path is not None:
        with path.open("a") as log:
            log.write(line(record) + "\n")


def rounds_of(records: list[Record]) -> Counter[str]:
    """The number of rounds per fault."""
    return Counter(each.fault for each in records)
