"""The data of the benchmarks: repeated records of about 1 KB and 4.5 KB, and records that are all different."""

import time
from typing import Any

from tests.sender import frame

Map = dict[str, Any]
DIFFERENT = 20  # errors per stream


def record(number: int, frames: int, logs: int) -> Map:
    """Error `number`, as the client reports an error of that depth."""
    stack = [
        {
            "function": f"handle_{number}_{depth}",
            "module": f"shop.orders.part{depth}",
            "file": f"/srv/shop/orders/part{depth}.py",
            "line": 40 + depth,
            "in_app": True,
            "source": "total = sum(each.price for each in order.lines)",
        }
        for depth in range(frames)
    ]
    return {
        "message": f"order could not be priced by rule {chr(65 + number % 26)}{number}",
        "type": "PricingError",
        "service": f"shop-{number % 8}",  # a service may use at most half of the space
        "release": "2.4.1",
        "exceptions": [{"type": "PricingError", "module": "shop.errors", "frames": stack}],
        "logs": [f"12:00:{n:02} INFO shop.orders priced an order of three lines" for n in range(logs)],
        "context": {
            "command": "shop-worker --queue orders",
            "cwd": "/srv/shop",
            "python": "3.11.7",
            "platform": "Linux",
        },
    }


SMALL = record(1, frames=4, logs=2)
WIDE = record(1, frames=23, logs=13)


def as_sent(error: Map, seq: int) -> bytes:
    """The frame with the fields that the library adds to each record."""
    return frame({"id": f"{seq:032x}", "time": time.time(), "count": 1, **error, "seq": seq})


def stream(like: Map, records: int) -> bytes:
    """Frames numbered from 1: `DIFFERENT` errors as large as `like`, again and again."""
    frames, logs = len(like["exceptions"][0]["frames"]), len(like["logs"])
    errors = [record(number, frames, logs) for number in range(DIFFERENT)]
    return b"".join(as_sent(errors[seq % DIFFERENT], seq) for seq in range(1, records + 1))


def distinct(signatures: int) -> bytes:
    """Frames numbered from 1, each with another error."""
    return b"".join(as_sent(record(seq, 4, 2), seq) for seq in range(1, signatures + 1))
