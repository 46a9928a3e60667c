"""The name of an error: `s1-` and 32 hex digits, which depend only on the record.

The names must not change after a release, because every known error would be filed again.

Begin with `s1`, which hashes `frames` and `message`. `title` words the error for people.
"""

from aggregator.signature.explain import explain
from aggregator.signature.s1 import Signed, raised_at, sign, sign_in_steps

__all__ = ["Signed", "explain", "raised_at", "sign", "sign_in_steps"]
