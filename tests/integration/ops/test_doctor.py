"""`aggregator doctor` finds each problem of a machine and names its remedy."""

import errno
import grp
import os
import socket
import sqlite3
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import msgspec
import pytest

from aggregator.base.reason import Reason
from aggregator.github.failures import NotSent
from node.api.client import Forbidden, Refused, Silent, Unreachable
from node.api.schemas.status import Finding
from node.cli.command import Cli
from node.cli.running.doctor import explain
from node.cluster.join import make_fleet
from node.cluster.network import test_address as probe
from node.config import load
from node.identity import load_or_make
from node.ingest.sockets import OTHER_PLACE, SocketError, bind
from node.ops.doctor import Case, NodeFacts, examine, github, machine, sockets
from node.ops.doctor.fleet import try_addresses
from node.ops.doctor.machine import check_spools
from node.store.database import NAME, open_writer
from tests.integration.api.test_control import serving
from tests.integration.github_world import SHOP, World, github_world
from tests.integration.kit import NOW, places_in
from tests.integration.network_fleet import OTHER_PSK, PATIENCE, PSK, fleet_in, key_of
from tests.integration.powers import without_powers
from tests.integration.run_cli import Home
from tests.integration.view import some_view

TOKEN = "classic personal access token from environment variable GITHUB_TOKEN"
FILING = f'[filing]\nissues = true\n[github]\nrepository = "{SHOP}"\n'
OTHER = os.getuid() + 1  # another user


def make_case(directory: Path, config: str = "", **changes: Any) -> Case:
    """A machine without problems, except for the changes."""
    path, places = directory / "config.toml", places_in(directory)
    path.write_text(config)
    places.directory.mkdir(exist_ok=True)
    environment = {"PATH": os.defpath}
    facts: dict[str, Any] = {"places": places, "user": os.getuid(), "environment": environment}
    return Case(loaded=load(path, environment), **facts | changes)


def about(found: Sequence[Finding], check: str) -> list[Finding]:
    return [each for each in found if each.check == check]


def problems(found: Sequence[Finding]) -> list[Finding]:
    """Return the problems, and check that each has a remedy."""
    wrong = [each for each in found if each.state == "problem"]
    assert all(each.mend for each in wrong)
    return wrong


async def only_problem(case: Case, check: str) -> Finding:
    (found,) = problems(await examine(case))
    assert found.check == check
    return found


async def test_machine_without_faults_has_no_problem(tmp_path: Path) -> None:
    found = await examine(make_case(tmp_path))
    assert {each.state for each in found} == {"ok"}


# The token and the repositories, with our GitHub client.

Setup = Callable[[World], Awaitable[str]]


async def revoked_token(world: World) -> str:
    token = await world.token(login="fleet-bot")
    await world.control("DELETE", "/tokens", token=token)
    return token


async def token_of_a_stranger(world: World) -> str:
    return await world.token(login="nobody")


async def token_of_a_reader(world: World) -> str:
    return await world.token(login="nobody", permission="read")


def repository(**changes: bool) -> Setup:
    async def change(world: World) -> str:
        await world.control("PATCH", f"/repositories/{SHOP}", **changes)
        return world.standin.token

    return change


def permissions(**levels: str) -> Setup:
    """A fine-grained token with write access to everything except the given permissions."""

    async def grant(world: World) -> str:
        await world.person("open", title="somebody's issue")
        areas = dict.fromkeys(("issues", "contents", "pull_requests"), "write") | levels
        return await world.token(login="fleet-bot", kind="fine-grained", permissions=areas)

    return grant


@pytest.mark.parametrize(
    ("setup", "check", "words", "remedy"),
    [
        (revoked_token, "token", "does not accept the token", "create a new one"),
        (
            token_of_a_stranger,
            "repository",
            "does not exist, or the token cannot see it",
            "check the name",
        ),
        (token_of_a_reader, "permission", "read-only access", "the Write role"),
        (repository(archived=True), "repository", "is archived", "unarchive"),
        (repository(has_issues=False), "repository", "has issues disabled", "enable issues"),
        (repository(private=False), "repository", "is public", "filing.public_repositories"),
        (repository(empty=True), "repository", "has no commit", "push a first commit"),
        (permissions(issues="read"), "permission", "Issues: write is missing", "grant this permission"),
        (
            permissions(contents="none"),
            "permission",
            "Contents: write is missing",
            "grant this permission",
        ),
    ],
    ids=lambda value: getattr(value, "__qualname__", None),
)
@pytest.mark.long
async def test_a_problem_with_token_or_repository_is_named(
    tmp_path: Path, setup: Setup, check: str, words: str, remedy: str
) -> None:
    async with github_world() as world:
        client = world.github(await setup(world))
        found = problems(await examine(make_case(tmp_path, FILING, token=TOKEN, github=client)))
    first = about(found, check)[0]
    assert words in first.found
    assert remedy in first.mend


