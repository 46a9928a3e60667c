"""Records of errors that real code of the standard library raises."""

import traceback
from datetime import datetime

import msgspec

from aggregator.records.record import decode

DAYS = ["soon", "or later", "ask Ann", "n/a", "at noon", "maybe", "if dry", "unless it rains"]


def parse_day(rest):
    return datetime.strptime(f"2026-03-01 {rest}", "%Y-%m-%d")


def record_error(function, argument):
    try:
        function(argument)
    except Exception:
        return decode(msgspec.msgpack.encode({"message": "", "stack_trace": traceback.format_exc()}))
    raise AssertionError(f"{function.__name__} did not fail")
