"""Says in plain words how a command ended: `nightly-backup.sh failed`, `tar: /data: Cannot open`.

The name of the program and the line that says what went wrong decide which error it is.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
from itertools import pairwise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

BY_SIGNAL = 128  # a shell adds the number of a signal to it
DEPTH = 8  # commands that start each other
LATER_LINES = 10  # after a shell has named the program that was killed
MESSAGE_LINES = 20  # before the first frame of JavaScript and Java
TIMED_OUT = 124  # exit status of `timeout`
OFTEN_TIMEOUT = "it may have timed out"
PERHAPS_MEMORY = "the machine may have run out of memory"

# Commands that run another one, and those that run a script.
_STARTERS = re.compile(
    r"^(?:env|nice|ionice|timeout|sudo|doas|flock|nohup|setsid|stdbuf|time|chrt|taskset|systemd-run|systemd-inhibit|xvfb-run)$"
)
_INTERPRETERS = re.compile(
    r"^(?:(?:ba|da|z|k|a)?sh|(?:python|pypy|perl|ruby|php|lua)[\d.]*|node(?:js)?|deno|bun|java|Rscript|julia|tclsh)$"
)
# Options of interpreters that another argument belongs to.
_WITH_VALUE = frozenset(
    "-cp -classpath --class-path -p --module-path -W -X -o -O -r --require -I".split()  # noqa: SIM905
)
# One of the first lines of a stack trace, in each language that the node reads.
_IN_TRACE = re.compile(
    r"^(?:[ +|]{0,80}(?:Exception Group )?Traceback \(most|  File \"|panic: |fatal error: |thread '|\s{1,40}at \S"
    r"|\S.{0,1024}?:\d{1,9}:in [`'])"
)
# Programs that print a stack trace only about themselves. A shell script may go on after the one of a command.
_PRINTS_TRACES = re.compile(
    r"^(?:(?:python|pypy|ruby)[\d.]*|node(?:js)?|deno|bun|java|.{1,255}\.(?:py|rb|[cm]?js|ts))$"
)
_SPEAKER = re.compile(r"^([a-z][\w.+\-]{0,99}): ")  # as in `ls: cannot access /data`
_RUNS_TEXT = re.compile(r"^-[a-z]{0,5}c$")  # as `sh -ec 'tar x'`
_SETS_OPTION = re.compile(r"^-[A-Za-z]{0,8}[oO]$")  # as `bash -euo pipefail`
# These options give an interpreter its code directly, or make it read the code from standard input.
_HAS_NO_SCRIPT = re.compile(
    r"^(?:\S+ -|[a-z]{0,2}sh -[a-z]{0,5}s[a-z]{0,5}|(?:perl|ruby)\S* -[alnpw0-9]{0,5}[eE](?s:.*)|php\S* -r"
    r"|(?:python|pypy)\S* -[BEIOSbsu]{0,5}c(?s:.*)"
    r"|(?:node|nodejs|bun) (?:-pe?|--(?:eval|print)(?:=.*)?)|deno eval)$"
)

_SIGNALS = {
    signal.SIGSEGV: ("crashed", "invalid memory access (SIGSEGV)"),
    signal.SIGBUS: ("crashed", "invalid memory access (SIGBUS)"),
    signal.SIGILL: ("crashed", "illegal instruction (SIGILL)"),
    signal.SIGFPE: ("crashed", "arithmetic error, such as division by zero (SIGFPE)"),
    signal.SIGABRT: ("crashed", "aborted (SIGABRT)"),
    signal.SIGSYS: ("was killed", "forbidden system call (SIGSYS)"),
    signal.SIGXCPU: ("was killed", "CPU time limit exceeded (SIGXCPU)"),
    signal.SIGXFSZ: ("was killed", "file size limit exceeded (SIGXFSZ)"),
    signal.SIGALRM: ("was killed", "timer expired (SIGALRM)"),
    signal.SIGQUIT: ("was killed", "quit signal (SIGQUIT)"),
}

_ESCAPES = re.compile(
    r"\x1b(?:\[[0-9;?]{0,32}[A-Za-z]|\][^\x07\x1b]{0,256}(?:\x07|\x1b\\)|[()][A-Z0-9])"
)
_SAYS_ERROR = re.compile(
    r"(?i:error|fail|fatal|can(?:no|')t|could ?n[o']t|unable|denied|refused|no such"
    r"|not (?:found|permitted|allowed|supported|a )|no space|unknown|invalid|illegal|missing|unbound"
    r"|unexpected|unrecognized|abort|panic|timed out|too (?:many|long|large)|is a directory|read-only|exists"
    r"|broken pipe|reset by|unreachable|killed|corrupt|violat|exception|exceeded|busy|expired)"
)
# These lines only repeat that something failed, or say where to read more.
_SAYS_LITTLE = re.compile(
    r"^(?:make(?:\[\d+\])?: (?:\*\*\* \[|Leaving )|npm (?:ERR!|error) (?:A complete log|\s|code |errno |path )"
    r"|tar: (?:Exiting with failure|Error is not recoverable)|rsync error: .{0,99}see previous errors"
    r"|error: (?:[Rr]ecipe |aborting due to )|BEGIN failed|dmesg\(1\) may |exit status \d+$|Try '|See '|[Uu]sage: "
    r"|Node\.js v\d|note: run with |\s{0,20}(?:\d{1,3}: 0x|at |\^)"
    r"|The error aggregator will attempt|An error occurred and has been automatically|aggregator exec: )"
)
# The beginning of a line that is left out: `backup.sh: line 3: `, `curl: (7) `, `ERROR: `.
_BEFORE = re.compile(
    r"^(?:\S{1,255}: (?:line )?\d{1,9}: |curl: \(\d{1,3}\) |make: \*\*\* |Caused by: |E: "
    r"|(?i:\[?(?:error|fatal|critical)\]?:? ))(?=\S)"
)
# A shell says so if a signal ended one of its commands.
_ENDED = re.compile(
    r"^(?:.{0,255}: line \d{1,9}: )?\s{0,9}\d{1,9} (?P<how>Killed|Aborted|Segmentation fault|Bus error)"
    r"(?: +\(core dumped\))? +(?P<command>\S.*)$"
)
_PLAIN = re.compile(r"^[\w./+\-]{1,255}$")  # a path, a module or a class
_ASSIGNMENTS = re.compile(
    r"""^(?>(?:\w{1,128}+=(?>(?:"(?>(?:[^"\\]|\\.)*)"|'[^']*+'|\\.|\S)*) ++(?=\S))+)"""
)  # before a command
_TIME = re.compile(r"\[?\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[\d.,]{0,12}(?:Z|[+-]\d\d:?\d\d)?\]?:? ")