@pytest.mark.long
async def test_with_every_permission_there_is_no_problem_and_nothing_is_written(tmp_path: Path) -> None:
    async with github_world() as world:
        client = world.github(await permissions()(world))
        before = await world.issues()
        for allowed in ("", f'public_repositories = ["{SHOP}"]\n'):
            await world.control("PATCH", f"/repositories/{SHOP}", private=not allowed)
            config = FILING.replace("[github]", f"{allowed}[github]")
            found = await examine(make_case(tmp_path, config, token=TOKEN, github=client))
            assert problems(found) == []
            assert len(about(found, "permission")) == 2
        assert await world.issues() == before


@pytest.mark.long
async def test_permissions_for_ci_are_named(tmp_path: Path) -> None:
    config = f'{FILING}\n[ci]\nenabled = true\n[pulls]\nrepositories = ["{SHOP}"]\n'
    async with github_world() as world:
        for level, missing in (("none", ["Actions", "Workflows"]), ("write", [])):
            client = world.github(
                await permissions(actions=level, workflows=level, statuses="read")(world)
            )
            found = await examine(make_case(tmp_path, config, token=TOKEN, github=client))
            assert [
                each.found.partition(":")[0] for each in problems(about(found, "permission"))
            ] == missing


async def test_a_missing_token_is_a_problem_only_if_issues_are_on(tmp_path: Path) -> None:
    found = await only_problem(make_case(tmp_path, FILING), "token")
    assert "gh auth login" in found.mend
    assert problems(await examine(make_case(tmp_path))) == []
    trouble = "environment variable GITHUB_TOKEN: does not contain a valid token"
    assert (await only_problem(make_case(tmp_path, token_trouble=trouble), "token")).found == trouble
    without = make_case(tmp_path, "[filing]\nissues = true\n", token=TOKEN)
    assert "--github-repo" in (await only_problem(without, "repository")).mend


async def test_check_without_an_answer_from_github_is_unknown_and_names_the_address(
    tmp_path: Path,
) -> None:
    async with github_world() as world:
        await world.fault("FLT-02", times=1000)
        found = await examine(make_case(tmp_path, FILING, token=TOKEN, github=world.github()))
    assert problems(found) == []
    for check in ("token", "repository"):
        (finding,) = about(found, check)
        assert (finding.state, "can reach https://api.github.com" in finding.mend) == ("unknown", True)
    limited = github.explain(NotSent(Reason.RATE_LIMITED, "", 90), "token", "", make_case(tmp_path))
    assert limited.mend == "try again in 90 s"


async def test_services_without_a_repository_are_named(tmp_path: Path) -> None:
    config = f'[filing]\nissues = true\n[github.routes]\nshop = "{SHOP}"\n'
    node = NodeFacts(services=["shop", "db"])
    found = about(await examine(make_case(tmp_path, config, token=TOKEN, node=node)), "route")
    assert [(each.state, each.about) for each in found] == [("problem", "db")]
    found = about(await examine(make_case(tmp_path, FILING, token=TOKEN, node=node)), "route")
    assert [each.state for each in found] == ["ok"]


@pytest.mark.long
async def test_settings_of_pull_requests_without_an_effect_are_named(tmp_path: Path) -> None:
    for setting, named in (
        (f'repositories = ["{SHOP.upper()}"]\ncopilot = ["{SHOP}"]', []),
        ('repositories = ["acme/shpo"]', ["acme/shpo"]),
        (f'copilot = ["{SHOP}"]', [SHOP]),
        ('engine = ["agent"]', ["pulls.engine"]),
    ):
        found = await examine(make_case(tmp_path, f"{FILING}\n[pulls]\n{setting}\n", token=TOKEN))
        assert [each.about for each in about(found, "pulls")] == named


