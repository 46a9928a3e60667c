"""Takes the invitation of a job from its environment. Only the node can tell whether the invitation is valid."""

import os
import re

from aggregator.client.settings import trim

VARIABLE = "AGGREGATOR_INVITATION"
MAX_BYTES = 64 * 1024
REMEDY = "set it to the output of `aggregator invite --light`, or to the path of a file with it"


class CannotStart(Exception):
    """The job gets no private node. The text names the cause and the fix, but no part of the invitation."""


def take_variable() -> str:
    """Return the variable, and hide it from the command unless it is a path, which an inner `exec` may need."""
    value = trim(os.environ.pop(VARIABLE))
    if os.path.isfile(path := os.path.expanduser(value)):
        os.environ[VARIABLE] = os.path.abspath(path)
    return value


def load_invitation(value: str) -> bytes:
    """Return the value itself, or the content of the file that it names. Raises `CannotStart`."""
    path = os.path.expanduser(value)
    if not os.path.exists(path):
        if re.search(r"ea\d+_[\w-]{32}", value):
            return os.fsencode(value)[:MAX_BYTES]
        if "/" not in value:  # It may be a part of an invitation, so it must not be printed.
            problem = "is neither an invitation nor a file" if value else "is empty"
            raise CannotStart(f"{VARIABLE} {problem}: {REMEDY}")
    try:
        # Opening a named pipe must not wait for a writer.
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            os.set_blocking(file.fileno(), True)
            return file.read(MAX_BYTES)
    except OSError as error:
        raise CannotStart(
            f"{VARIABLE} names {path!r}, which cannot be read ({error.strerror}): {REMEDY}"
        ) from None
