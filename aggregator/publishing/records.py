"""Makes the forms of a record and of a title that GitHub, a chat or a coding agent may see.

Three steps follow each other. `select_public` withholds whole fields and the arguments of dependencies' log lines.
Redaction then removes secrets, while the words that announce them are still there. Last, the values are left out.
"""

import re
from collections.abc import Sequence
from functools import cached_property

from msgspec.structs import replace

from aggregator.base.text import one_line, restore
from aggregator.publishing.evidence import choose_format, find_message_format, list_code_words
from aggregator.publishing.fields import name_fields, reduce_context
from aggregator.publishing.text import Reducer
from aggregator.publishing.vocabulary import Allowed, is_listed
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, is_from_node
from aggregator.redact import redact_strictly
from aggregator.redact.gaps import OMITTED, list_words
from aggregator.signature.s1 import is_fault
from aggregator.signature.templates import has_unquoted_reason
from aggregator.signature.wrappers import with_worker_frames

LOG_LINES = 100  # the last ones
_LOG_CHARS = 40_000  # No reader shows more, and a crafted log takes long to read.

# The library or the node has put the time, the level and the logger before a line.
_LINE_HEAD = re.compile(
    r"(?:\d\d:\d\d:\d\d\.\d{3} )?[A-Z]{4,8}+ (?:\[[\w.\-]{1,40}+\] )?(?P<logger>[\w.\-]{0,200}+): "
)
_LOGGER = re.compile(r"\A(?!.*\d{5})(?:[a-z_][\w.\-]*+|\w++\.[\w.]++)?")
_TITLE = re.compile(r"\A(?P<type>.*?: )(?P<message>.*?)(?: in (?P<place>\S++))?")
_FUNCTION = re.compile(r"\A(?!.*\d{7})[^.:]*+[.:].*+|<\w++>")
_OUTAGE = "Outage: "
_ADDRESS_IS_DOWN = re.compile(r"no connection to \S++")
_DEVICE = re.compile(r"(?s)\A(.*?)( \(device [\w:./\-]{1,40}+\))?")


def publish_record(record: ErrorRecord, *, everything: bool, with_messages: bool = False) -> ErrorRecord:
    """Return the record as readers outside the fleet may see it. `everything` is the setting `filing.variables`.

    `with_messages` keeps the values in the exceptions' own messages, for an MCP client.
    """
    public = select_public(record, everything=everything)
    if everything:
        return public
    if is_from_node(record):  # The log of a CI job is on GitHub already.
        return replace(public, message=_reduce_evidence(public.message)) if is_fault(record) else public
    logs = _keep_last_lines(public.logs)
    publisher = Publisher(record, logs)
    message, *messages = (public.message, *public.messages) if with_messages else publisher.messages
    context = reduce_context(public.context, publisher.reducer)
    if isinstance(logged := public.context.get("logged"), str):
        context["logged"] = publisher.reduce_logged(logged)
    return replace(
        public,
        message=message,
        messages=messages,
        logs=list(map(publisher.reduce_line, logs)),
        context=context,
        log_fields=dict.fromkeys(name_fields(record, publisher.reducer), OMITTED),
        fingerprint=list(map(publisher.reduce_logged, public.fingerprint)),
    )


def publish_title(title: str, sample: ErrorRecord | None) -> str:
    """Return an error's title without its values. A sample tells which words are code, and which fill a gap."""
    if sample and is_from_node(sample):
        return title
    return Publisher(sample).reduce_title(title)


class Publisher:
    """Reduces the texts of one stored record, and texts that resemble them. `logs` will be published, too."""

    def __init__(self, record: ErrorRecord | None, logs: Sequence[str] = ()) -> None:
        record = record or ErrorRecord(message="")
        public = select_public(replace(record, logs=[], log_formats=[], context={}), everything=False)
        self._record = record
        self._texts = [redact_strictly(each) for each in (public.message, *public.messages)]
        self._formats = [find_message_format(record, index) for index in range(len(self._texts))]
        self._code = list_code_words(with_worker_frames(record), [*self._texts, *logs])
        # A value that one message shows to be a value may be repeated without its gap, by a wrapper or in the log.
        reduced = self._reduce_messages(Reducer(self._code))
        self._omitted = set[str]()
        for text, shown in zip(self._texts, reduced, strict=True):
            self._omitted |= set(list_words(text)).difference(list_words(shown))
        values = frozenset(
            word for word in self._omitted if word.isalpha() and not is_listed(word, Allowed.TECHNICAL)
        )
        self.reducer = Reducer(self._code, values)

    @cached_property
    def messages(self) -> list[str]:
        """Return the record's message, followed by the messages of its other exceptions."""
        return self._reduce_messages(self.reducer)

    def _reduce_messages(self, reducer: Reducer) -> list[str]:
        return [
            reducer.reduce(text, format=format)
            for text, format in zip(self._texts, self._formats, strict=True)
        ]

    def reduce_line(self, line: str) -> str:
        head = _LINE_HEAD.match(line)
        if head is None:
            return self.reduce_logged(line)
        start = head[0] if _LOGGER.fullmatch(head["logger"]) else self.reducer.reduce(head[0])
        return start + self.reduce_logged(line[head.end() :])

    def reduce_logged(self, text: str) -> str:
        """Reduce the message of a log call."""
        text = redact_strictly(text)
        formats = [
            each for each in self._record.own_formats if text.startswith(each.partition(OMITTED)[0][:20])
        ]
        return self.reducer.reduce(text, format=choose_format(text, formats))

    def reduce_title(self, title: str) -> str:
        """The type and the function stay. So does the address that names an outage, even if it is public."""
        if title.startswith(_OUTAGE):
            cause = title.removeprefix(_OUTAGE)
            if _ADDRESS_IS_DOWN.fullmatch(cause):
                return title
            return _OUTAGE + (
                self.reduce_title(cause) if _TITLE.fullmatch(cause) else self.reducer.reduce(cause)
            )
        found = _TITLE.fullmatch(title)
        if found is None:
            return title
        place = found["place"] or ""
        has_place = _FUNCTION.fullmatch(place) or place in self._code
        end = found.end("message") if has_place else len(title)
        message = restore(title[found.start("message") : end])
        reduced = self.reduce_resembling(message)
        return title if reduced == message else found["type"] + one_line(reduced) + title[end:]

    def reduce_resembling(self, text: str) -> str:
        """Reduce a text that was made from the message of this or another occurrence, such as a part of a title."""
        shown = frozenset(list_words(" ".join(self.messages)))
        reducer = Reducer(self._code | shown, frozenset(self._omitted - shown))
        # A title drops the quotes of a reason, but it must show no more than the quotation would.
        allowed = Allowed.TECHNICAL if has_unquoted_reason(self._record) else Allowed.ORDINARY
        return reducer.reduce(text, allowed, choose_format(text, self._formats))


def _keep_last_lines(lines: list[str]) -> list[str]:
    kept: list[str] = []
    chars = 0
    for line in reversed(lines[-LOG_LINES:]):
        if (chars := chars + len(line)) > _LOG_CHARS:
            break
        kept.append(line)
    return kept[::-1]


def _reduce_evidence(message: str) -> str:
    """The evidence of a machine's fault is the title of another error, and perhaps a device."""
    found = _DEVICE.fullmatch(message)
    assert found is not None
    return Reducer().reduce(restore(found[1])) + (found[2] or "")