# Clocks and other machines.


@pytest.mark.long
@pytest.mark.parametrize(("seconds", "direction"), [(0, ""), (300, "behind"), (-300, "ahead")])
async def test_a_wrong_clock_is_found_with_that_of_github(
    tmp_path: Path, seconds: int, direction: str
) -> None:
    async with github_world() as world:
        await world.control("POST", "/clock", advance=seconds)
        (found,) = about(
            await examine(make_case(tmp_path, FILING, token=TOKEN, github=world.github())), "clock"
        )
    assert found.state == ("problem" if direction else "ok")
    assert direction in found.found


async def test_the_machine_with_the_wrong_clock_is_named(tmp_path: Path) -> None:
    cases: list[tuple[dict[str, float], dict[str, str]]] = [
        ({"bob": 0.1, "carol": 9000.0}, {"carol": "9000 s behind"}),
        ({"bob": 0.1, "carol": -400.0}, {"carol": "400 s ahead of"}),
        ({"bob": -400.0, "carol": -390.0}, {"": "390 s behind"}),
        ({"bob": -400.0, "carol": -390.0, "dave": 0.0}, {}),  # two against two
        ({"bob": 400.0}, {}),  # either pair may be right
    ]
    for clocks, wrong in cases:
        found = about(await examine(make_case(tmp_path, node=NodeFacts(clocks=clocks))), "clock")
        assert {
            each.about: each.found.removesuffix(" most clocks in the fleet") for each in problems(found)
        } == wrong
        if not wrong:
            assert [each.state for each in found] == ["unknown"]
    async with github_world() as world:
        facts, began = NodeFacts(clocks={"bob": 400.0}), time.time()
        (found,) = about(await examine(make_case(tmp_path, github=world.github(), node=facts)), "clock")
    seconds, _, words = found.found.partition(" ")
    assert (found.about, words) == ("bob", "s behind GitHub's clock")
    assert (
        abs(int(seconds) - 400) <= 1 + (time.time() - began) / 2
    )  # a date has whole seconds, and travels


