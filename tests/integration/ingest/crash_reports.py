"""The two reports of one crash. Their signatures differ, because the SDK has a fingerprint."""

from uuid import uuid4

TRACE = """Traceback (most recent call last):
  File "/srv/server.py", line 9, in <module>
  File "/srv/server.py", line 4, in total
KeyError: 'net'
"""


def crash_event(at, lines=(9, 4), type="KeyError", has_ended=True, **fields):
    frames = [
        {"abs_path": "/srv/server.py", "module": "shop", "function": "total", "lineno": each}
        for each in lines
    ]
    mechanism = {"type": "excepthook", "handled": not has_ended}
    exception = {
        "type": type,
        "value": "'net'",
        "stacktrace": {"frames": frames},
        "mechanism": mechanism,
    }
    event = {
        "timestamp": at,
        "platform": "python",
        "fingerprint": ["mine"],
        "exception": {"values": [exception]},
    }
    return event | fields


def crash_record(at, seconds=60.0, status=1, trace=TRACE, **fields):
    record = {
        "id": uuid4().hex,
        "type": "server.py failed",
        "message": "KeyError: 'net'",
        "time": at,
        "ended": True,
    }
    return (
        record | {"stack_trace": trace, "context": {"exit_status": status, "seconds": seconds}} | fields
    )
