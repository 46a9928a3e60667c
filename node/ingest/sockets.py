"""Unix sockets: how they are bound, and who is at the other end.

A socket is bound under a hidden name, gets its mode and group, and is then renamed. So nobody can connect before it is
protected. It replaces the socket of a dead program, but never that of a living one. A lock file beside it keeps a
second node away, and any other program is noticed because it answers.

Containers mount the directory of the sockets, and root in a container ignores their modes. So the control socket is in
the state directory, and its usual path is a symbolic link, which leads nowhere in a container.
"""

import contextlib
import errno
import fcntl
import grp
import os
import socket
import stat
import struct
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from node.config import Places, SetupError
from node.config.values import LAST_PORT
from node.identity import user_behind

BACKLOG = 512  # connections that wait to be accepted
RECEIVE_BYTES = 1024 * 1024  # datagrams that wait, in the kernel
CONTROL_MODE = 0o600  # a client of the control socket may enable filing
PATH_CHARS = 95  # the kernel takes 108 bytes, and the hidden name is longer
OTHER_PLACE = "choose another path in each terminal: export AGGREGATOR_SOCKET=~/.aggregator/ingest.sock"
CREDENTIALS = struct.Struct("iII")  # process, user and group; user ids above 2**31 are not negative
ANCILLARY_BYTES = socket.CMSG_SPACE(CREDENTIALS.size)
_SO_PASSRIGHTS = 83  # Python has no name for it


class SocketError(SetupError):
    """A socket cannot be used; the text names it, the reason and the remedy."""


class Peer(NamedTuple):
    """The process at the other end, as the kernel knows it, and the user to whom it belongs."""

    pid: int
    uid: int
    gid: int


@dataclass
class Bound:
    socket: socket.socket
    path: Path
    lock: int | None  # of a socket that is ours; None: somebody else looks after it
    target: Path | None = None  # the socket's file, if `path` is a link

    def close(self) -> None:
        """Close the socket, and remove its file if it is ours."""
        self.socket.close()
        if self.lock is not None:
            self.path.unlink(missing_ok=True)
            if self.target:
                self.target.unlink(missing_ok=True)
            os.close(self.lock)
            self.lock = None


Passed = Mapping[str, Bound]  # sockets that others bound, by what they are for
NOTHING: Passed = {}


def bind_control(paths: Places) -> Bound:
    """The control socket. The caller holds the lock of the state directory. Raises `SocketError`."""
    mounted = paths.ingest.parent
    can_hide = paths.control.is_relative_to(mounted) and not paths.directory.is_relative_to(mounted)
    target = paths.directory / "control.sock" if can_hide else None
    return bind(paths.control, socket.SOCK_STREAM, CONTROL_MODE, target=target)


def bind(
    path: Path, kind: socket.SocketKind, mode: int, group: str = "", target: Path | None = None
) -> Bound:
    """A non-blocking socket at `path`; a stream socket listens. Raises `SocketError`.

    With `target`, the socket replaces that file, and `path` is a symbolic link to it.
    """
    if len(str(path)) > PATH_CHARS:
        raise SocketError(
            f"{path}: the path is too long for a socket: choose one of at most {PATH_CHARS} characters"
        )
    with contextlib.ExitStack() as undo:
        try:
            path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            lock = _lock(path)
            undo.callback(os.close, lock)
            _check_free(path, kind)
            sock = undo.enter_context(socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK))
            _prepare(sock)
            hidden = path.with_name(f".{path.name}.new")
            hidden.unlink(missing_ok=True)
            before = os.umask(0o177)
            try:
                if target:
                    _bind_in_state_directory(sock, target)
                    hidden.symlink_to(target)
                else:
                    sock.bind(str(hidden))
            finally:
                os.umask(before)
            if group:
                os.chown(hidden, -1, _group(group))
            hidden.chmod(mode)
            if kind == socket.SOCK_STREAM:
                sock.listen(BACKLOG)
            hidden.rename(path)
        except OSError as error:
            remedy = (
                OTHER_PLACE
                if isinstance(error, PermissionError)
                else "check the directory's owner and mode"
            )
            raise SocketError(f"{path}: cannot listen ({error.strerror or error}): {remedy}") from None
        undo.pop_all()
        return Bound(sock, path, lock, target)


