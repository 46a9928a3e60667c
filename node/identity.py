"""Identities: the key of this node, files that hold a key, and the users of this machine.

The peer id is libp2p's form of the public Ed25519 key. So the id in a page is the id of the connection that it came
over, and everybody who knows the id can check a signature.
"""

import contextlib
import glob
import hashlib
import pwd
import secrets
import socket
import struct
from functools import lru_cache
from pathlib import Path

import base58
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from aggregator.reporters.atomic_file import write_atomically
from node.config import SetupError

KEY_BYTES = 32
# The marker key of the fleet proves that an issue is ours. The first node makes it, and an invitation contains it. It
# never changes, because the markers of all issues depend on it.
MARKER_KEY = "marker.key"
# identity multihash of a libp2p PublicKey{Ed25519, 32 bytes}
PREFIX = bytes((0x00, 36, 0x08, 0x01, 0x12, KEY_BYTES))
MACHINE_ID = Path("/etc/machine-id")
MACHINE = "machine"  # file beside the key: a hash of the id of the machine that made it
COPIED = "This state directory came from another machine"
UNFINISHED_RESTORE = "unfinished-restore"  # begins the name of a folder beside the key

SUBORDINATE = Path("/etc/subuid")
UNKNOWN_USER = 2**32 - 1  # the kernel gives this id to no user; real programs run as `nobody`
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_CONNECTED = (1, 4, 5)  # the TCP states ESTABLISHED, FIN_WAIT1 and FIN_WAIT2
# length, type and flags of the message; family and protocol; two ports, two addresses and the cookie
_DIAG_REQUEST = struct.Struct("=IHH8x BB6x 2s2s16s16s4xq")
_DIAG_ANSWER = struct.Struct("=4xH10x xB62x II")  # type of the message; state; user and inode


class IdentityError(SetupError):
    """A key or the membership cannot be used. The text says where, why, and after the last colon what to do."""


class Identity:
    """A private key and its peer id."""

    def __init__(self, key: Ed25519PrivateKey) -> None:
        self._key = key
        self.public = key.public_key().public_bytes_raw()
        self.peer = base58.b58encode(PREFIX + self.public).decode()  # 12D3KooW…

    def sign(self, message: bytes) -> bytes:
        """64 bytes."""
        return self._key.sign(message)

    def private_bytes(self) -> bytes:
        """The 32 bytes of the private key, for libp2p. Never log or send them."""
        return self._key.private_bytes_raw()

    def __repr__(self) -> str:
        return f"Identity({self.peer})"  # never the key


def load_or_make(path: Path, what: str = "node's key") -> Identity:
    """The identity in the file `path`, which is created if needed. Raises `IdentityError`."""
    try:
        return load(path, what)
    except FileNotFoundError:
        made = Identity(Ed25519PrivateKey.generate())
        if what == "node's key":
            save_identity(path, made)
        else:
            write_key(path, made.private_bytes(), what)
        return made


def save_identity(path: Path, identity: Identity) -> None:
    """Store a new key of the node. The state directory then is no copy. Raises `IdentityError`."""
    write_key(path, identity.private_bytes(), "node's key")
    (path.parent / MACHINE).unlink(missing_ok=True)


def load(path: Path, what: str = "node's key") -> Identity:
    """The identity in the file `path`. Raises `FileNotFoundError` or `IdentityError`, which names it as `what`."""
    refuse_unfinished_restore(path.parent)
    otherwise = ", or remove it to become a new node" if what == "node's key" else " from a backup"
    return from_seed(read_key(path, what, f"restore it{otherwise}"))


def refuse_unfinished_restore(directory: Path) -> None:
    """Raises `IdentityError` if the state directory may have only a part of its files."""
    if glob.glob(f"{UNFINISHED_RESTORE}.*", root_dir=directory):
        raise IdentityError(f"{directory}: a restore has not finished: run `aggregator restore` again")


def from_seed(seed: bytes) -> Identity:
    return Identity(Ed25519PrivateKey.from_private_bytes(seed))


def public_key(peer: str) -> bytes:
    """The raw public key in a peer id. Raises `ValueError` if it is not the id of an Ed25519 key."""
    data = base58.b58decode(peer)
    if len(data) != len(PREFIX) + KEY_BYTES or not data.startswith(PREFIX):
        raise ValueError("not the peer id of an Ed25519 key")
    return data[len(PREFIX) :]


def verify(peer: str, message: bytes, signature: bytes) -> bool:
    """Whether the node with this peer id signed `message`."""
    try:
        return verify_key(public_key(peer), message, signature)
    except ValueError:
        return False


def verify_key(key: bytes, message: bytes, signature: bytes) -> bool:
    """Whether the private half of the public `key` signed `message`."""
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except ValueError, InvalidSignature:
        return False
    return True


