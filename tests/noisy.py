"""One log statement with a name in it, which masking does not take for a value."""

from functools import cache
from itertools import product

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign

USERS = ["".join(each) for each in product("bdklmnrt", "aeiou", "bdklmnrt", "aeiou", "klmnr")]


def declined(user, **more):
    """The record for user number `user`."""
    return {"message": f"payment declined for user {USERS[user]}", "service": "shop", **more}


@cache
def signature_of(user):
    return sign(msgspec.convert(declined(user), ErrorRecord)).name
