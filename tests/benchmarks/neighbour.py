"""Measures how long a user waits for acknowledgements while another user attacks the node, as JSON.

`python -m tests.benchmarks.neighbour [--seconds N] [--only ATTACK …]`, as root, because each side has its own user id.
The neighbour reports an error every 50 ms. Meanwhile another process only commits rows to SQLite, which shows the
machine's own delay. `beyond` is a wait without the times in which that process also had to wait for the disk.
`missing` errors were acknowledged, but are not counted under their own names.
"""

import argparse
import itertools
import json
import os
import random
import socket
import sqlite3
import statistics
import tempfile
import time
import traceback
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from aggregator.counts.page import read_body
from aggregator.records.record import CONTAINERS
from node.store.count_tables import read_pages
from tests.fleet.harness import CONFIG, DaemonProcess
from tests.sender import Disconnected, Sender, error, frame, new_session

Map = dict[str, Any]
Span = tuple[float, float]  # start and end; all processes have the same clock
EVERY = 0.05  # seconds between two errors of the neighbour
STALL = 0.01  # seconds; a commit of one row that takes longer has waited for the machine
ERRORS = 10  # number of different errors
KIND = "NeighbourError"
NEIGHBOUR, ATTACKER, OUTSIDER = 2001, 2002, 2003  # user ids; the last one may only use the spool
CONNECTIONS = 100
OPEN = CONFIG.replace("[ingest]\n", '[ingest]\nsocket_mode = "0666"\n')
SECRETS = (
    "token key secret password=eyJeyJ -----BEGIN https://a:b@c bearer curl -u mysql login sk- index "
)


def worst(number: int) -> Map:
    """A new record of the maximum size, full of text that redaction searches for."""
    some = random.Random(number)
    frames = [
        {
            "function": f"f{some.getrandbits(64)}",
            "module": "m" * 60,
            "file": f"/home/a/{some.getrandbits(64)}" * 4,
        }
        for _ in range(160)
    ]
    return {
        "message": f"{number} " + (SECRETS * 100)[:8_000],
        "messages": [(SECRETS * 100)[:4_000]] * 3,
        "type": f"E{number}",
        "exceptions": [
            {"type": "E", "link": "cause", "parent": max(0, i - 1), "frames": frames} for i in range(4)
        ],
        "logs": [(SECRETS * 30)[:1_900]] * 40,
        "context": {"a": [[{"token": n} for n in range(100)] for _ in range(20)]},
    }


def flood_with(make: Callable[[int], bytes], connections: int = 1) -> Callable[[Path], None]:
    """An attack that writes to many connections as fast as possible, and reads the answers."""

    def attack(directory: Path) -> None:
        numbers = itertools.count(os.getpid() * 1_000_000)
        senders: list[socket.socket] = []
        rest: dict[socket.socket, bytes] = {}
        while True:
            while len(senders) < connections:
                senders.append(connect(directory))
            for each in list(senders):
                data = rest.get(each) or make(next(numbers))
                try:
                    rest[each] = data[each.send(data) :]
                    each.recv(65_536)
                except BlockingIOError:
                    continue
                except OSError:
                    senders.remove(each)
                    rest.pop(each, None)
                    each.close()

    return attack