def read_key(path: Path, what: str, remedy: str) -> bytes:
    """The 32 bytes in a private file. Raises `FileNotFoundError` or `IdentityError`."""
    try:
        mode, key = path.stat().st_mode & 0o777, path.read_bytes()
    except FileNotFoundError:
        raise
    except OSError as error:
        raise IdentityError(
            f"{path}: the {what} cannot be read ({error.strerror}): check its owner"
        ) from None
    if mode & 0o077:
        raise IdentityError(
            f"{path}: other accounts can read the {what} (mode {mode:04o}): chmod 600 {path}"
        )
    if len(key) != KEY_BYTES:
        raise IdentityError(f"{path}: the {what} is damaged: {remedy}")
    return key


def write_key(path: Path, key: bytes, what: str) -> None:
    """Write a private file. A crash leaves all of it or nothing. Raises `IdentityError`."""
    try:
        with write_atomically(path) as file:
            file.write(key)
    except OSError as error:
        remedy = "check the directory's owner and free space"
        raise IdentityError(
            f"{path}: the {what} cannot be written ({error.strerror}): {remedy}"
        ) from None


def load_or_make_marker_key(path: Path) -> bytes:
    """The marker key in the file `path`, which is created if needed. Raises `IdentityError`."""
    try:
        return read_key(path, "marker key", "restore it from another node in the fleet")
    except FileNotFoundError:
        key = secrets.token_bytes(KEY_BYTES)
        write_key(path, key, "marker key")
        return key


def remember_machine(directory: Path) -> None:
    """Store which machine uses this state directory first."""
    machine, path = _machine(), directory / MACHINE
    if machine and not path.exists():
        write_key(path, machine.encode(), "machine's hash")


def remedy_for_copy(directory: Path) -> str:
    """The advice for a state directory that another machine made. Empty if this one made it, or if nobody can tell.

    A copy counts as usual. But other nodes reach only one of two machines with the same key.
    """
    path = directory / MACHINE
    try:
        before = path.read_text()
    except OSError:
        return ""
    if _machine() in ("", before):
        return ""
    return (
        "If that machine still runs, give this one a new identity: run aggregator join with a new invitation, "
        f"and restart the node. Otherwise, remove {path}."
    )


def _machine() -> str:
    """A hash, because the id itself is confidential (man machine-id). Empty if the system has none."""
    try:
        return hashlib.sha256(b"error-aggregator" + MACHINE_ID.read_bytes()).hexdigest()
    except OSError:
        return ""


def user_of_tcp(accepted: socket.socket) -> int:
    """The user who owns the client's end of a connection on this machine.

    Returns `UNKNOWN_USER` if the client has closed its end, or if the kernel does not tell.
    """
    try:
        user = _find_owner(accepted.getpeername(), accepted.getsockname())
        accepted.getpeername()  # it fails after a reset; the address may then belong to another user
    except OSError:
        return UNKNOWN_USER
    return user


def _find_owner(client: tuple[str, int], server: tuple[str, int]) -> int:
    """See sock_diag(7)."""
    family = socket.AF_INET6 if ":" in client[0] else socket.AF_INET
    head = (_DIAG_REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, family, socket.IPPROTO_TCP)
    ports = [end[1].to_bytes(2) for end in (client, server)]
    try:
        hosts = [socket.inet_pton(family, end[0]) for end in (client, server)]
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(_DIAG_REQUEST.pack(*head, *ports, *hosts, -1))
            answer = kernel.recv(_DIAG_ANSWER.size, socket.MSG_DONTWAIT)
        kind, state, uid, inode = _DIAG_ANSWER.unpack(answer)
    except OSError, struct.error:
        return UNKNOWN_USER
    # a closed socket has no inode, and seems to belong to root
    found = kind == _SOCK_DIAG_BY_FAMILY and state in _CONNECTED and inode
    return user_behind(uid) if found else UNKNOWN_USER


def user_behind(uid: int) -> int:
    """The user to whom `uid` belongs. Most systems give each user thousands of ids for containers (subuid(5))."""
    try:
        file = SUBORDINATE.stat()
    except OSError:  # most containers have no such file
        return uid
    for ids, user in _subordinate_ids((file.st_mtime_ns, file.st_size)):
        if uid in ids:
            return user
    return uid


@lru_cache(maxsize=1)
def _subordinate_ids(_version: object) -> list[tuple[range, int]]:
    """Reads each version of the file once, because `useradd` changes it while the node runs."""
    found: list[tuple[range, int]] = []
    with contextlib.suppress(OSError):
        for line in SUBORDINATE.read_text(errors="replace").splitlines():
            name, _, numbers = line.partition(":")
            with contextlib.suppress(KeyError, ValueError):
                first, size = map(int, numbers.split(":"))
                user = int(name) if name.isdecimal() else pwd.getpwnam(name).pw_uid
                found.append((range(first, first + size), user))
    return found