def start_fleet(directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    make_fleet(directory, load_or_make(directory / "key"), "shop", 900, NOW)


async def test_connected_machines_are_counted_and_a_large_fleet_is_warned(tmp_path: Path) -> None:
    start_fleet(tmp_path / "state")
    cases = (
        (NodeFacts(), ["ok"]),
        (NodeFacts(others=2), ["problem"]),
        (NodeFacts(neighbours=["bob"], others=2, surplus=["mallory"]), ["problem"]),
        (NodeFacts(neighbours=["bob"], others=199), ["ok"]),
        (NodeFacts(neighbours=["bob"], others=200), ["ok", "ok"]),
    )
    texts: list[str] = []
    for facts, states in cases:
        found = about(await examine(make_case(tmp_path, node=facts)), "machines")
        assert [each.state for each in found] == states
        texts += [each.found for each in found]
    assert "adds traffic" in texts[-1]


async def test_a_crowd_of_strangers_is_a_problem_that_a_new_network_key_solves(tmp_path: Path) -> None:
    start_fleet(tmp_path / "state")
    facts = NodeFacts(neighbours=["bob"], others=1, crowded=True)
    (found,) = about(await examine(make_case(tmp_path, node=facts)), "machines")
    assert "old invitation" in found.found
    assert "aggregator rotate-key" in found.mend


async def test_dead_nodes_and_wrong_network_keys_are_found_by_connecting(tmp_path: Path) -> None:
    async with fleet_in(tmp_path / "fleet") as fleet:
        alice = await fleet.start("alice")

        async def find(psk: str, address: str) -> Finding:
            patience = PATIENCE if psk == PSK else 4
            return await try_addresses(
                [address], lambda each: probe(each, psk, key_of("carol"), patience)
            )

        wrong_key = await find(OTHER_PSK, alice.addresses[0])
        dead = await find(PSK, f"/ip4/127.0.0.1/tcp/9/p2p/{alice.peer_id}")
        right = await find(PSK, alice.addresses[0])
    assert [each.state for each in (wrong_key, dead, right)] == ["problem", "problem", "ok"]
    assert "different network key" in wrong_key.found
    assert "nothing is listening" in dead.found
    assert "start the node" in dead.mend


async def test_a_damaged_fleet_file_is_named_with_its_remedy(tmp_path: Path) -> None:
    state = make_case(tmp_path).places.directory
    fleet, marker, key = state / "fleet.json", state / "marker.key", state / "key"

    def edit(**changes: Any) -> None:
        fleet.write_bytes(msgspec.json.encode(msgspec.json.decode(fleet.read_bytes()) | changes))

    cases: list[tuple[Callable[[], object], Path, str]] = [
        (lambda: edit(id=bytes(32)), fleet, "cannot be used"),
        (lambda: fleet.write_text("{"), fleet, "is damaged"),
        (lambda: fleet.chmod(0o644), fleet, "other accounts can read the fleet's keys (mode 0644)"),
        (marker.unlink, marker, "is missing"),
        (lambda: key.write_bytes(b"x"), key, "is damaged"),
    ]
    for damage_file, path, words in cases:
        for each in (fleet, marker, key):
            each.unlink(missing_ok=True)
        start_fleet(state)
        damage_file()
        (found,) = about(await examine(make_case(tmp_path)), "machines")
        assert (found.about, words in found.found) == (str(path), True), found
        assert found.mend.split(" ")[0] in ("restore", "chmod", "copy")


# Files.


async def test_a_full_directory_is_a_problem(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def almost_nothing(_path: Path) -> int:
        return 1024

    monkeypatch.setattr(machine, "free_bytes", almost_nothing)
    assert "free some space" in (await only_problem(make_case(tmp_path), "directory")).mend


def damage(path: Path) -> None:
    with path.open("r+b") as file:
        file.seek(4 * 4096)
        file.write(b"\xd5" * 4096 * 4)


def set_other_version(path: Path) -> None:
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("UPDATE version SET number = 99")
        connection.commit()


def empty(path: Path) -> None:
    path.write_bytes(b"")


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "words", "remedy"),
    [
        (damage, "", "restore a backup"),
        (set_other_version, "version is 99", "run that version"),
        (empty, "no such table", "move it away"),
    ],
)
async def test_a_database_that_no_node_can_use_is_found_before_the_node_starts(
    tmp_path: Path, change: Callable[[Path], None], words: str, remedy: str
) -> None:
    case = make_case(tmp_path)
    path = case.places.directory / NAME
    open_writer(path).close()
    assert [each.state for each in about(await examine(case), "database")] == ["ok"]
    change(path)
    before = path.read_bytes()
    found = await only_problem(case, "database")
    assert words in found.found
    assert remedy in found.mend
    assert ([each.name for each in path.parent.iterdir()], path.read_bytes()) == ([NAME], before)


async def run_doctor(home: Home) -> list[dict[str, Any]]:
    """The findings for a user to whom owners and modes apply."""
    ran = await home.run("doctor", "--offline", "--json", wrap=without_powers)
    assert ran.code == int(any(each["state"] == "problem" for each in ran.json)), ran.err
    return ran.json


def states(found: Sequence[dict[str, Any]], check: str) -> list[str]:
    return [each["state"] for each in found if each["check"] == check]


@pytest.mark.long
async def test_a_directory_that_cannot_be_written_or_created_is_a_problem(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.config.write_text("")
    home.state.mkdir(mode=0o500)
    assert states(await run_doctor(home), "directory") == ["problem"]
    home.state.rmdir()
    os.chmod(tmp_path, 0o500)
    assert states(await run_doctor(home), "directory") == ["problem"]
    os.chmod(tmp_path, 0o700)


async def test_files_that_the_node_cannot_use_are_named_with_a_remedy_each(tmp_path: Path) -> None:
    case = make_case(tmp_path)
    state = case.places.directory
    for name, mode in {
        NAME: 0o600,
        "lock": 0,
        "marker.key": 0o400,
        ".leftover": 0,
        "state.db.v1.backup": 0,
    }.items():
        (state / name).touch()
        (state / name).chmod(mode)
    found = {Path(each.about).name: each.mend for each in problems(about(await examine(case), "file"))}
    assert found == {name: f"chmod 600 {state / name}" for name in ("lock", "marker.key")}
    found = {
        Path(each.about).name: each.mend
        for each in about(await examine(replace(case, user=OTHER)), "file")
    }
    assert found.keys() == {NAME, "lock", "marker.key"}
    assert all("chown" in remedy for remedy in found.values())


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "is_wrong"),
    [
        (0o1733, False),
        (0o3733, False),
        (0o700, False),
        (0o300, True),
        (0o777, True),
        (0o733, True),
        (0o1777, True),
        (0o755, True),
    ],
)
async def test_a_spool_that_others_can_list_or_empty_is_a_problem(
    tmp_path: Path, mode: int, is_wrong: bool
) -> None:
    case = replace(make_case(tmp_path), user=0)
    (spool,) = case.places.spools
    spool.mkdir()
    spool.chmod(mode)
    found = about(await examine(case), "spool")
    assert [each.state for each in found] == ["problem" if is_wrong else "ok"]
    if is_wrong:
        assert found[0].mend.startswith(f"chmod {'3733' if mode & 0o022 else '0700'}")


