"""The time zone in which this machine reads a cron schedule. The fleet needs its name, because offsets change.

If the zone has no name and only its offset is sent, the expected time of one run may be wrong when the clocks change.
"""

import os
import re
import time
from collections.abc import Mapping

from aggregator.client.settings import read_variable

LOCAL_TIME, ZONE_NAME, ZONES = "/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo"
FILE_BYTES = 64 * 1024
_PLACE = re.compile(r"^[A-Za-z]{1,20}/[\w/+\-]{1,60}$")
_IN_DATABASE = re.compile(r"/zoneinfo[\w.\-]{0,20}/(?:posix/|right/)?(.{1,80})$")


def find_zone(environ: Mapping[str, str] = os.environ) -> str:
    """A name such as `Europe/Berlin`. If the zone has none, its current offset, such as `+05:30`."""
    chosen = read_variable("CRON_TZ", environ) or read_variable("TZ", environ)
    if not chosen and "TZ" in environ:
        return "UTC"
    chosen = chosen.removeprefix(":") or LOCAL_TIME
    if chosen.startswith("/"):
        return _name_file(chosen) or _format_offset()
    if chosen == "UTC" or _PLACE.match(chosen) or os.path.isfile(f"{ZONES}/{chosen}"):
        return chosen.removeprefix("posix/").removeprefix("right/")
    return _format_offset()  # a rule, such as `IST-5:30`


def _name_file(path: str) -> str:
    rules = _read(path)
    if not rules:
        return ""
    linked = _IN_DATABASE.search(os.path.realpath(path))
    # A container that mounts the file of its host over this link replaces the content of `Etc/UTC`.
    if linked and (not linked[1].endswith("UTC") or rules.endswith(b"\nUTC0\n")):
        return linked[1]
    stated = _read(ZONE_NAME).decode(errors="replace").strip()
    if (
        _PLACE.match(stated)
        and not stated.endswith("UTC")
        and _read(f"{ZONES}/{stated}") in (rules, b"")
    ):
        return stated
    rows = (row.split("\t") for row in _read(f"{ZONES}/zone.tab").decode(errors="replace").splitlines())
    return next((row[2] for row in rows if len(row) > 2 and _read(f"{ZONES}/{row[2]}") == rules), "")


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read(FILE_BYTES)
    except OSError:
        return b""


def _format_offset() -> str:
    offset = time.strftime("%z")
    return f"{offset[:3]}:{offset[3:5]}"
