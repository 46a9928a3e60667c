"""Recognises exceptions that only follow from the failure of another process, as under torchrun."""

import re

from aggregator.output.raised import Raised

_LAUNCHER = re.compile(r"-packages/(?:accelerate|deepspeed|torch/distributed|horovod|torchx|lightning)/")
_SCRIPT = re.compile(r"(?m)^(\S{1,256}) FAILED$")
_CODE = re.compile(r"exitcode {1,9}: (-?\d{1,3})")
_SIGNAL = re.compile(r"\((SIG\w{1,9})\)")
_SIGNALS = {
    "-4": "SIGILL",
    "-6": "SIGABRT",
    "-7": "SIGBUS",
    "-8": "SIGFPE",
    "-9": "SIGKILL",
    "-11": "SIGSEGV",
}
_ARGUMENT = re.compile(r"'(?:[^']{0,999}/)?([^'/]{0,256})'")
# An exception ends a process with status 1.
_SILENT_END = re.compile(
    r"(?:killed by |with signal |<Signals\.)SIG(?!INT)|with (?:status|exit code) (?!1\b)\d"
)
_TRANSPORT = re.compile(r"gloo/transport/|NCCL error|TCPStore")
_PEER_LEFT = re.compile(
    r"Connection (?:closed|reset) by (?:remote )?peer|NCCL communicator was aborted|remote process exited"
    r"|ncclRemoteError|got signal: "
)
_KILLED = re.compile(
    r"SIG(?:KILL|TERM)|\b(?:Killed|Terminated)\b|\bsignal:? (?:9|15)\b|(?:exitcode:|status|code) (?:-9|-15|137|143)\b"
    r"|^(?:c10::)?Dist(?:Network|Store|Backend)Error|Command '?(?:\[')?srun|DataLoader worker \(pid"
)


def follows_kill(text: str) -> bool:
    """Whether a message only says that this process or one of its peers was killed."""
    return any(pattern.search(text) for pattern in (_KILLED, _PEER_LEFT, _TRANSPORT))


def is_launcher(raised: Raised) -> bool:
    """Whether a launcher says that one of its processes failed."""
    if raised.type == "CalledProcessError":
        return any(_LAUNCHER.search(frame.file) for frame in raised.frames)
    return raised.type in ("ChildFailedError", "ProcessExitedException")


def has_lost_peer(raised: Raised) -> bool:
    return raised.type == "KeyboardInterrupt" or bool(_PEER_LEFT.search(raised.message))


def explains(launcher: Raised, raised: Raised) -> bool:
    """Whether a process ended without a stack trace, and `raised` only says that it no longer answers."""
    return is_cut_off(raised) and is_launcher(launcher) and bool(_SILENT_END.search(launcher.message))


def is_cut_off(raised: Raised) -> bool:
    """Whether an exception only says that another rank no longer answers."""
    return bool(
        _PEER_LEFT.search(raised.message)
        or _TRANSPORT.search(raised.message)
        or raised.type in ("DistNetworkError", "DistStoreError")
    )


def describe_deepspeed_kill(line: str) -> str:
    """Return `train.py was killed by SIGKILL`, as for torchrun, or an empty text if the line reports no kill."""
    command, mark, code = line.rstrip().rpartition("] exits with return code = ")
    if not mark or not (name := "SIGTERM" if code == "-15" else _SIGNALS.get(code)):
        return ""
    words = _ARGUMENT.findall(command)
    script = next((each for each in words if not each.startswith(("python", "-"))), "a rank")
    return f"{script} was killed by {name}"


def summarise(raised: Raised) -> None:
    """Keep the script and its exit code from the table of torchrun. The rest differs in each run."""
    if raised.type == "ChildFailedError" and "Traceback (" not in raised.message:
        script, codes = _SCRIPT.search(raised.message), _CODE.findall(raised.message)
        signals = _SIGNAL.findall(raised.message.rpartition("Root Cause")[2])
        if script and codes:
            # If two processes end in the same second, the "root cause" may be the one that lost its peer.
            suspects = codes if codes[-1] == "1" else codes[-1:]
            signals = signals or [_SIGNALS[code] for code in suspects if code in _SIGNALS]
            ending = f"was killed by {signals[-1]}" if signals else f"failed with status {codes[-1]}"
            raised.message = f"{script[1].rpartition('/')[2]} {ending}"