async def test_a_crowded_spool_is_a_problem_that_names_the_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node.ops.doctor.machine.CROWD", 10)
    case = make_case(tmp_path)
    (spool,) = case.places.spools
    spool.mkdir(mode=0o700)
    for number in range(10):
        (spool / str(number)).touch()
    assert f"-uid {os.getuid()} " in (await only_problem(case, "spool")).mend


@pytest.mark.parametrize("obstacle", ["owner", "parent", "mount"])
def test_a_spool_that_the_running_node_cannot_read_is_a_problem(tmp_path, monkeypatch, obstacle):
    case = make_case(tmp_path, node=NodeFacts(), environment={"AGGREGATOR_SPOOL": "spool"})
    (spool,) = case.places.spools
    spool.mkdir(mode=0o700)
    assert problems(check_spools(case)) == []
    with monkeypatch.context() as patched:
        if obstacle == "owner":
            case = replace(case, user=OTHER)
        elif obstacle == "parent":
            patched.setattr(Path, "lstat", Mock(side_effect=PermissionError))
        else:
            patched.setattr(os, "access", lambda *_: False)
        assert [each.about for each in problems(check_spools(case))] == [str(spool)]


async def test_a_spool_that_is_no_directory_is_a_problem(tmp_path: Path) -> None:
    case = make_case(tmp_path)
    case.places.spools[0].symlink_to(tmp_path)
    assert "is not a directory" in (await only_problem(case, "spool")).found


async def test_users_are_never_advised_to_change_files_of_the_service(tmp_path: Path) -> None:
    """A user runs a node beside the service. Sockets and spool of the service belong to another user."""
    case = replace(make_case(tmp_path), user=OTHER)
    (spool,) = case.places.spools
    spool.mkdir(mode=0o755)
    bound = bind(case.places.ingest, socket.SOCK_STREAM, 0o666)
    if os.getuid() == 0:
        os.chown(case.places.ingest, OTHER + 1, -1)
    found = await examine(case)
    bound.close()
    assert problems(found) == []
    assert about(found, "socket")[0].found.startswith("belongs to a node run by")
    assert str(spool) not in {each.about for each in found}
    named = load(tmp_path / "config.toml", {"AGGREGATOR_INGEST_SPOOL": str(spool)})
    assert "ingest.spool" in (await only_problem(replace(case, loaded=named), "spool")).mend


# Sockets.


async def socket_problems(case: Case) -> list[Finding]:
    return problems(about(await examine(case), "socket"))


async def test_a_socket_with_another_mode_group_or_kind_is_a_problem(tmp_path: Path) -> None:
    case = make_case(tmp_path, node=NodeFacts())
    places = case.places
    modes = ((places.ingest, 0o660), (places.datagram, 0o660), (places.control, 0o600))
    bound = [bind(path, socket.SOCK_STREAM, mode) for path, mode in modes]
    assert await socket_problems(case) == []
    for path, mode in modes:
        path.chmod(0o666)
        assert [each.about for each in await socket_problems(case)] == [str(path)]
        path.chmod(mode)
    group = next(each.gr_name for each in grp.getgrall() if each.gr_gid != places.ingest.stat().st_gid)
    found = await socket_problems(
        make_case(tmp_path, f'[ingest]\ngroup = "{group}"\n', node=NodeFacts())
    )
    assert [each.about for each in found if f"not {group}" in each.found] == [
        str(places.ingest),
        str(places.datagram),
    ]
    for shared in (0o777, 0o1777):
        os.chmod(tmp_path, shared)
        assert "any account can replace" in (await socket_problems(case))[0].found
    os.chmod(tmp_path, 0o700)
    found = await socket_problems(
        make_case(tmp_path, '[ingest]\nsocket_mode = "0666"\n', node=NodeFacts())
    )
    assert (found[-1].about, "cannot enter" in found[-1].found) == (str(tmp_path), True)
    for each in bound:
        each.close()
    assert {each.found for each in await socket_problems(case)} == {
        "does not exist, although the node is running"
    }
    places.control.write_text("")
    assert "is not a socket" in (await socket_problems(case))[-1].found