def connect(directory: Path, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    made = socket.socket(socket.AF_UNIX, kind)
    made.connect(str(directory / ("ingest.sock" if kind == socket.SOCK_STREAM else "datagram.sock")))
    made.setblocking(False)
    return made


def small_lines(number: int) -> bytes:
    return b"".join(
        b'{"message":"%x","type":"T%x"}\n' % (n, n) for n in range(number * 5_000, (number + 1) * 5_000)
    )


def many_lists(number: int) -> bytes:
    """As many lists as fit into a record, or as many as the node still decodes."""
    lists: list[list[int]] = [[]] * (250_000 if number % 2 else CONTAINERS - 100)
    return frame({"message": "lists", "type": f"T{number:x}", "context": {"a": lists}})


def command_lines(number: int) -> bytes:
    """Lists of arguments are the slowest text to redact."""
    text = f"{number} ['mysql','-px'," + "'-'," * 2_000 + " key=a1"
    return frame({"message": text, "type": f"T{number:x}", "context": dict.fromkeys("abcd", text)})


def dense_secrets(number: int) -> bytes:
    """Every text that goes into the signature is full of short secrets, which is the slowest record to name."""

    def text(size: int) -> str:
        return (f"{os.urandom(4).hex()} " + "pw:\u0663 " * size)[:size]

    causes = [{"type": "E", "link": "cause", "parent": parent} for parent in range(7)]
    return frame(
        {
            **{name: text(256) for name in ("type", "service", "release", "environment", "id")},
            "message": text(8_192),
            "messages": [text(size) for size in (2_048, 2_048, 2_048, 512, 512, 512, 512)],
            "exceptions": [{"type": f"E{number}"}, *causes],
            "fingerprint": [text(256) for _ in range(8)],
        }
    )


def datagrams(directory: Path) -> None:
    """Send new errors, small and large in turn."""
    with connect(directory, socket.SOCK_DGRAM) as sender:
        sender.setblocking(True)
        for number in itertools.count(os.getpid() * 1_000_000):
            with suppress(OSError):
                sender.send(
                    frame(worst(number))[4:][:200_000]
                    if number % 50 == 0
                    else b'{"message":"%x"}' % number
                )


def sessions(directory: Path) -> None:
    """Use a new session for each record."""
    for number in itertools.count():
        with suppress(Disconnected), closing(Sender(directory / "ingest.sock")) as sender:
            sender.send({"hello": 1, "session": new_session()}, {"seq": 1, **error(number % 100)})


def spool(directory: Path) -> None:
    """Write files with the worst records, and entries that are not files."""
    for number in itertools.count(os.getpid() * 1_000_000):
        session = new_session()
        path = directory / "spool" / f"{session.hex()}.spool"
        with suppress(OSError):
            match number % 4:
                case 0:
                    path.mkdir()
                    (path / "full").touch()
                case 1:
                    path.symlink_to("/etc/passwd")
                case _:
                    records = [frame({"seq": seq, **worst(number * 50 + seq)}) for seq in range(1, 20)]
                    path.write_bytes(frame({"hello": 1, "session": session}) + b"".join(records))
        time.sleep(0.02)


ATTACKS: dict[str, tuple[int, Callable[[Path], None]]] = {
    "lines": (ATTACKER, flood_with(small_lines, CONNECTIONS)),
    "frames": (ATTACKER, flood_with(lambda number: frame(worst(number)), CONNECTIONS)),
    "empty": (ATTACKER, flood_with(lambda _: bytes(200_000))),
    "blank": (ATTACKER, flood_with(lambda _: b"{}" + b"\n" * 200_000)),
    "lists": (ATTACKER, flood_with(many_lists)),
    "commands": (ATTACKER, flood_with(command_lines)),
    "secrets": (ATTACKER, flood_with(dense_secrets)),
    "datagrams": (ATTACKER, datagrams),
    "sessions": (ATTACKER, sessions),
    "spool": (OUTSIDER, spool),
}


def as_user(user: int, run: Callable[[], None], nice: int = 0) -> int:
    """Start `run` in a process of that user, and return its pid."""
    process = os.fork()
    if process:
        return process
    status = 1
    try:
        os.nice(nice)
        os.setgroups([])
        os.setgid(user)
        os.setuid(user)
        run()
        status = 0
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status)


def commit_rows(directory: Path, seconds: float) -> None:
    """Commit one row after another, and write the times to a file. Every durable server needs at least as long."""
    commits: list[Span] = []
    with closing(sqlite3.connect(directory / "plain.db", isolation_level=None)) as db:
        db.execute("PRAGMA journal_mode = WAL")
        db.execute("PRAGMA synchronous = FULL")
        db.execute("CREATE TABLE rows (number INTEGER)")
        end = time.perf_counter() + seconds
        while (began := time.perf_counter()) < end:
            db.execute("INSERT INTO rows VALUES (1)")
            commits.append((began, time.perf_counter()))
            time.sleep(STALL)
    (directory / "result" / "commits").write_text(json.dumps(commits))


