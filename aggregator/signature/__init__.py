"""The name of an error: `s1-` and 32 hex digits, which depend only on the record.

The names must not change after a release, because every known error would be filed again.

Begin with `s1`, which hashes `frames` and `message`. `title` words the error for people.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from aggregator.signature.explanation import explain
    from aggregator.signature.s1 import Signed, raised_at, sign, sign_in_steps

__all__ = ["Signed", "explain", "raised_at", "sign", "sign_in_steps"]


def __getattr__(name: str) -> object:
    """Load the rules for messages on first use, because a command that prints a stack trace needs only `frames`."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    if name == "explain":
        from aggregator.signature import explanation as module
    else:
        from aggregator.signature import s1 as module
    return getattr(module, name)
