"""Programs in containers report as `docs/reference/install.md` says. bubblewrap stands for the container engine."""

import errno
import os
import subprocess
import sys
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import trio
from ruamel.yaml import YAML

from aggregator.records.record import decode
from node.store.store import newest_samples
from tests.integration.kit import Running, ingesting
from tests.integration.programs import ROOT, SECONDS
from tests.needs import needs_root, needs_sandbox

EXAMPLES = ROOT / "configs" / "containers"
PYTHON = os.path.realpath(sys.executable)
GROUP = 970  # that may use the socket
FIRST = 300_000  # of the ids that a user namespace has on the host
MACHINE, CONTAINER = "gpu1", "3f2a9c"
PROGRAM = """
import os, socket, aggregator
with socket.socket(socket.AF_UNIX) as probe:
    print(probe.connect_ex(os.environ["AGGREGATOR_SOCKET"]))
aggregator.install("shop")
aggregator.capture(ValueError("in a container"))
assert aggregator.flush(60)
"""


class Container(NamedTuple):
    """The user, mounts and variables of a container."""

    user: int
    group: int
    groups: list[int]
    variables: dict[str, str]
    mounts: dict[str, str]  # folder in the container -> folder of the host
    read_only: set[str]  # folders in the container


def load(name: str, **variables: object) -> dict[str, Any]:
    text = (EXAMPLES / name).read_text()
    for variable, value in variables.items():
        text = text.replace(f"${{{variable}}}", str(value))
    return YAML(typ="safe", pure=True).load(text)  # pyright: ignore[reportUnknownMemberType]  # untyped


def read_compose() -> Container:
    (service,) = load("compose.yaml", AGGREGATOR_GROUP=GROUP, HOSTNAME=MACHINE)["services"].values()
    user, group = map(int, service["user"].split(":"))
    mounts = [volume.split(":") for volume in service["volumes"]]
    return Container(
        user,
        group,
        [int(each) for each in service["group_add"]],
        service["environment"],
        {target: source for source, target, *_ in mounts},
        {target for _, target, *mode in mounts if mode == ["ro"]},
    )


def read_kubernetes() -> Container:
    pod = load("kubernetes.yaml")["spec"]["template"]["spec"]
    rights, (container,) = pod["securityContext"], pod["containers"]
    sources = {volume["name"]: volume["hostPath"]["path"] for volume in pod["volumes"]}
    facts = {"spec.nodeName": MACHINE}
    return Container(
        rights["runAsUser"],
        rights["runAsGroup"],
        rights["supplementalGroups"],
        {
            each["name"]: each.get("value") or facts[each["valueFrom"]["fieldRef"]["fieldPath"]]
            for each in container["env"]
        },
        {mount["mountPath"]: sources[mount["name"]] for mount in container["volumeMounts"]},
        {mount["mountPath"] for mount in container["volumeMounts"] if mount.get("readOnly")},
    )


def enter(container: Container, host: Path) -> list[str]:
    """A command that runs the rest of its line as root in the container. `host`: has the sockets and the spool."""
    places = {"/run/error-aggregator": host, "/var/spool/error-aggregator": host / "spool"}
    system = ["/usr", "/bin", "/lib", "/lib64", os.path.realpath(sys.base_prefix)]
    folders = {parent for path in (*system, *container.mounts) for parent in Path(path).parents}
    command = ["bwrap", "--unshare-uts", "--hostname", CONTAINER, "--unshare-net", "--cap-add", "ALL"]
    for folder in sorted({*folders, Path("/app")}):
        command += ["--perms", "0755", "--dir", str(folder)]
    for path in system:
        command += ["--ro-bind-try", path, path]
    command += ["--ro-bind", str(ROOT / "aggregator"), "/app/aggregator"]
    for target, source in container.mounts.items():
        command += [
            "--ro-bind" if target in container.read_only else "--bind",
            str(places[source]),
            target,
        ]
    command += ["--clearenv", "--setenv", "PYTHONPATH", "/app"]
    for name, value in container.variables.items():
        command += ["--setenv", name, value]
    return command