def report(directory: Path, seconds: float) -> None:
    """The neighbour reports an error every `EVERY` seconds, and writes the times to a file."""
    sender = Sender(directory / "ingest.sock")
    sender.hello(new_session())
    waits: list[Span] = []
    start = time.perf_counter()
    for seq in itertools.count(1):
        began = time.perf_counter()
        sender.send({"seq": seq, **error(seq % ERRORS, type=KIND)})
        if "error" in (answer := sender.answers_to(seq)[-1]):
            raise Disconnected(str(answer))
        waits.append((began, time.perf_counter()))
        if time.perf_counter() - start > seconds:
            break
        time.sleep(max(0.0, start + seq * EVERY - time.perf_counter()))
    (directory / "result" / "waits").write_text(json.dumps(waits))


def counted(database: Path, kind: str = KIND) -> int:
    """The errors of this type that are counted under their own names."""
    with closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True)) as db:
        tallies = [tally for page in read_pages(db) for tally in read_body(page.body)]
    return sum(tally.count for tally in tallies if tally.title.startswith(kind))


@contextmanager
def attacking(
    directory: Path, attacks: Sequence[tuple[int, Callable[[], None]]], seconds: float
) -> Generator[None]:
    """Run each attack as its user, and measure the machine's own delay for `seconds`."""
    (directory / "result").mkdir()
    for name, mode in ((".", 0o755), ("spool", 0o3733), ("result", 0o777)):
        (directory / name).chmod(mode)
    plain = as_user(0, lambda: commit_rows(directory, seconds + 2))
    attackers = [as_user(user, run, 19) for user, run in attacks]
    try:
        time.sleep(1)
        yield
        os.waitpid(plain, 0)
    finally:
        for process in attackers:
            os.kill(process, 9)
            os.waitpid(process, 0)


def measure(names: list[str], seconds: float) -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        attacks = [(user, partial(run, directory)) for user, run in map(ATTACKS.__getitem__, names)]
        with DaemonProcess(directory, config=OPEN) as node:
            with attacking(directory, attacks, seconds):
                os.waitpid(as_user(NEIGHBOUR, lambda: report(directory, seconds)), 0)
                memory = resident(node.pid)
            errors = len(read_spans(directory, "waits"))
            missing = errors - counted(node.database)
        return {"errors": errors, "missing": missing, "mib": memory, **summary(directory)}


def read_spans(directory: Path, name: str) -> list[Span]:
    return json.loads((directory / "result" / name).read_text())


def resident(pid: int) -> int:
    pages_used = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages_used * os.sysconf("SC_PAGE_SIZE") // 2**20


def summary(directory: Path) -> dict[str, float]:
    """Milliseconds."""
    waits, commits = read_spans(directory, "waits"), read_spans(directory, "commits")
    stalls = [(start, end) for start, end in commits if end - start > STALL]
    columns = {
        "node": [end - start for start, end in waits],
        "machine": [end - start for start, end in commits],
        "beyond": [
            end - start - sum(max(0.0, min(end, last) - max(start, first)) for first, last in stalls)
            for start, end in waits
        ],
    }
    out: dict[str, float] = {}
    for name, column in columns.items():
        ordered = sorted(column)
        out[f"{name}_p50"] = round(statistics.median(ordered) * 1000, 1)
        out[f"{name}_p99"] = round(ordered[int(len(ordered) * 0.99)] * 1000, 1)
        out[f"{name}_max"] = round(ordered[-1] * 1000, 1)
    return out


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument(
        "--only", nargs="*", choices=ATTACKS, help="one after the other; default: each, then all at once"
    )
    options = parser.parse_args()
    rounds = [[name] for name in options.only or ATTACKS] + ([] if options.only else [list(ATTACKS)])
    for names in [[], *rounds]:
        print(
            json.dumps({"attack": "+".join(names) or "none", **measure(names, options.seconds)}),
            flush=True,
        )


if __name__ == "__main__":
    main()
