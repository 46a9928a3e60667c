"""Faulty functions that raise a `KeyError` for each of their callers. `make faults` also reports these errors."""

from functools import cache
from typing import Any, NamedTuple

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign

DIRECT = ("checkout", "refund", "invoice", "quote", "export")
OUTER = ("serve", "consume", "replay")


class Call(NamedTuple):
    """One error: `OUTER[outer]` calls `DIRECT[direct]`, which calls the faulty function with this number."""

    function: int
    direct: int
    outer: int

    def __str__(self) -> str:
        return " ".join(map(str, self))

    @classmethod
    def parse(cls, text: str) -> Call:
        return cls(*map(int, text.split()))

    def make_record(self, **more: Any) -> dict[str, Any]:
        functions = (OUTER[self.outer], DIRECT[self.direct], f"price_{self.function}")
        frames = [
            {"function": each, "module": "shop.app", "file": "/srv/shop/app.py", "in_app": True}
            for each in functions
        ]
        exception = {"type": "KeyError", "message": "'currency'", "frames": frames}
        return {"message": "'currency'", "service": "shop", "exceptions": [exception], **more}


@cache
def sign_call(call: Call) -> str:
    return sign(msgspec.convert(call.make_record(), ErrorRecord)).name