def program_of(container: Container) -> list[str]:
    groups = ",".join(map(str, container.groups))
    rights = ["--reuid", str(container.user), "--regid", str(container.group)]
    rights += ["--groups", groups] if groups else ["--clear-groups"]
    return ["setpriv", *rights, PYTHON, "-c", PROGRAM]


def run(container: Container, host: Path) -> int:
    """Report an error from the container. Returns the error number of a connection to the socket."""
    command = [*enter(container, host), *program_of(container)]
    done = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=SECONDS)
    return int(done.stdout)


def run_in_user_namespace(container: Container, host: Path) -> int:
    """The same, but users and groups of the container have other numbers on the host."""
    wait = ["unshare", "--user", "--keep-caps", "sh", "-c", 'echo $$; read -r _; exec "$@"', "sh"]
    command = [*enter(container, host), *wait, *program_of(container)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        number = process.stdout.readline().strip()
        for kind in ("uid_map", "gid_map"):
            Path(f"/proc/{number}/{kind}").write_text(f"0 {FIRST} 65536")
        out, _ = process.communicate("\n", timeout=SECONDS)
        assert process.returncode == 0
        return int(out)


def prepare(directory: Path) -> None:
    """Give the folders of the sockets and of the spool the modes that the service gives them."""
    directory.chmod(0o755)
    (directory / "spool").mkdir()
    (directory / "spool").chmod(0o3733)


@asynccontextmanager
async def host(directory: Path) -> AsyncGenerator[Running]:
    """A node whose socket and spool have the modes and the group of the service."""
    prepare(directory)
    async with ingesting(directory, ingest__spool_interval=0.1) as node:
        os.chown(node.places.ingest, 0, GROUP)
        yield node


async def sender_of(node: Running) -> dict[str, Any]:
    """The context of the error, when it is counted."""
    await node.until(
        lambda: sum(node.counts().values()) == 1 and not node.ingest.batcher.sampler.waiting
    )
    await node.ingest.batcher.drain()
    (signature,) = node.counting.ledger.signatures()
    ((_, data),) = await node.store.read(lambda db: newest_samples(db, signature))
    return decode(data).context


@pytest.mark.parametrize("read", [read_compose, read_kubernetes])
@needs_root
@needs_sandbox
async def test_program_of_the_example_reports_to_the_node_of_its_host(
    tmp_path: Path, read: Callable[[], Container]
) -> None:
    async with host(tmp_path) as node:
        container = read()
        assert await trio.to_thread.run_sync(run, container, tmp_path) == 0
        context = await sender_of(node)
    assert context["host"] == MACHINE
    assert context["sender"]["uid"] == container.user


@pytest.mark.long
@needs_root
@needs_sandbox
async def test_errors_of_a_container_without_the_group_arrive_through_the_spool(tmp_path: Path) -> None:
    async with host(tmp_path) as node:
        container = read_compose()._replace(groups=[])
        assert await trio.to_thread.run_sync(run, container, tmp_path) == errno.EACCES
        assert (await sender_of(node))["sender"] == {"uid": container.user, "spooled": True}


@pytest.mark.long
@pytest.mark.parametrize(("mode", "connected"), [(0o660, errno.EACCES), (0o666, 0)])
@needs_root
@needs_sandbox
async def test_group_has_no_effect_in_a_user_namespace(
    tmp_path: Path, mode: int, connected: int
) -> None:
    async with host(tmp_path) as node:
        node.places.ingest.chmod(mode)
        container = read_compose()
        assert await trio.to_thread.run_sync(run_in_user_namespace, container, tmp_path) == connected
        assert (await sender_of(node))["sender"]["uid"] == FIRST + container.user


@pytest.mark.long
@needs_root
@needs_sandbox
async def test_errors_of_a_container_wait_until_the_node_runs(tmp_path: Path) -> None:
    async with host(tmp_path):
        pass
    assert await trio.to_thread.run_sync(run, read_compose(), tmp_path) != 0
    assert len(list((tmp_path / "spool").glob("*.spool"))) == 1
    async with ingesting(tmp_path) as node:
        assert (await sender_of(node))["sender"]["spooled"]
