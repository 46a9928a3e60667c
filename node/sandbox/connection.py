"""Talk to the runner. No answer can be trusted, because programs of the repository run beside it."""

import socket
from array import array
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import BinaryIO

import msgspec
import trio
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.base.text import UNREADABLE, brief
from aggregator.pulls.checks.comparison import CheckRun
from aggregator.pulls.checks.tools import add_pip_upgrade
from aggregator.pulls.fix import Change, Checked, Fix, Load
from aggregator.pulls.fixers.engine import ENGINE
from node.sandbox.network.gateway import Gateway
from node.sandbox.start import SandboxError, SandboxSetupError

MIB = 1024**2
MAX_ANSWER = 16 * MIB
MAX_TOOLBOX = 512 * MIB
# The runner sends no more. A forged answer beyond these would block the node for many seconds.
MAX_CHANGES, MAX_PATH, MAX_OUTPUT = 1000, 4096, 16 * 1024
_ANCILLARY_BYTES = 2048  # This is enough for the 253 descriptors that one message can carry.


class Answer(msgspec.Struct, frozen=True):
    """One line of the runner."""

    error: str = ""
    lacks_python: bool = False
    run: CheckRun = CheckRun(False)
    checked: Checked | None = None
    rewritten: frozenset[str] = frozenset()
    content: bytes = b""
    other_python: str = ""


class Connection:
    """The methods raise `SandboxError`, and `EOFError` if the runner has ended.

    `secrets`: variables that only `edit` gets. `hide` takes secrets out of a text. `seconds`: until the sandbox ends.
    `toolbox`: the archive that `edit` gets. `gateway` is told when an engine starts and ends.
    """

    def __init__(
        self,
        stream: trio.SocketStream,
        secrets: Mapping[str, str],
        hide: Callable[[str], str],
        seconds: float,
        toolbox: BinaryIO | None,
        gateway: Gateway | None,
    ) -> None:
        self._toolbox, self._gateway = toolbox, gateway
        self._stream, self._secrets, self._hide = stream, secrets, hide
        self.seconds, self._end = seconds, trio.current_time() + seconds
        self.lacks_python, self.other_python = False, ""

    @property
    def seconds_left(self) -> float:
        return self._end - trio.current_time()

    async def begin(
        self, job: Mapping[str, object], archive: Path, opened: AsyncExitStack
    ) -> list[trio.SocketListener]:
        """Returns the runner's sockets for the job's `ports`, which `opened` closes.

        They can be trusted, because no program of the repository has run yet.
        """
        await self._stream.send_all(msgspec.json.encode(job) + b"\n")
        async with await trio.open_file(archive, "rb") as file:
            while part := await file.read(MIB):
                await self._stream.send_all(part)
        try:
            first, passed, *_ = await self._stream.socket.recvmsg(
                1, _ANCILLARY_BYTES, socket.MSG_CMSG_CLOEXEC
            )
        except OSError:
            raise EOFError from None
        descriptors = [each for *_, data in passed for each in array("i", data)]
        listeners = [opened.enter_context(trio.socket.socket(fileno=each)) for each in descriptors]
        try:
            answer = decode_answer(first + await self._receive())
        except SandboxError as error:
            raise SandboxSetupError(str(error)) from None
        self.lacks_python, self.other_python = answer.lacks_python, answer.other_python
        return list(map(trio.SocketListener, listeners))

    async def open_copy(
        self, name: str, changes: Sequence[Change] = (), keeps_packages: bool = False
    ) -> None:
        """It replaces the last copy. Only one with the name `edit` can be edited.

        With `keeps_packages`, it takes over the Python packages of the last copy, unless that copy was edited.
        """
        decode_answer(await self._ask("open", name=name, changes=changes, keeps_packages=keeps_packages))

    async def fetch_toolbox(self, file: BinaryIO) -> None:
        """Write the copy's `$TMPDIR/toolbox` to `file`."""
        size = 0
        while part := decode_answer(await self._ask("read_toolbox", offset=size)).content:
            size += await trio.to_thread.run_sync(file.write, part)
            if size > MAX_TOOLBOX:
                raise SandboxError(f"the sandbox sent more than {MAX_TOOLBOX // MIB} MiB")

    async def _send_toolbox(self, file: BinaryIO) -> None:
        size = 0
        while part := await trio.to_thread.run_sync(file.read, MIB):
            decode_answer(await self._ask("write_toolbox", offset=size, content=part))
            size += len(part)

    async def run(self, commands: Sequence[Command], as_project: bool = False) -> CheckRun:
        """`as_project`: `python3` and `pip` are those of the project."""
        return await self._run("run", commands=commands, as_project=as_project)

    async def run_tests(self, commands: Sequence[Command], seconds: float | None = None) -> CheckRun:
        return await self._run("run_tests", commands=add_pip_upgrade(commands), seconds=seconds)

    async def load(self, load: Load) -> str:
        """The output if the file does not load."""
        run = await self.run(load.setup)
        if run.succeeded:
            run = await self._run("load", command=load.command)
        return "" if run.succeeded else run.output.strip() or "it failed without a message"

    async def edit(
        self, fix: Fix, as_project: bool, seconds: float | None = None
    ) -> tuple[Checked, frozenset[str]]:
        """`passed_after` says how the commands ended. Also returns the paths that tests had changed before."""
        is_our_agent = "AGENT_MODEL_NAME" in self._secrets
        gateway = self._gateway if fix.fixer == ENGINE else None
        if gateway:
            # Our agent may first have to install itself, which is safe unless the copy has an earlier change.
            gateway.on_engine_start(is_trusted=is_our_agent and not fix.changes)
        if self._toolbox:
            await self._send_toolbox(self._toolbox)
        line = await self._ask(
            "edit",
            fix=replace(fix, resolver=None, toolbox=None),
            secrets={**self._secrets, **(gateway.network.engine_variables if gateway else {})},
            as_project=as_project,
            seconds=seconds,
        )
        sent = read_answer(line, fix.only)
        if gateway:
            gateway.on_engine_end(has_failed=not sent.passed_after)
        edited = Checked(
            True,
            sent.passed_after,
            sent.changes,
            self._hide(sent.output),
            explanation=sent.explanation,
            left_out=sent.left_out,
            cents=sent.cents and max(0, sent.cents),
            usage=sent.usage[:MAX_OUTPUT],
            is_model_away=sent.is_model_away and is_our_agent,
            is_truncated=sent.is_truncated and is_our_agent,
        )
        return edited, decode_answer(line).rewritten

    async def _run(self, action: str, **arguments: object) -> CheckRun:
        run = decode_answer(await self._ask(action, **arguments)).run
        sizes = (len(name) + len(each.message) for name, each in (run.tests or {}).items())
        texts = run.output, run.earlier, *map("".join, run.printed_failures)
        if max(map(len, texts)) > MAX_OUTPUT or any(size > MAX_PATH for size in sizes):
            raise SandboxError("the sandbox sent an answer that is too large")
        return replace(run, output=self._hide(run.output))  # before a reason cuts a secret in two

    async def _ask(self, action: str, **arguments: object) -> bytes:
        await self._stream.send_all(msgspec.json.encode((action, arguments)) + b"\n")
        return await self._receive()

    async def _receive(self) -> bytes:
        answer = bytearray()
        while not answer.endswith(b"\n"):
            part = await self._stream.receive_some(MIB)
            if not part:
                raise EOFError
            answer += part
            if len(answer) > MAX_ANSWER:
                raise SandboxError(f"the sandbox sent more than {MAX_ANSWER // MIB} MiB")
        return bytes(answer)


