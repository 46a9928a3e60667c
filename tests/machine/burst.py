"""Usage: burst.py KEY PID. Sends Sentry events, kills the node while its journal is full, and prints the answers."""

import contextlib
import http.client
import json
import os
import signal
import sys
import threading
import time

JOURNAL, WAITING = "/run/error-aggregator-journal", 200
FRAMES = [{"function": f"step_{number}", "module": "shop", "lineno": 7} for number in range(12)]
answers, is_killed = [], threading.Event()


def send():
    link = http.client.HTTPConnection("127.0.0.1", 9465, timeout=60)
    raised = {"type": "KeyError", "value": "'net'", "stacktrace": {"frames": FRAMES}}
    with contextlib.suppress(OSError, http.client.HTTPException):
        while not is_killed.is_set():
            event = {"event_id": os.urandom(16).hex(), "exception": {"values": [raised]}}
            link.request("POST", f"/burst/api/1/store/?sentry_key={sys.argv[1]}", json.dumps(event))
            with link.getresponse() as answer:
                answer.read()
                answers.append(answer.status)


threads = [threading.Thread(target=send, daemon=True) for _ in range(8)]
for each in threads:
    each.start()
deadline = time.monotonic() + 60
while len(os.listdir(JOURNAL)) < WAITING:
    assert time.monotonic() < deadline, f"the journal stays short after {len(answers)} answers"
    time.sleep(0.01)
is_killed.set()
os.kill(int(sys.argv[2]), signal.SIGKILL)
for each in threads:
    each.join()
print(answers.count(200))
