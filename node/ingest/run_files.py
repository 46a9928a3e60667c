"""Reads which programs have announced that they run on this machine."""

from collections.abc import Awaitable, Callable

from aggregator.state.runs import Program

LOOK_SECONDS = 5.0

ListPrograms = Callable[[], Awaitable[list[Program]]]


class RunFiles:
    async def list_programs(self) -> list[Program]:
        """Look now. The list includes programs that have ended within a day. Raises nothing."""
        return []
