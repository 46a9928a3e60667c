"""`aggregator join`: make this machine a member of a fleet."""

import os
import select
import sys
import termios
import time
from collections.abc import Sequence
from contextlib import redirect_stdout
from pathlib import Path

import msgspec
import trio

from aggregator.base.decoding import decode_text
from aggregator.base.text import plural
from aggregator.cluster.invitation import PREFIXES, BadToken, Token
from node.cli.command import Answer, Cli, Problem, Usage, become_owner
from node.cli.fleet.init import find_missing, is_running, make_config, make_directory
from node.cli.settings.config import target
from node.cli.tables import fields
from node.cluster.admission import INPUT_BYTES, ask_fleet, read_invitation
from node.cluster.fleet_file import NODE_KEY, FleetFile
from node.cluster.join import Tested, check_joinable, write_fleet
from node.cluster.role import adopt_role, changes_role, count_stranded, name_role
from node.identity import (
    KEY_BYTES,
    from_seed,
    load_or_make,
    remedy_for_copy,
    remember_machine,
    save_identity,
)
from node.store import StoreError, Trouble, open_store
from node.store.database import LOST, expect_new_database
from node.store.store import put_value

PASTE_SECONDS = 1.0  # without a further character, until the last line is believed to be complete
CTRL_D = b"\x04"
EXPOSED = (
    "an invitation is a secret: other Unix accounts see arguments in the process list, and the shell stores them. "
    "Create a new one (aggregator invite), run `aggregator join` without an argument, and paste it"
)


class Joined(msgspec.Struct, frozen=True):
    node: str  # peer id
    fleet: str  # id in hex
    name: str  # of the fleet
    window: float  # seconds
    directory: str
    config: str
    made: list[str]  # the new files
    addresses: list[Tested]
    running: bool  # a node runs here, and must be restarted
    member_before: bool
    let_in_by: str  # peer id; empty: the first member that the running node meets will do it
    new_identity: bool = False  # because its disk is a copy, or its role has changed
    light: bool = False
    new_role: bool = False


def join(
    cli: Cli, arguments: list[str] | None = None, untested: bool = False, new_identity: bool = False
) -> Answer:
    if arguments == ["-"]:
        raise Usage("leave out the `-`: `aggregator join` reads the invitation from standard input")
    if arguments:
        raise Usage(EXPOSED)
    cli = cli.for_writing()
    directory, config = cli.places.directory, target(cli)
    become_owner(directory)
    token = parse_invitation(ask_terminal() if sys.stdin.isatty() else read_input())
    before = check_joinable(directory, token, time.time())
    missing = find_missing(directory, config)
    make_directory(directory)
    is_copy = new_identity or bool(remedy_for_copy(directory))
    new_role = changes_role(directory, before, token.light)
    with redirect_stdout(sys.stderr):  # the store logs its work
        fleet, tested = trio.run(
            change_role if new_role else enter_fleet, directory, token, before, is_copy, untested
        )
        if fleet.member.signature and not fleet.light and (before is None or new_role):
            from node.cluster.network.probe import copy_address_book  # a light node needs no libp2p

            key = load_or_make(directory / NODE_KEY).private_bytes()
            trio.run(copy_address_book, fleet.seeds[0], fleet.psk(time.time()), key, directory)
    remember_machine(directory)
    expect_new_database(directory)
    make_config(config)
    joined = Joined(
        node=fleet.member.peer,
        fleet=fleet.id.hex(),
        name=fleet.name,
        window=fleet.length,
        directory=str(directory),
        config=str(config),
        made=[str(each) for each in missing if each.exists()],
        addresses=tested,
        running=is_running(cli),
        member_before=before is not None and not is_copy and not new_role,
        new_identity=is_copy or new_role,
        light=fleet.light,
        new_role=new_role,
        let_in_by=fleet.member.voucher,
    )
    return Answer(joined, joined_text)


async def enter_fleet(
    directory: Path, token: Token, before: FleetFile | None, new_identity: bool, untested: bool
) -> tuple[FleetFile, list[Tested]]:
    # The machine keeps its old key until the fleet has accepted the new one.
    node = from_seed(os.urandom(KEY_BYTES)) if new_identity else load_or_make(directory / NODE_KEY)
    fleet, tested = await ask_fleet(token, node, before, needs_sync=not untested)
    if not untested:
        require_answer(tested)
    fleet = write_fleet(directory, token, fleet, time.time())
    if new_identity:
        save_identity(directory / NODE_KEY, node)
    return fleet, tested


