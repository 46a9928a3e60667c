"""Adds the names of modules to a Python traceback that arrives as text.

The library names a frame after its module, `shop.cart`, but a traceback has only its file. The folder of the main
program tells where the packages begin. If the traceback does not show it, the files `__init__.py` do. Nothing is read.
"""

import os
import re
from collections import defaultdict

import trio

from aggregator.base import limits
from aggregator.reporters.python_names import name_module

PATIENCE = 2.0  # seconds; the sender chooses the paths, and a file system may hang
REMEMBERED = 4_096  # files; then all are forgotten

_FRAME = re.compile(r'(?m)^([ |]{2,80}File "(/[^"\n\0]{1,512}\.py)", line \d{1,9}, in )([\w<>]{1,256})$')
_AROUND = re.compile(r"/opentelemetry/|/contextlib\.py")  # a span puts its own frames first
_HEADER = "Traceback (most recent call last):\n"


class ModuleNames:
    def __init__(self) -> None:
        self._known: dict[str, str] = {}  # by file
        self._threads = defaultdict[int, trio.CapacityLimiter](
            lambda: trio.CapacityLimiter(1)
        )  # by user

    async def complete(self, text: str, user: int) -> str:
        """`text` with `shop.cart:total` in place of `total`."""
        if _HEADER not in text:
            return text
        frames = _FRAME.finditer(text.rpartition(_HEADER)[2])
        first = next((each for each in frames if not _AROUND.search(each[2])), None)
        main = first[2] if first and first[3] == "<module>" else ""
        root = "" if main.endswith("/__main__.py") else os.path.dirname(main)
        names = {main: "__main__"}
        unknown: list[str] = []
        for file in {file for _, file, _ in _FRAME.findall(text)[: limits.ALL_FRAMES]} - {main}:
            if root and file.startswith(f"{root.rstrip('/')}/"):
                names[file] = name_module(file, root)
            else:
                unknown.append(file)
        names |= await self._look_up(unknown, user)
        return _FRAME.sub(
            lambda frame: f"{frame[1]}{names[frame[2]]}:{frame[3]}" if names.get(frame[2]) else frame[0],
            text,
        )

    async def _look_up(self, files: list[str], user: int) -> dict[str, str]:
        if len(self._known) > REMEMBERED:
            self._known.clear()
        if new := [file for file in files if file not in self._known]:
            found = dict.fromkeys(new, "")
            with trio.move_on_after(PATIENCE):
                found = await trio.to_thread.run_sync(
                    lambda: {file: name_module(file, "") for file in new},
                    abandon_on_cancel=True,
                    limiter=self._threads[user],
                )
            self._known.update(found)
        return {file: self._known.get(file, "") for file in files}
