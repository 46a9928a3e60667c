"""Run programs within the limits of the sandbox."""

import contextlib
import ctypes
import errno
import os
import re
import resource
import signal
import struct
import subprocess
import tempfile
import time
from typing import Any, NamedTuple

COLOUR = re.compile(r"\x1b\[[\d;]*m")
# This matches a failed test of `node --test`, Go or Cargo, with the indented lines after it.
FAILURE = re.compile(
    r"^ {0,40}(?:not ok \d+ - |✖ (?!failing tests)|--- FAIL: |test (?=\S+ \.\.\. FAILED$))(?!.*# TODO)"
    r"(.{1,200}?)(?: \([\d.]+m?s\)| \.\.\. FAILED)?$((?:\n(?: .{0,300})?$){0,16})",
    re.MULTILINE,
)
FAILURES = 10
GRACE = 5  # seconds in which an interrupted engine can write its diagnosis
OUTPUT_BYTES = 16 * 1024
SEARCHED_BYTES = 16 * 1024**2
AROUND = 400  # characters on each side of a keyword
LOAD_SECONDS = 60  # a program without a `main` function may run for ever when it is loaded
# By processor: its number for seccomp, and the number of the system call `socket`.
SOCKET_CALLS = {"x86_64": (0xC000003E, 41), "aarch64": (0xC00000B7, 198)}
LOOK = 0.5  # seconds between two looks at the memory


class Refused(Exception):
    """The result cannot be used. The text says why."""


class Shell(NamedTuple):
    folder: str
    environment: dict[str, str]
    memory: int  # bytes of all programs in the sandbox
    seconds: float | None = None  # for all commands
    offline: bool = False
    keywords: tuple[str, ...] = ()  # the lines around them are kept, even if much output follows

    def run(self, commands: list[list[str]]) -> dict[str, Any]:
        """Run `commands` until one fails. Returns a `CheckRun` with the end of their output."""
        started, timed_out = time.monotonic(), False
        # Not in the room, which may be full.
        with tempfile.TemporaryFile(buffering=0, dir="/dev/shm") as output:
            try:
                passed = all(self.run_one(command, output, started) for command in commands)
            except TimeoutError:
                output.write(f"\nTimeoutError: it still ran after {self.seconds:.0f} s\n".encode())
                passed, timed_out = False, True
            cut = output.seek(max(0, output.seek(0, os.SEEK_END) - OUTPUT_BYTES))
            text = COLOUR.sub("", output.read(OUTPUT_BYTES).decode(errors="replace"))
            start = os.pread(output.fileno(), min(cut + AROUND, SEARCHED_BYTES), 0) if cut else b""
        earlier = COLOUR.sub("", start.decode(errors="replace"))
        # The two parts overlap, and the last line of the first part may end in the middle of a secret.
        failures = {} if passed else dict(FAILURE.findall(earlier.rpartition("\n")[0] + "\n.\n" + text))
        return {
            "earlier": find_excerpts(earlier, self.keywords),
            "printed_failures": list(failures.items())[:FAILURES],
            "succeeded": passed,
            "output": text,
            "timed_out": timed_out,
            "seconds": time.monotonic() - started,
        }

    def run_one(self, command: list[str], output: Any, started: float) -> bool:
        try:
            process = subprocess.Popen(  # noqa: S603
                command,
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                preexec_fn=forbid_sockets if self.offline else None,
            )
        except subprocess.SubprocessError:
            output.write(b"this machine cannot run it without network\n")
            return False
        except OSError as error:
            output.write(f"cannot run {command[0]}: {error.strerror}\n".encode())
            return False
        try:
            return self.wait(process, started) == 0
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

    def wait(self, process: subprocess.Popen[bytes], started: float) -> int:
        while self.seconds is None or time.monotonic() - started < self.seconds:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return process.wait(LOOK)
            if used_memory() > self.memory:
                raise Refused(
                    f"the programs in the sandbox need more than {self.memory // 1024**2:,} MiB of memory"
                )
        if not self.offline:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, signal.SIGINT)
                process.wait(GRACE)
        raise TimeoutError


def find_excerpts(text: str, keywords: tuple[str, ...]) -> str:
    excerpts = ""
    for keyword in filter(None, keywords):
        at = text.find(keyword)
        while at >= 0 and len(excerpts) < OUTPUT_BYTES:
            excerpts += text[max(0, at - AROUND) : at + AROUND] + "\n"
            at = text.find(keyword, at + AROUND // 2)
    return excerpts[:OUTPUT_BYTES]


def forbid_sockets() -> None:
    """Take the network from this process and its children. The systemd unit allows seccomp, but no new namespace."""
    processor, socket = SOCKET_CALLS[os.uname().machine]
    load, if_equal, if_at_least, answer = 0x20, 0x15, 0x35, 0x06
    rules = [  # operation, rules to skip if true, and if false, value
        (load, 0, 0, 4),
        (if_equal, 0, 5, processor),
        (load, 0, 0, 0),
        (if_at_least, 3, 0, 0x40000000),  # the calls of x32
        (if_equal, 2, 0, 425),  # io_uring_setup
        (if_equal, 1, 0, socket),
        (answer, 0, 0, 0x7FFF0000),  # allow
        (answer, 0, 0, 0x00050000 | errno.ENETUNREACH),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    prctl, no_new_privileges, set_seccomp = ctypes.CDLL(None).prctl, 38, 22
    zero, one, as_filter = map(ctypes.c_ulong, range(3))
    if prctl(no_new_privileges, one, zero, zero, zero) or prctl(
        set_seccomp, as_filter, program, zero, zero
    ):
        raise OSError("seccomp is not available")


def used_memory() -> int:
    """The memory that all programs here use together, without files that they share."""
    pages = 0
    for number in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{number}/statm") as file:
            _, resident, shared, *_ = map(int, file.read().split())
            pages += resident - shared
    return pages * resource.getpagesize()