def decode_answer(line: bytes) -> Answer:
    try:
        answer = msgspec.json.decode(line, type=Answer)
    except UNREADABLE as error:
        raise SandboxError(f"the sandbox sent no valid answer: {brief(error)}") from None
    if answer.error:
        raise SandboxError(brief(answer.error))
    return answer


def read_answer(line: bytes, only: Sequence[str] = ()) -> Checked:
    answer = decode_answer(line)
    if answer.checked is None:
        raise SandboxError("the sandbox sent no valid answer: it lacks the changes")
    if is_too_large(answer.checked):
        raise SandboxError("the sandbox sent an answer that is too large")
    for change in answer.checked.changes:
        if not is_safe(change.path):
            raise SandboxError(
                f"the fix changes {brief(repr(change.path))}, which is not a file in the repository"
            )
        if only and change.path not in only:
            raise SandboxError(f"the sandbox sent a forged change of {brief(repr(change.path))}")
    return answer.checked


def is_too_large(checked: Checked) -> bool:
    texts = (checked.output, checked.output_before, checked.explanation, checked.load_failure)
    return (
        len(checked.changes) > MAX_CHANGES
        or any(len(change.path) > MAX_PATH for change in checked.changes)
        or any(len(path) > MAX_PATH for path in checked.left_out)
        or any(len(text) > MAX_OUTPUT for text in texts)
    )


def is_safe(path: str) -> bool:
    """Whether `path` names a file below the repository's folder, and not one of git itself."""
    parts = path.lower().split("/")
    return {"", ".", "..", ".git"}.isdisjoint(parts)
