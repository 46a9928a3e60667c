"""The node under systemd: sockets that systemd keeps open, and messages about the state of the node.

Programs that connect while no node runs wait in the kernel for the next one, so a restart refuses nobody. So the node
neither removes the file of such a socket nor changes its mode.

Both protocols are a few lines long. The library of systemd has to be built against its headers.
"""

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Generator, Mapping, MutableMapping
from pathlib import Path

import structlog

from node.clock import wait_beat
from node.ingest.sockets import Bound, SocketError, adopt

FIRST = 3  # the lowest descriptor that is passed
KINDS: Mapping[str, socket.SocketKind] = {
    "ingest": socket.SOCK_STREAM,
    "datagram": socket.SOCK_DGRAM,
    "control": socket.SOCK_STREAM,
    "sentry": socket.SOCK_STREAM,
}
UNITS: Mapping[str, str] = {
    "ingest": "error-aggregator.socket",
    "datagram": "error-aggregator-datagram.socket",
}
OF_A_USER = Path("/run/user")  # sockets below it belong to the systemd of a user
STATUS_EVERY = 10.0  # seconds between two status messages
MORE_TIME = 300  # seconds that a start gets each time that it asks
BEATS = 3  # keep-alives within the watchdog's time: two may be late

log = structlog.get_logger("systemd")


def passed_in(environment: MutableMapping[str, str], pid: int, first: int = FIRST) -> dict[str, Bound]:
    """The passed sockets by role. Raises `SocketError` if one cannot be used, because programs would connect to it.

    Removes the variables, so that no program that the node runs takes the sockets for its own.
    """
    count = environment.pop("LISTEN_FDS", "")
    owner = environment.pop("LISTEN_PID", "")
    names = environment.pop("LISTEN_FDNAMES", "").split(":")
    if owner != str(pid) or not count.isdecimal():
        return {}
    found: dict[str, Bound] = {}
    with contextlib.ExitStack() as opened:
        for number in range(int(count)):
            name = names[number] if number < len(names) else ""
            try:
                sock = opened.enter_context(socket.socket(fileno=first + number))
                role = _role_of(sock, name)
                if role in found:
                    raise ValueError(f"it is a second {role} socket")
            except (OSError, ValueError) as error:
                problem = f"cannot use socket {name or number + 1} from systemd ({error})"
                raise SocketError(
                    f"{problem}: check the .socket units, or start the node without them"
                ) from None
            if role == "sentry":  # a port, which has no file
                sock.set_inheritable(False)
                found[role] = Bound(sock, Path(), None)
            else:
                found[role] = adopt(sock, Path(sock.getsockname()))
        opened.pop_all()
    return found


def _role_of(sock: socket.socket, name: str) -> str:
    """The purpose of a socket: its name, or else what its kind is good for. Raises `ValueError`."""
    role = name if name in KINDS else "datagram" if sock.type == socket.SOCK_DGRAM else "ingest"
    family = socket.AF_INET if role == "sentry" else socket.AF_UNIX
    if sock.family != family or sock.type != KINDS[role]:
        raise ValueError("it has the wrong type")
    if sock.type == socket.SOCK_STREAM and not sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        raise ValueError("it is not a listening socket: set Accept=no")
    return role


def remedy_of(role: str, path: Path) -> str:
    """How to change mode and group of a passed socket. The node never does that."""
    user = "--user " if path.is_relative_to(OF_A_USER) else ""
    unit = UNITS.get(role, "its socket unit")
    edit = f"systemctl {user}edit {unit}"
    return (
        f"set SocketMode= and SocketGroup= with `{edit}`, stop the node, "
        "and restart the sockets (docs/reference/install.md)"
    )


class Manager:
    """Tells systemd the state of the node. `address`: empty if systemd did not ask. `watchdog`: seconds, or 0.

    The keep-alive comes from the event loop. If something computes there for too long, systemd restarts the node.
    """

    def __init__(self, address: str = "", watchdog: float = 0.0) -> None:
        self.watchdog = watchdog
        self._address = f"\0{address[1:]}" if address.startswith("@") else address

    @contextlib.contextmanager
    def starting(self) -> Generator[None]:
        """Ask for more time while the block works, because a large database takes minutes to upgrade.

        A start that hangs uses no CPU, so systemd still ends it.
        """
        done = threading.Event()

        def extend() -> None:
            used = time.process_time()
            while not done.wait(STATUS_EVERY):
                before, used = used, time.process_time()
                if used - before > STATUS_EVERY / 100:
                    self._send(f"EXTEND_TIMEOUT_USEC={MORE_TIME * 10**6}\nSTATUS=preparing the database")

        thread = threading.Thread(target=extend, daemon=True)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def ready(self) -> None:
        """The node accepts records and requests, or has finished a reload."""
        self._send("READY=1")

    def reloading(self) -> None:
        self._send(f"RELOADING=1\nMONOTONIC_USEC={time.monotonic_ns() // 1000}")

    def stopping(self) -> None:
        self._send("STOPPING=1\nSTATUS=stopping: storing the last records")

    async def run(self, status: Callable[[], str]) -> None:
        """Send `status` in one line, and the keep-alive, until cancelled."""
        pause = min(STATUS_EVERY, self.watchdog / BEATS) if self.watchdog else STATUS_EVERY
        while self._address:
            line = " ".join(status().split())
            self._send(f"STATUS={line}\nWATCHDOG=1")
            await wait_beat(pause)

    def _send(self, lines: str) -> None:
        """Never waits and never fails."""
        if not self._address:
            return
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as to:
            try:
                to.sendto(lines.encode(), self._address)
            except OSError as error:
                log.warning(
                    "could not report the state to systemd",
                    reason=error.strerror,
                    place=self._address.lstrip("\0"),
                )


def manager_in(environment: MutableMapping[str, str], pid: int) -> Manager:
    """The manager that `environment` names. Removes the variables, so that no program of the node uses them."""
    address = environment.pop("NOTIFY_SOCKET", "")
    microseconds = environment.pop("WATCHDOG_USEC", "")
    owner = environment.pop("WATCHDOG_PID", "")
    watches = owner in ("", str(pid)) and microseconds.isdecimal()
    return Manager(
        address if address[:1] in ("/", "@") else "", int(microseconds) / 1e6 if watches else 0.0
    )
