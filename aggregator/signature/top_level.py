"""Finds the frames of a Node.js program that only start it.

A stack has the top level of the file only until the first `await` or timer. So the first job of a loop has these
frames, and the later jobs do not.

The first job still becomes a separate error if another function lies between the top level and the loop, if a timer
calls the later jobs directly, or if the top level of an ES module is not recognised. `aggregator merge` joins the two.
"""

import re
from collections.abc import Sequence

from aggregator.records.record import Frame
from aggregator.signature.frames import APP, place_of
from aggregator.signature.minified import COMPILED, SCRIPTS

_OF_COMMONJS = ("Object.?", "Object.<anonymous>")
_UNNAMED = ("?", "<anonymous>", "")
_ENTRY_POINTS = ("main", "run", "start")
_PLAIN_CALL = re.compile(r"\A(?:void |new )?[\w$.]{1,200}+\(\)")


def without_top_level(frames: Sequence[Frame]) -> Sequence[Frame]:
    """`frames` from the function that the top level calls. A top level that is the last own frame stays."""
    starts = [index for index, frame in enumerate(frames[:-1]) if _is_script(frame)]
    own = [index for index in starts if place_of(frames[index]).rank == APP]
    if not own:
        return frames
    tops = [index for index in own if _is_commonjs_top(frames, index)]
    if not tops and _is_module_top(frames, own[0]):
        tops = own[:1]
    rest = frames[tops[-1] + 1 :] if tops else frames
    if not any(place_of(frame).rank == APP for frame in rest):
        return frames
    # The top level may call an unnamed function at once, which later jobs then have as their outermost frame.
    return rest[1:] if tops and len(rest) > 1 and _starts_program(rest) else rest


def _starts_program(frames: Sequence[Frame]) -> bool:
    is_own = all(place_of(frame).rank == APP for frame in frames[:2])
    return is_own and _is_script(frames[0]) and _is_module_top(frames, 0)


def _is_script(frame: Frame) -> bool:
    return frame.file.endswith((*SCRIPTS, *COMPILED)) and "://" not in frame.file.removeprefix("file://")


def _is_commonjs_top(frames: Sequence[Frame], index: int) -> bool:
    """An unnamed method has the same name, but the module loader does not call it."""
    is_loaded = not index or frames[index - 1].function.endswith("._compile")
    return is_loaded and frames[index].function in _OF_COMMONJS


def _is_module_top(frames: Sequence[Frame], index: int) -> bool:
    """The top level of an ES module has no name, and after an `await` it looks like any unnamed callback.

    It may also be the loop itself. So the module loader proves nothing, and only the form of the call decides.
    """
    frame = frames[index]
    if frame.function not in _UNNAMED or not all(
        each.file.startswith("node:") for each in frames[:index]
    ):
        return False
    called = next((each for each in frames[index + 1 :] if not each.file.startswith("node:")), frame)
    if called.function.rpartition(".")[2] in _ENTRY_POINTS:
        return True
    # A top level that awaits its call is in the stack of every job.
    return "await " not in frame.source and (frame.column == 1 or bool(_PLAIN_CALL.match(frame.source)))
