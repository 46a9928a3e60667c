"""The cause of an error, which many errors may share. Outages are found by it.

A signature contains the callers and masks the host. A cause does the opposite. It is the first of these:

1. the host and port of a failed connection, whichever library or language reports it
2. a full disk
3. the type, masked message and function of the innermost exception, unless a library's message is only a value

The cause of a machine's fault is its kind, so five machines with a GPU fault form an outage.

An error of a browser extension shares its cause with no other error. Its hash has a mark, by which every node knows
from the counts alone that the error gets no issue.

Only a hash of a cause is shared. Like a signature, it is made of redacted text, so a sample has the cause of its
record.
"""

import re
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.output.disk_space import says_disk_is_full
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_text
from aggregator.signature.extensions import is_from_extension
from aggregator.signature.frames import APP, place_of
from aggregator.signature.missing import find_missing, find_missing_in_database
from aggregator.signature.s1 import CI_FINGERPRINT, describe, digest, find_chain, is_fault, type_of
from aggregator.signature.templates import describe_codes, template_of

JOB_FINGERPRINT = "scheduled-job"  # its first part. A missed run has no known cause
HASH_BYTES = 8
EXTENSION_MARK = "ee"  # It stands before the usual digits, so no other hash has this length.
READ = 600  # characters of a message
EXCEPTIONS = 6  # of a chain

# These two are matched against type and message in lower case.
NO_CONNECTION = re.compile(
    r"connrefused|(?:actively|connection to \S{1,260}+) refused|failed to open tcp|getaddrinfo|translate host"
    r"|resolve host|refused (?:the |to )?connect"
    r"|connection[ _]?(?:refused|reset|timed out|failed|error|closed|lost)|connect ?(?:timeout|error|exception)"
    r"|(?:not|n't|failed to|unable to) (?:connect|establish|reach)|connect call failed|connecting to"
    r"|connection to server at|no route to host|unreach|econnreset|etimedout|dial tcp|read timed out"
)
# These failures of a connection or host name often name no address, so their cause is an exception.
_NO_ADDRESS = re.compile(
    r"gaierror|name or service not known|name resolution|enotfound|unknownhost|no such host|urlerror|timed out"
    r"|timeouterror|(?:read|pool)timeout|too many (?:clients|connections)|the database system is|has gone away"
    r"|closed (?:the )?connection|remotedisconnected|broken ?pipe"
)
# These are mistakes in the code, even if their message has a word such as `unreachable`.
_MISTAKE = re.compile(r"\A(?:assertion|attribute|index|key|name|reference|type|value)error\b")
_HOST = r"(?P<host>[\w.:\-]{1,253}+)"
_PORT = r"(?P<port>\d{2,5})\b(?!->|\.\d)"  # Go puts the own port before an arrow
# `pid:4242` and `worker.kt:42` only look like addresses
_NO_HOST = re.compile(
    r"\A(?:(?:.*[_.\-])?(?:[ptu]?id|errno|code|status|line|port|attempt|retry|thread|timeout)"
    r"|.*\.(?:py|go|[cm]?[jt]sx?|rb|rs|c|cc|cpp|cs|php|java|kt|scala|exs?|lua))\Z"
)
_ADDRESSES = tuple(
    re.compile(pattern)
    for pattern in (
        rf"host='{_HOST}', port={_PORT}",  # urllib3
        rf'(?:at|host|for) "{_HOST}"[^"]{{1,120}}?port {_PORT}',  # libpq, Ruby
        rf"\('{_HOST}', {_PORT}",  # asyncio
        rf"(?:to|host) {_HOST},? port {_PORT}",  # curl, ssh
        rf"`{_HOST}`:`{_PORT}",  # Prisma
        rf"\[{_HOST}\]:{_PORT}",
        rf"(?<=\s)(?P<host>::1):{_PORT}",  # Node.js
        r"(?:(?<![\w.:/\-])|(?<=//)|(?<=ipv4:)|(?<=\s/))"
        r"(?P<host>[a-z][\w.\-]{0,252}+|\d{1,3}(?:\.\d{1,3}){3})"
        rf"(?:/[\d.]{{7,15}}|/<unresolved>)?:{_PORT}",  # Java adds the address
        # The name of a stopped container does not resolve. Go goes on to name the DNS server.
        r'(?:tcp: lookup |enotfound |eai_again |translate host name "|resolve host: )'
        r"(?P<host>[\w.\-]{1,253}+)(?P<port>)",
        rf"mysql server on '{_HOST}'(?P<port>)",  # PyMySQL names no port
    )
)
_PLACEHOLDER = re.compile(r"\A<[a-z]{1,5}>\Z")
_LOOPBACK = ("127.0.0.1", "::1")