async def test_a_taken_port_for_sentry_sdks_is_a_problem(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        case = make_case(tmp_path, f'[sentry]\nlisten = "{address}"\n')
        found = await only_problem(case, "sentry")
        assert (found.about, "config set sentry.listen" in found.mend) == (address, True)
    assert about(await examine(case), "sentry")[0].state == "ok"
    running = replace(case, node=NodeFacts(sentry="sentry.listen: it is taken: choose another one"))
    assert about(await examine(running), "sentry")[0].mend == "choose another one"


async def test_the_mode_of_a_socket_from_systemd_is_changed_in_its_unit(tmp_path: Path) -> None:
    case = make_case(tmp_path, node=NodeFacts())
    places = replace(case.places, passed=frozenset({"ingest", "datagram"}))
    bound = [
        bind(path, socket.SOCK_STREAM, 0o640)
        for path in (places.ingest, places.datagram, places.control)
    ]
    remedies = {each.about: each.mend for each in await socket_problems(replace(case, places=places))}
    for each in bound:
        each.close()
    assert "systemctl edit error-aggregator.socket`" in remedies[str(places.ingest)]
    assert "systemctl edit error-aggregator-datagram.socket`" in remedies[str(places.datagram)]
    assert remedies[str(places.control)].startswith("restart the node")


async def test_users_who_cannot_create_the_sockets_learn_where_to_put_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The chosen directory may belong to another user, as /run does."""

    def deny(*_: object, **__: object) -> None:
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))

    def refuse(*_: object) -> bool:
        return False

    monkeypatch.setattr(Path, "mkdir", deny)
    with pytest.raises(SocketError, match=OTHER_PLACE):
        bind(tmp_path / "run" / "control.sock", socket.SOCK_STREAM, 0o600)
    monkeypatch.undo()
    monkeypatch.setattr(os, "access", refuse)
    assert {each.mend for each in sockets.check_sockets(make_case(tmp_path))} == {OTHER_PLACE}


# Programs of this user.


def deny_connection(_path: Path) -> PermissionError:
    return PermissionError(errno.EACCES, "Permission denied")


def test_only_the_group_of_the_service_is_recommended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "ingest.sock"
    path.touch()
    os.chown(path, -1, os.getgid() or 65534)
    monkeypatch.setattr(sockets, "try_to_connect", deny_connection)
    environment = {"AGGREGATOR_SOCKET": str(path)}
    # this may be the private group of another user
    (found,) = sockets.check_client(environment, path, running=False)
    assert (found.state, "usermod" in found.mend, "ingest.group" in found.mend) == (
        "problem",
        False,
        True,
    )
    monkeypatch.setattr(sockets, "SYSTEM_SOCKET", str(path))
    assert "usermod -aG" in sockets.check_client(environment, path, running=False)[0].mend


def test_doctor_does_not_advise_to_open_the_runtime_folder_of_another_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_path: str, _mode: int) -> bool:  # as after `su`
        return False

    monkeypatch.setattr(sockets, "try_to_connect", deny_connection)
    monkeypatch.setattr(os, "access", refuse)
    (found,) = sockets.check_client({"XDG_RUNTIME_DIR": str(tmp_path)}, tmp_path, running=False)
    assert f"XDG_RUNTIME_DIR is {tmp_path}, which belongs to another account" in found.found
    assert "chmod" not in found.mend


def test_programs_that_use_another_socket_or_spool_are_a_problem(tmp_path: Path) -> None:
    here, elsewhere = tmp_path / "here.sock", {"AGGREGATOR_SOCKET": str(tmp_path / "other.sock")}
    (found,) = sockets.check_client(elsewhere, here, running=True)
    assert (found.state, f"AGGREGATOR_SOCKET={here}" in found.mend) == ("problem", True)
    assert sockets.check_client(elsewhere, here, running=False) == []
    own = {"AGGREGATOR_SPOOL": str(tmp_path / "mine")}
    assert sockets.check_client_spool(own, [str(tmp_path / "mine")]) == []
    assert sockets.check_client_spool(own, []) == []
    assert sockets.check_client_spool(own | {"AGGREGATOR_ON_ABSENT": "drop"}, ["/elsewhere"]) == []
    (found,) = sockets.check_client_spool(own, ["/elsewhere"])
    assert "AGGREGATOR_SPOOL=/elsewhere" in found.mend


# The command.


@pytest.mark.long
async def test_a_running_node_examines_itself(tmp_path: Path) -> None:
    home = Home(tmp_path)
    async with serving(some_view(tmp_path), home.socket):
        online = (await home.run("doctor", "--json")).json
        offline = (await home.run("doctor", "--offline", "--json")).json
    assert [each["state"] for each in online if each["found"] == "as told"] == ["ok"]
    assert [each["state"] for each in offline if each["found"] == "as told"] == ["unknown"]
    alone = await home.run("doctor", "--offline")
    assert f"node {home.socket}: is not running here" in alone.out
    assert "1 problem found." in alone.out  # there is no token
    home.socket.touch()
    dead = await home.run("doctor", "--offline", "--json")
    assert (dead.code, states(dead.json, "node")) == (1, ["problem"])


@pytest.mark.parametrize(
    ("error", "state", "found", "remedy"),
    [
        (Unreachable("S", "no node answers there"), "unknown", "is not running here", "aggregator node"),
        (
            Forbidden("S", "not for this user", "x"),
            "unknown",
            "belongs to another account",
            "sudo aggregator doctor",
        ),
        (
            Silent("S", "no answer within 9 s", "see its log"),
            "problem",
            "S: no answer within 9 s",
            "see its log",
        ),
        (
            Refused("the disk is full"),
            "problem",
            "is running, but cannot run its checks: the disk is full",
            "read the node's log",
        ),
    ],
)
def test_doctor_explains_why_a_node_cannot_examine_itself(
    tmp_path: Path, error: Unreachable | Refused, state: str, found: str, remedy: str
) -> None:
    finding = explain(Cli(socket=tmp_path / "c.sock", environment={}), error)
    assert (finding.state, finding.found, remedy in finding.mend) == (state, found, True)


@pytest.mark.long
async def test_a_refused_configuration_is_a_problem_with_its_setting(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.config.write_text("[bundle]\nthreshold = 0\n")
    ran = await home.run("doctor")
    assert ran.code == 1
    assert "config.toml: bundle.threshold is 0" in ran.out
    assert "1 problem" in ran.out


# Notifications.


async def test_a_command_that_cannot_run_is_a_problem(tmp_path: Path) -> None:
    program = tmp_path / "page"
    config = f'[notify]\ncommand = ["{program}", "x"]'
    assert (await only_problem(make_case(tmp_path, config), "notify")).about == str(program)
    program.write_text("#!/bin/sh\n")
    assert (await only_problem(make_case(tmp_path, config), "notify")).mend == f"chmod a+x {program}"
    program.chmod(0o755)
    assert problems(await examine(make_case(tmp_path, config))) == []


async def test_a_webhook_without_https_or_in_a_readable_file_is_a_problem(tmp_path: Path) -> None:
    credentials = tmp_path / "credentials"
    credentials.mkdir()
    (credentials / "notify-webhook").write_text("http://example.org")
    case = make_case(tmp_path, environment={"CREDENTIALS_DIRECTORY": str(credentials)})
    assert "https" in (await only_problem(case, "notify")).mend
    case = make_case(tmp_path, '[notify]\nwebhook = "https://example.org/x"')
    file = tmp_path / "config.toml"
    file.chmod(0o644)
    assert (await only_problem(case, "notify")).mend == f"chmod 600 {file}"
    other = replace(case, user=OTHER)  # the user of the service, who could no longer read a file of root
    assert "chmod" not in about(await examine(other), "notify")[0].mend
    file.chmod(0o600)
    assert problems(await examine(case)) == []
