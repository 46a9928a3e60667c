"""Collects what a stored record says about its own texts: which words are code, and where the gaps are."""

import re
from collections.abc import Iterable, Iterator

from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord
from aggregator.redact.gaps import GAP, OMITTED, find_literals, list_words
from aggregator.signature.commands import find_command
from aggregator.signature.missing import find_missing, find_missing_in_database
from aggregator.signature.s1 import find_chain
from aggregator.signature.source import find_formats

# A message or a log may quote another stack trace, whose frames are code, too.
_PRINTED_FRAME = re.compile(
    r'File "[^"\n]{1,300}+", line \d{1,6}+, in \S++(?:\n {4}\S[^\n]*+)?'  # Python
    r"|^[ \t]++at (?:async |new )?[^\s(]++(?:\([^()\n]*+\)| \([^\s()]++\)|(?<=\d)$)"  # JavaScript, Java and .NET
    r"|(?<![\w./*()\-])[\w./*()\-]++(?:\(0x[^\n]{0,200}+)?\n\t[^\s:]++:\d"  # Go
    r"|(?<!\S)[^\s:]++:\d{1,6}+:in [`'][^'\n]{1,200}+'"  # Ruby
    r"|^frame #\d++: [^\n]*+",  # C++
    re.MULTILINE,
)
_ESCAPE = re.compile(r'\\[nt"]')  # JSON and `repr` put a whole stack trace on one line.
_UNESCAPED = {r"\n": "\n", r"\t": "\t", r"\"": '"'}


def list_code_words(record: ErrorRecord, texts: Iterable[str]) -> frozenset[str]:
    """Return the words that are known to be code or settings. `texts` are those that will be published."""
    formats = (*record.own_formats, *record.log_formats, record.message_format, record.logged_format)
    code = [record.type, *record.code_words, *(GAP().sub(" ", each) for each in set(formats) if each)]
    code += (record.service, record.environment, record.release, str(record.context.get("host")))
    for exception in record.exceptions:
        code += (exception.type, exception.module)
        for frame in exception.frames:
            code += (frame.function, frame.module, frame.file, frame.source, *frame.snippet)
    unescaped = _ESCAPE.sub(lambda escape: _UNESCAPED[escape[0]], "\n".join(texts))
    code += (*_PRINTED_FRAME.findall(unescaped), *_name_subjects(record))
    return frozenset(list_words(" ".join(code)))


def _name_subjects(record: ErrorRecord) -> Iterator[str]:
    """Yield the module, command, column or table after which the error is named."""
    kinds = [(each.type, each.frames) for each in record.exceptions] or [(record.type, [])]
    for index, (kind, frames) in enumerate(kinds):
        message = record.message_of(index)
        yield from (
            each.name for each in (find_missing(kind, message, frames), find_command(message)) if each
        )
    if missing := finish(find_missing_in_database(record, find_chain(record.exceptions).causes)):
        yield missing.name


def find_message_format(record: ErrorRecord, index: int) -> str:
    """Return the format that has worded the message of an exception, or an empty text.

    The statement that raises may only pass a variable, so the lines before it count, too.
    """
    frames = record.exceptions[index].frames if index < len(record.exceptions) else ()
    lines = (frames[-1].source, *frames[-1].snippet) if frames else ()
    formats = [OMITTED.join(format.texts) for line in lines for format in find_formats(line.strip())]
    # The fingerprint of a log call begins with its format string.
    formats += [GAP().sub(OMITTED, each) for each in record.fingerprint[:1] if GAP().search(each)]
    message = record.message_of(index)
    whole = [each for each in (*formats, *record.own_formats) if _is_worded_by(message, each)]
    return choose_format(message, whole)


def _is_worded_by(text: str, format: str) -> bool:
    literals = list(filter(None, format.split(OMITTED)))
    return len(find_literals(text, literals)) == len(literals)


def choose_format(text: str, formats: Iterable[str]) -> str:
    """Return the format that explains most of `text`, or an empty text."""

    def measure(format: str) -> int:
        return sum(end - start for start, end in find_literals(text, format.split(OMITTED)))

    return max(["", *formats], key=measure)
