"""A reference for ingest: rsyslog writes messages from a Unix socket to a file, without sync.

It runs with its own socket and files, in its own network namespace. The system's log and settings stay untouched.

A C program sends one datagram for each message to `imuxsock`, with `max_dgram_qlen` at 512.
With a direct queue, the thread that reads a message also writes it. Which queue is faster depends on the machine.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.benchmarks.ingest import wait

UNPACKED = Path(sys.prefix) / "rsyslog"  # by `make bench`
NAMESPACE = (
    *("unshare", "--map-root-user", "--net", "sh", "-c"),
    'echo 512 >/proc/sys/net/unix/max_dgram_qlen && exec "$@"',  # the value that systemd sets
    "sh",
)
CONFIG = """\
global(workDirectory="{directory}" processInternalMessages="on")
main_queue(queue.type="{queue}")
module(load="imuxsock" SysSock.Use="off")
input(type="imuxsock" Socket="{directory}/socket" RateLimit.Interval="0")
if $inputname == "imuxsock" then action(type="omfile" file="{directory}/log" sync="off")
"""
QUEUES = {"direct": "Direct", "default": "FixedArray"}
WARM_UP = 2_000  # messages


def find_command() -> list[str]:
    for modules in UNPACKED.glob("usr/lib/*/rsyslog"):
        return [
            "env",
            f"LD_LIBRARY_PATH={modules.parent}",
            f"{UNPACKED}/usr/sbin/rsyslogd",
            f"-M{modules}",
        ]
    installed = shutil.which("rsyslogd", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
    return [installed] if installed else []


def find_missing() -> str:
    """What this machine lacks for the comparison, or an empty text."""
    if not find_command():
        return "rsyslog"
    if not shutil.which("cc"):
        return "a C compiler"
    if (
        not shutil.which("unshare")
        or subprocess.run([*NAMESPACE, "true"], capture_output=True).returncode
    ):
        return "user namespaces"
    return ""


def against_rsyslog(size: int, records: int, queue: str) -> float:
    """Messages of `size` bytes per second, until the last one is in the file."""
    message = ("<11>shop: " + "order could not be priced " * size)[:size]
    with tempfile.TemporaryDirectory() as directory:
        sender, config, sock, log = (
            Path(directory, each) for each in ("send", "config", "socket", "log")
        )
        subprocess.run(
            ["cc", "-O2", "-o", sender, Path(__file__).with_name("rsyslog_sender.c")], check=True
        )
        config.write_text(CONFIG.format(directory=directory, queue=QUEUES[queue]))
        process = subprocess.Popen([*NAMESPACE, *find_command(), "-n", "-iNONE", "-f", config])
        try:
            wait(sock.exists)
            subprocess.run([sender, sock, message, str(WARM_UP)], check=True)
            wait(lambda: log.exists() and log.read_bytes().count(b"\n") == WARM_UP)
            line = log.stat().st_size // WARM_UP
            began = time.perf_counter()
            subprocess.run([sender, sock, message, str(records)], check=True)
            wait(lambda: log.stat().st_size >= line * (WARM_UP + records))
            return records / (time.perf_counter() - began)
        finally:
            process.kill()
            process.wait()