async def change_role(
    directory: Path, token: Token, before: FleetFile | None, is_copy: bool, untested: bool
) -> tuple[FleetFile, list[Tested]]:
    """The open store locks the directory, so no node counts an error between the check and the change."""
    was_light, peer = not token.light, load_or_make(directory / NODE_KEY).peer
    try:
        async with open_store(directory) as store:
            stranded = 0 if is_copy else await store.read(lambda db: count_stranded(db, peer, was_light))
            if stranded:
                raise Problem(explain_stranded(stranded, was_light))
            fleet, tested = await enter_fleet(directory, token, before, True, untested)
            await adopt_role(store, fleet)
            await store.commit([put_value(LOST, None)])  # the new role needs no earlier database
            return fleet, tested
    except StoreError as error:
        if error.trouble is not Trouble.IN_USE:
            raise Problem(str(error)) from None
        raise Problem(
            f"a running node cannot become a {name_role(token.light)} node ({error.detail}).\n"
            "Stop it, so that it hands over its errors, and join again. With systemd:\n"
            "  systemctl stop 'error-aggregator*.socket' error-aggregator"
        ) from None


def explain_stranded(count: int, was_light: bool) -> str:
    role = name_role(was_light)
    return (
        f"a change of role would lose {plural(count, 'occurrence')} of errors.\n"
        "No other machine has confirmed them. Start this node while a full node is\n"
        "online, stop it, and join again. If this machine has left its fleet or is\n"
        f"locked out, first join with an invitation for {role} nodes.\n"
        "To give up these errors: aggregator join --new-identity"
    )


def read_input() -> str:
    given = getattr(sys.stdin, "buffer", sys.stdin).read(INPUT_BYTES + 1)
    data = given.encode() if isinstance(given, str) else given
    if len(data) > INPUT_BYTES:
        raise Problem(f"standard input has more than {INPUT_BYTES:,} bytes: give only the invitation")
    text = decode_text(data, "replace")  # Only the invitation matters, and not the message around it.
    if not any(prefix in text for prefix in PREFIXES) and (not text.isascii() or "\0" in text):
        raise Problem(
            "standard input is not text with an invitation: run `aggregator join`, and paste one"
        )
    return text


def ask_terminal() -> str:
    """Read an invitation from the terminal without showing it. It may have several lines.

    Line editing is off, because it cuts lines after 4,095 characters. Ctrl-C works.
    """
    terminal, text = sys.stdin.fileno(), b""
    before = termios.tcgetattr(terminal)
    hidden = termios.tcgetattr(terminal)
    hidden[3] &= ~(termios.ECHO | termios.ICANON)
    termios.tcsetattr(terminal, termios.TCSADRAIN, hidden)
    print(
        "Paste the invitation and press Enter (it is not shown): ", end="", file=sys.stderr, flush=True
    )
    try:
        while (data := os.read(terminal, 4096)) and CTRL_D not in data:
            text += data
            if text.endswith(b"\n") and not select.select([terminal], [], [], PASTE_SECONDS)[0]:
                break
    finally:
        termios.tcsetattr(terminal, termios.TCSAFLUSH, before)  # the shell must not get the rest
        print(file=sys.stderr)
    return text.decode("ascii", "replace")


def parse_invitation(text: str) -> Token:
    if not text.strip():
        raise Usage("no invitation was given: create one with `aggregator invite`, and paste it here")
    try:
        return read_invitation(text)
    except BadToken as error:
        raise Problem(str(error)) from None


def require_answer(tested: Sequence[Tested]) -> None:
    if any(each.answered for each in tested):
        return
    reasons = "".join(f"\n  {each.why}" for each in tested) or "\n  the invitation has no address"
    raise Problem(
        f"no machine in the fleet responded, so this one did not join:{reasons}\n"
        "start the node on the inviting machine (aggregator node) and open its port, "
        "or create an invitation with an address that this "
        "machine can reach (aggregator invite --address). For other causes, run `aggregator doctor` there. "
        "An invitation from before `rotate-key` no longer works. To join anyway: --untested"
    )


def joined_text(joined: Joined) -> str:
    state = "was already in" if joined.member_before else "has joined"
    role = f" as a {name_role(joined.light)} node" if joined.light or joined.new_role else ""
    lines = [f"This machine {state} the fleet {joined.name}{role}."]
    if joined.member_before:
        lines.append("It now uses this invitation, with its addresses and network key.")
    if joined.new_role:
        lines.append("It has a new identity, and the data of its old role is removed.")
    elif joined.new_identity:
        lines.append("It has a new identity, because its disk was copied from another machine.")
    lines += [
        f"No answer from {each.address}: {each.why}" for each in joined.addresses if not each.answered
    ]
    if not joined.let_in_by:
        lines.append("This machine must reach a fleet member before the invitation expires.")
        lines.append("If it does not connect, run `aggregator doctor` on a fleet member.")
    places = fields([("Settings", joined.config), ("Data", joined.directory)])
    following = "restart the node" if joined.running else "aggregator node"
    return "\n".join([*lines, "", places, "", f"Next: {following}"])