def name_program(arguments: Sequence[str]) -> str:
    """`nightly.sh` for `timeout 60 bash -e /opt/nightly.sh`. Empty if a shell runs a text that has no name."""
    arguments = _leave_out_starters(arguments)
    name = os.path.basename(arguments[0])
    if not _INTERPRETERS.match(name):
        return name
    for before, argument in pairwise(arguments):
        if _HAS_NO_SCRIPT.match(f"{name} {argument}"):  # further arguments are data, and may be secrets
            return ""
        if _RUNS_TEXT.match(before) or (before == "-e" and not os.path.isfile(argument)):
            return ""
        is_value = before in _WITH_VALUE or (name.endswith("sh") and _SETS_OPTION.match(before))
        if not argument.startswith("-") and not is_value:
            # Anything else may be code or the value of an option, and its end alone may not look like a secret.
            is_plain = _PLAIN.match(argument) and ("=" in before or not before.startswith("--"))
            return os.path.basename(argument) if is_plain or os.path.isfile(argument) else ""
    return name


def find_stack_trace(arguments: Sequence[str], lines: Sequence[str]) -> Sequence[str]:
    """The end of `lines`, if it may contain the stack trace that says why the command ended.

    A script may go on after the stack trace of one of its commands, and fail elsewhere.
    """
    start = next((number for number, line in enumerate(lines) if _IN_TRACE.match(line)), None)
    if start is None:
        return ()
    if not _PRINTS_TRACES.match(os.path.basename(_leave_out_starters(arguments)[0])):
        speaker = _SPEAKER.match(find_error_line(lines))
        if speaker and shutil.which(speaker[1]):
            return ()
    return lines[max(0, start - MESSAGE_LINES) :]


