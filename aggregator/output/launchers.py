"""Recognises exceptions that only follow from the failure of another process, as under torchrun."""

import re

from aggregator.output.raised import Raised

_LAUNCHER = re.compile(r"-packages/(?:accelerate|deepspeed|torch/distributed|horovod|torchx|lightning)/")
_SCRIPT = re.compile(r"(?m)^(\S{1,256}) FAILED$")
_CODE = re.compile(r"exitcode {1,9}: (-?\d{1,3})")
_SIGNAL = re.compile(r"\((SIG\w{1,9})\)")
_PEER_LEFT = re.compile(
    r"Connection (?:closed|reset) by (?:remote )?peer|NCCL communicator was aborted|remote process exited"
    r"|ncclRemoteError|got signal: "
)


def is_launcher(raised: Raised) -> bool:
    """Whether a launcher says that one of its processes failed."""
    if raised.type == "CalledProcessError":
        return any(_LAUNCHER.search(frame.file) for frame in raised.frames)
    return raised.type in ("ChildFailedError", "ProcessExitedException")


def has_lost_peer(raised: Raised) -> bool:
    return raised.type == "KeyboardInterrupt" or bool(_PEER_LEFT.search(raised.message))


def summarise(raised: Raised) -> None:
    """Keep the script and its exit code from the table of torchrun. The rest differs in each run."""
    if raised.type == "ChildFailedError" and "Traceback (" not in raised.message:
        script, codes = _SCRIPT.search(raised.message), _CODE.findall(raised.message)
        signals = _SIGNAL.findall(raised.message.rpartition("Root Cause")[2])
        if script and codes:
            ending = f"was killed by {signals[-1]}" if signals else f"failed with status {codes[-1]}"
            raised.message = f"{script[1].rpartition('/')[2]} {ending}"
