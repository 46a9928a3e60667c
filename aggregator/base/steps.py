"""Long work in small steps, so that a node can do other things between two of them.

Counts and decisions may change meanwhile. So loop over a copy, and ask again about each item.

A function with the return type `Slowly[T]` is a generator. It has a bare `yield` wherever it may be paused, and
returns a result of type `T`. Calling it does nothing until the generator is run:

- In another `Slowly` function, write `result = yield from work()`.
- In a trio task, write `result = await run_in_slices(work())`, which lets other tasks run about every 3 ms.
- In a test, write `result = finish(work())`, which never pauses.
"""

from collections.abc import Generator

type Slowly[T] = Generator[None, None, T]  # yields between two steps, and returns the result


def finish[T](work: Slowly[T]) -> T:
    """Do all of `work` at once."""
    while True:
        try:
            next(work)
        except StopIteration as end:
            return end.value
