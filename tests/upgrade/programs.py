"""Real programs that use the library of a release, so that it writes `.run` files and marks a dependency's log lines.

They run under bubblewrap, with an invented host name and boot id. A node compares both with its own, so the values of
the recording machine would let a test behave differently on that machine than on any other.
"""

import fcntl
import struct
import subprocess
from contextlib import contextmanager

from tests.fleet.harness import PATIENCE

HOST = "compute-9"
BOOT = "0b0070b0-0000-4000-8000-000000000009"
ENVIRONMENT = "production"
PROGRAM = """
import linecache, os, sys, time
spool, service, release, environment, courier, source, skew = sys.argv[1:]
time.time = lambda real=time.time: real() + float(skew)
sys.orig_argv = sys.argv = [service + ".py"]
socket = os.environ["AGGREGATOR_SOCKET"]
os.environ.clear()
os.chdir("/")
import aggregator
aggregator.install(service, release, environment, socket=socket, spool=spool)
if courier:
    exec(compile(courier, "/srv/venv/site-packages/courier.py", "exec"), {"__name__": "courier"})
    aggregator.flush()
if source:
    file = f"/srv/{service}/main.py"
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    exec(compile(source, file, "exec"), {"__name__": "main"})
    aggregator.flush()
print("started", flush=True)
sys.stdin.read()
os.kill(os.getpid(), 9)  # Only a killed program leaves its probe in the spool.
"""
# The dependency `courier` logs a customer's name. The node does not know this logger, so only the format strings
# in a record keep that name private.
LOGS_MESSAGE = """
import logging
log = logging.getLogger("courier")
log.warning("Retrying the parcel of %s", "Lovelace")
log.error("Cannot deliver the parcel of %s", "Lovelace")
"""
LOGS_EXCEPTION = """
import logging
log = logging.getLogger("courier")
log.warning("Retrying the label of %s", "Lovelace")
try:
    raise {}("the printer is out of paper")
except Exception:
    log.exception("Cannot print the label of %s", "Lovelace")
"""
# Since 0.24.0, the library sends the lines around the failing line of the program's own function.
FAILS_THREE_TIMES = """
import logging
def add_tax(invoice):
    net = invoice["net"]
    rate = invoice["rate"]
    return net * (1 + rate)
def main():
    for _ in range(3):
        try:
            add_tax({"net": 100})
        except KeyError:
            logging.exception("Cannot write the invoice")
main()
"""


def isolate(machine, boot):
    """Return the beginning of a command that runs on `HOST` with this boot id."""
    boot_file = machine.directory / f"boot-{boot}"
    boot_file.write_text(boot)
    command = ["bwrap", "--dev-bind", "/", "/", "--unshare-uts", "--hostname", HOST]
    return [*command, "--ro-bind", boot_file, "/proc/sys/kernel/random/boot_id"]


@contextmanager
def run_program(machine, service, release, *, courier="", source="", boot=""):
    """The program runs until the block ends, on the machine's clock.

    `source` is its own code, and `courier` is the code of its dependency.

    Without `boot`, the program sees no boot id, as under systemd's `ProcSubset=pid`.
    Its `.run` file is then valid on any machine.
    """
    arguments = [
        machine.directory / "spool",
        service,
        release,
        ENVIRONMENT,
        courier,
        source,
        str(machine.skew),
    ]
    with subprocess.Popen(
        [*isolate(machine, boot), machine.interpreter, "-c", PROGRAM, *arguments],
        cwd=machine.directory,
        env=machine.environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as program:
        assert program.stdout.readline() == "started\n"
        yield
        program.communicate(timeout=PATIENCE)


@contextmanager
def keep_running(spool, release, *, one_byte=False):
    """Lock the unpacked `.run` file of this release, so that its program still runs.

    The library of 0.18.2 locks the whole file. The library of 0.25.0 locks one byte at a random offset below 2 GiB.
    """
    start, length = (2**31 - 1, 1) if one_byte else (0, 0)
    (path,) = (each for each in spool.glob("*.run") if f"\0{release}\0" in each.read_text())
    with path.open("rb") as file:
        fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, start, length, 0))
        fcntl.flock(file, fcntl.LOCK_SH)
        yield