def _bind_in_state_directory(sock: socket.socket, path: Path) -> None:
    """The directory's own path may be too long for a socket, so a descriptor stands for it."""
    directory = os.open(path.parent, os.O_PATH)
    try:
        path.unlink(missing_ok=True)
        sock.bind(f"/proc/self/fd/{directory}/{path.name}")
    except OSError as error:
        remedy = "set control.socket to a path outside the directory of ingest.socket"
        raise SocketError(f"{path}: cannot listen ({error.strerror}): {remedy}") from None
    finally:
        os.close(directory)


def adopt(sock: socket.socket, path: Path) -> Bound:
    """A socket that somebody else bound at `path`. It is used like our own, and left there at the end."""
    os.set_inheritable(sock.fileno(), False)
    sock.setblocking(False)
    _prepare(sock)
    return Bound(sock, path, None)


def bind_loopback(address: str, setting: str = "control.metrics") -> socket.socket:
    """A listening socket at a loopback "host:port", as `setting` allows one. Raises `SocketError`."""
    return bind_port(address, setting)


def bind_port(address: str, setting: str) -> socket.socket:
    """The same at any address."""
    host, _, port = address.rpartition(":")
    family = socket.AF_INET6 if host.startswith("[") else socket.AF_INET
    if int(port) > LAST_PORT:
        raise SocketError(f"{setting}: {address}: the port must be a number up to {LAST_PORT}")
    try:
        sock = socket.create_server((host.strip("[]"), int(port)), family=family, backlog=BACKLOG)
    except OSError as error:
        remedy = f"choose another port with `aggregator config set {setting} {host}:PORT`"
        if error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror):
            remedy = f"set {setting} to an address of this machine, as `ip address` lists them"
        why = os.strerror(error.errno) if error.errno else str(error)  # Python repeats the address
        raise SocketError(f"{setting}: cannot listen on {address} ({why}): {remedy}") from None
    sock.setblocking(False)
    return sock


def peer_of(connection: socket.socket) -> Peer:
    """The process that connected."""
    return _peer(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))


def peer_in(ancillary: list[tuple[int, int, bytes]]) -> Peer:
    """The process that sent a datagram."""
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, socket.SCM_CREDENTIALS) and len(
            data
        ) >= CREDENTIALS.size:
            return _peer(data[: CREDENTIALS.size])
    return Peer(-1, -1, -1)


def _peer(credentials: bytes) -> Peer:
    pid, uid, gid = CREDENTIALS.unpack(credentials)
    return Peer(pid, user_behind(uid), gid)


def refuse_descriptors(sock: socket.socket) -> None:
    """Refuse file descriptors that clients pass.

    The node would have to close them. A file in a FUSE file system can block that for ever.
    """
    with contextlib.suppress(OSError):  # before Linux 6.16 there is no such option
        sock.setsockopt(socket.SOL_SOCKET, _SO_PASSRIGHTS, 0)


def _prepare(sock: socket.socket) -> None:
    """Refuse file descriptors, and ask who sends datagrams."""
    refuse_descriptors(sock)
    if sock.type == socket.SOCK_DGRAM:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)


def _lock(path: Path) -> int:
    handle = os.open(
        path.with_name(f".{path.name}.lock"),
        os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW,
        0o600,
    )
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(handle)
        raise SocketError(
            f"{path}: another node is listening there: stop it, or give this node another socket path"
        ) from None
    return handle


def _check_free(path: Path, kind: socket.SocketKind) -> None:
    """Raise `SocketError` unless nothing is at `path`, or the socket of a dead program."""
    try:
        if not stat.S_ISSOCK(path.stat().st_mode):
            raise SocketError(f"{path}: this file is not a socket: remove it, or choose another path")
    except FileNotFoundError:
        return
    with socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK) as probe:
        try:
            probe.connect(str(path))
        except ConnectionRefusedError, FileNotFoundError:
            return
        except OSError as error:
            why = error.strerror or str(error)
        else:
            why = "it accepts connections"
    raise SocketError(
        f"{path}: another program is listening there ({why}): stop it, or choose another path"
    )


def group_name(number: int) -> str:
    """The name of the group, or its number if it has none."""
    try:
        return grp.getgrgid(number).gr_name
    except KeyError:
        return str(number)


def _group(name: str) -> int:
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        raise SocketError(
            f"ingest.group: there is no group {name!r}: create it, or choose another"
        ) from None
