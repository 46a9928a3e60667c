"""Says in plain words how a command ended: `nightly-backup.sh failed`, `tar: /data: Cannot open`.

The name of the program and the line that says what went wrong decide which error it is.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import signal
from itertools import pairwise

from aggregator.output.failure import Failure, read_failure
from aggregator.output.lines import clean
from aggregator.output.reason import find_reason
from aggregator.reporters.exec.child import INTERPRETERS, STARTERS, is_command, leave_out_starters

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

BY_SIGNAL = 128  # a shell adds the number of a signal to it
LATER_LINES = 10  # after a shell has named the program that was killed
TIMED_OUT = 124  # exit status of `timeout`
OFTEN_TIMEOUT = "it may have timed out"
PERHAPS_MEMORY = "the machine may have run out of memory"

# Options of interpreters that another argument belongs to.
_WITH_VALUE = frozenset(
    "-cp -classpath --class-path -p --module-path -W -X -o -O -r --require -I".split()  # noqa: SIM905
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

# A shell says so if a signal ended one of its commands.
_ENDED = re.compile(
    r"^(?:.{0,255}: line \d{1,9}: )?\s{0,9}\d{1,9} (?P<how>Killed|Aborted|Segmentation fault|Bus error)"
    r"(?: +\(core dumped\))? +(?P<command>\S.*)$"
)
_PLAIN = re.compile(r"^[\w./+\-]{1,255}$")  # a path, a module or a class
_ASSIGNMENTS = re.compile(
    r"""^(?>(?:\w{1,128}+=(?>(?:"(?>(?:[^"\\]|\\.)*)"|'[^']*+'|\\.|\S)*) ++(?=\S))+)"""
)  # before a command
# These commands prepare a job or handle its output.
_HELPERS = frozenset(
    """
    . : [ cat cd chmod date echo exit export false kill logger mkdir printf rm set sleep source tee test touch trap true
    ulimit umask unset wait
    """.split()  # noqa: SIM905
)
_FOLDER = re.compile(r"^(?:~|\$\w{1,99}|\$\{\w{1,99}\})/")
_KEYWORDS = ("exec", "command", "if", "then", "else", "do", "{", "!")


def name_program(arguments: Sequence[str]) -> str:
    """`nightly.sh` for `timeout 60 bash -e /opt/nightly.sh`. Empty if a shell runs a text that has no name."""
    arguments = leave_out_starters(arguments)
    name = os.path.basename(arguments[0])
    if not INTERPRETERS.match(name):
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


def name_job(arguments: Sequence[str]) -> str:
    """`job.sh` for `sh -c 'cd /srv && ./job.sh | tee log'`: the last script, else the first program. May be empty."""
    arguments = leave_out_starters(arguments)
    texts = [text for option, text in pairwise(arguments) if _RUNS_TEXT.match(option)]
    if not texts or not arguments[0].endswith(("sh", "flock")):
        return ""
    scripts: list[str] = []
    programs: list[str] = []
    for words in _split_commands(texts[0]):
        if STARTERS.match(words[0]):  # after `cd`, we cannot find the script that it starts
            found = (
                n for n, word in enumerate(words) if n and (word.startswith("./") or is_command(word))
            )
            words = words[next(found, 0) :]
        path = _FOLDER.sub("/", words[0])
        if os.path.basename(path) in _HELPERS or not _PLAIN.match(path):
            continue
        if ("/" in path or is_command(path)) and (name := name_program(words)):
            (scripts if "." in name or path.startswith("./") else programs).append(name)
    return (scripts[-1:] or programs or [""])[0]


def _split_commands(text: str) -> list[list[str]]:
    """The words of each command in the text of a shell, without those that run only after a failure."""
    lexer = shlex.shlex(
        text.partition("<<")[0].replace("\\\n", " ").replace("\n", "\n;"),
        posix=True,
        punctuation_chars=True,
    )
    lexer.whitespace_split = True
    commands: list[list[str]] = [[]]
    try:
        for word in lexer:
            if word and not word.strip(";&|()"):
                commands.append([":"] if word == "||" else [])
            elif commands[-1] or not ("=" in word or word in _KEYWORDS):
                commands[-1].append(word)
    except ValueError:  # a quotation does not end
        return []
    return [words for words in commands if words]


def find_stack_trace(arguments: Sequence[str], lines: Sequence[str]) -> Sequence[str]:
    """The stack trace in standard error that says why the command ended."""
    return choose_stack_trace(arguments, read_failure(lines))


def choose_stack_trace(arguments: Sequence[str], failure: Failure) -> Sequence[str]:
    """A script may go on after the stack trace of one of its commands, and fail elsewhere."""
    if failure.trace is None:
        return ()
    lines = failure.trace.lines
    if not _PRINTS_TRACES.match(os.path.basename(leave_out_starters(arguments)[0])):
        speaker = _SPEAKER.match(failure.reason)
        is_quoted = failure.reason in lines and lines[-1].startswith(
            (" ", "\t", "}")
        )  # frames follow it
        if speaker and shutil.which(speaker[1]) and not is_quoted and not failure.trace.source:
            return ()
    return lines


def describe(
    name: str,
    status: int,
    lines: Sequence[str],
    ran_out_of_memory: bool = False,
    reason: str | None = None,
) -> tuple[str, str]:
    """Type and message of how the program `name` ended. `lines` is the end of what it printed to standard error.

    A negative status is that of a signal. A shell adds 128 to the signal that ended its last command. `reason`
    replaces the one in `lines`.
    """
    number = -status if status < 0 else status - BY_SIGNAL
    if number == signal.SIGKILL:
        return _describe_killed(name, _find_killed(lines), ran_out_of_memory)
    said = find_error_line(lines) if reason is None else _name_ended(reason)
    if said and status > 0:
        speaker, _, reason = said.partition(": ")
        speaker = os.path.basename(speaker)
        is_known = speaker == name.partition(" ")[0] or INTERPRETERS.match(speaker)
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
    return _name_ended(find_reason([clean(line) for line in lines]).text)


def _name_ended(reason: str) -> str:
    ended = _ENDED.match(reason)
    return f"{_name_words(ended['command'])}: {ended['how']}" if ended else reason