def _leave_out_starters(arguments: Sequence[str]) -> Sequence[str]:
    """`bash x.sh` for `timeout 60 nice bash x.sh`."""
    for _ in range(DEPTH):
        if not _STARTERS.match(os.path.basename(arguments[0])):
            break
        inner = range(1, len(arguments))
        start = next((index for index in inner if _is_command(arguments[index])), 0)
        arguments = arguments[start:]
    return arguments


def _is_command(argument: str) -> bool:
    return not argument.startswith("-") and "=" not in argument and shutil.which(argument) is not None


def describe(
    name: str, status: int, lines: Sequence[str], ran_out_of_memory: bool = False
) -> tuple[str, str]:
    """Type and message of how the program `name` ended. `lines` is the end of what it printed to standard error.

    A negative status is that of a signal. A shell adds 128 to the signal that ended its last command.
    """
    number = -status if status < 0 else status - BY_SIGNAL
    if number == signal.SIGKILL:
        return _describe_killed(name, _find_killed(lines), ran_out_of_memory)
    said = find_error_line(lines)
    if said and status > 0:
        speaker, _, reason = said.partition(": ")
        speaker = os.path.basename(speaker)
        is_known = speaker == name.partition(" ")[0] or _INTERPRETERS.match(speaker)
        return f"{name} failed", reason if is_known and reason else said
    if number in _SIGNALS:
        ending, reason = _SIGNALS[signal.Signals(number)]
        return f"{name} {ending}", said if said and number == signal.SIGABRT else reason
    if status < 0:
        return f"{name} was killed", f"signal {number}"
    return f"{name} failed with status {status}", OFTEN_TIMEOUT if status == TIMED_OUT else ""


def _describe_killed(name: str, inner: str, ran_out_of_memory: bool) -> tuple[str, str]:
    """`inner`: the program that `name` had started and that was killed. Empty if it was `name` itself."""
    if inner and ran_out_of_memory:
        return f"{name} failed", f"{inner} ran out of memory and was killed (SIGKILL)"
    if inner:
        return f"{name} failed", f"{inner} was killed (SIGKILL); {PERHAPS_MEMORY}"
    if ran_out_of_memory:
        return f"{name} ran out of memory", "it was killed (SIGKILL)"
    return f"{name} was killed (SIGKILL)", PERHAPS_MEMORY


def _find_killed(lines: Sequence[str]) -> str:
    """The program that was killed, if a shell names it."""
    for line in reversed(lines[-LATER_LINES:]):
        found = _ENDED.match(line)
        if found and found["how"] == "Killed":
            return _name_words(found["command"])
    return ""


def _name_words(command: str) -> str:
    words = _ASSIGNMENTS.sub("", command).split()
    return name_program(words) or os.path.basename(words[0])


def find_error_line(lines: Sequence[str]) -> str:
    """The last line that says what went wrong, else the last line. Empty if there is none."""
    last = ""
    for line in reversed(lines):
        text = _ESCAPES.sub("", line).strip()
        if not text or _SAYS_LITTLE.match(text):
            continue
        if ended := _ENDED.match(text):
            return f"{_name_words(ended['command'])}: {ended['how']}"
        reason = _BEFORE.sub("", _TIME.sub("", text, count=1), count=1)
        if _SAYS_ERROR.search(text):
            return reason
        last = last or reason
    return last