class Cause(NamedTuple):
    hash: str = ""  # 16 hex digits, or 18 with a mark; empty: no other error can share it
    text: str = ""  # for people; empty: the title of the error says it best


def find_cause(record: ErrorRecord) -> Slowly[Cause]:
    """A step reads one message at most."""
    # A runner shares neither disk nor host with the fleet.
    if record.fingerprint[:1] in ([CI_FINGERPRINT], [JOB_FINGERPRINT]):
        return Cause()
    if is_fault(record):
        text = f"several machines have a {record.fingerprint[1]}"
        return Cause(digest([text], HASH_BYTES), text)
    if is_from_extension(record):
        lines = (yield from describe(record)).lines
        return Cause(EXTENSION_MARK + digest([text for _, text in lines], HASH_BYTES))
    causes, indexes = [0], [0]
    if record.exceptions:
        chain = find_chain(record.exceptions)
        causes = chain.causes
        indexes = [*chain.causes, *chain.contexts, *(member.causes[0] for member in chain.members)]
    # The outermost comes first, because it knows the name of the host, and inner ones only its address.
    for index in indexes[:EXCEPTIONS]:
        yield
        kind = record.exceptions[index].type if index else record.type_name
        if text := _describe_failure(kind, record.message_of(index)[:READ]):
            return Cause(digest([text], HASH_BYTES), text)
    yield
    if (yield from find_missing_in_database(record, causes)):  # Its errors already share one issue.
        return Cause()
    return Cause(_hash_exception(record, causes[-1]))


def is_extension_cause(cause: str) -> bool:
    return len(cause) == len(EXTENSION_MARK) + 2 * HASH_BYTES and cause.startswith(EXTENSION_MARK)


def is_external(words: str) -> bool:
    """Whether the name of a cause concerns a connection, a host name or a full disk. Any other cause is a bug.

    `words` are the `text` of the cause, or else the title of one of its errors.
    """
    words = words.lower()
    if _MISTAKE.match(words):
        return False
    if words.startswith("no connection to ") or says_disk_is_full(words):
        return True
    return bool(NO_CONNECTION.search(words) or _NO_ADDRESS.search(words))


def _describe_failure(kind: str, message: str) -> str:
    """`no connection to db:5432`, `disk full`, or an empty text."""
    words = f"{kind}: {message}".lower()
    if NO_CONNECTION.search(words) and (address := find_address(redact_text(message).lower())):
        return f"no connection to {address}"
    return "disk full" if says_disk_is_full(words) else ""


def find_address(message: str) -> str:
    """The first one, because a host's name stands before its address. `message` is in lower case."""
    matches = [
        found
        for each in _ADDRESSES
        for found in each.finditer(message)
        if not _NO_HOST.match(found["host"])
    ]
    if not matches:
        return ""
    found = min(matches, key=lambda each: each.start("host"))
    host = "localhost" if found["host"] in _LOOPBACK else found["host"].rstrip(".")
    host = f"[{host}]" if ":" in host else host
    return f"{host}:{found['port']}" if found["port"] else host


def _hash_exception(record: ErrorRecord, index: int) -> str:
    """Empty if the error has no callers, or if a fingerprint or a missing module already decides its group."""
    if record.fingerprint or not record.exceptions:
        return ""
    exception = record.exceptions[index]
    if not exception.frames or find_missing(exception.type, record.message_of(index), exception.frames):
        return ""
    place, template = place_of(exception.frames[-1], record), template_of(record, index)
    statuses = [status for _, status in describe_codes(record, index)]
    # Every failed lookup in pandas is `KeyError: <q>` in one function, so unrelated bugs would form an outage.
    if place.rank != APP and _PLACEHOLDER.match(template) and not statuses:
        return ""
    return digest([type_of(exception), template, place.module, place.function, *statuses], HASH_BYTES)
