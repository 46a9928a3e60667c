"""Makes the title that GitHub or a chat may see, and recognises such a title later."""

import re

from aggregator.base.text import CUT, one_line, restore
from aggregator.publishing.evidence import choose_format
from aggregator.publishing.phrases import introduces_person
from aggregator.publishing.quoted_code import find_in_texts
from aggregator.publishing.records import Publisher
from aggregator.publishing.text import Reducer, join_omitted
from aggregator.publishing.values import KnownValues
from aggregator.records.record import ErrorRecord, is_from_node
from aggregator.redact.gaps import OMITTED, find_literals, list_words

_TITLE = re.compile(r"(?s)\A(?P<type>.*?: )(?P<message>.*?)(?: in (?P<place>\S++))?")
_FUNCTION = re.compile(r"\A(?!.*\d{7})[^.:]*+[.:].*+|<\w++>")
_OUTAGE = "Outage: "
_ADDRESS_IS_DOWN = re.compile(r"no connection to \S++")
# Inside the fleet, a title has these placeholders for values, and `…` directly after a word where it is shortened.
_PLACEHOLDER = re.compile(r"<(?:n|q|id|url|email|host|path|time)>(?::<n>)?")
_SHORTENED = re.compile(rf"(?<=\S){OMITTED}(?= |\Z)")
_GAP = re.compile(rf"{OMITTED}|{re.escape(CUT)}|{_PLACEHOLDER.pattern}")


def publish_title(title: str, sample: ErrorRecord | None) -> str:
    """Return an error's title without its values. A sample tells which words are code, and which fill a gap.

    The type and the function stay. So does the address that names an outage, even if it is public.
    """
    if sample and is_from_node(sample):
        return title
    if title.startswith(_OUTAGE):
        cause = title.removeprefix(_OUTAGE)
        if _ADDRESS_IS_DOWN.fullmatch(cause):
            return title
        is_title = _TITLE.fullmatch(cause)
        return _OUTAGE + (
            publish_title(cause, sample) if is_title else reduce_masked(cause, Publisher(sample))
        )
    found = _TITLE.fullmatch(title)
    if found is None:
        return _SHORTENED.sub(CUT, title)
    publisher, place = Publisher(sample), found["place"] or ""
    has_place = _FUNCTION.fullmatch(place) or place in publisher.reducer.code
    end = found.end("message") if has_place else len(title)
    message = title[found.start("message") : end]
    reduced = reduce_masked(_SHORTENED.sub(CUT, restore(message)), publisher)
    shown = message if reduced == restore(message) else one_line(reduced)
    return _SHORTENED.sub(CUT, found["type"]) + shown + _SHORTENED.sub(CUT, title[end:])


def reduce_masked(text: str, publisher: Publisher) -> str:
    """Reduce a masked message, as a title or a pattern has it. It may come from another occurrence than the sample."""
    shown = frozenset(list_words(" ".join(publisher.messages)))
    # A title may drop the quotes around a value, or end within one. So each word that the messages omit is a value.
    omitted = set(list_words(" ".join(publisher.texts))) - shown
    code = publisher.reducer.code.union(shown, list_words(" ".join(find_in_texts([text]))))
    format = choose_format(text, publisher.formats) or _guess_format(text)
    reduced = Reducer(code, KnownValues(omitted)).reduce(text, format=format)
    return join_omitted(_PLACEHOLDER.sub(OMITTED, reduced))


def _guess_format(text: str) -> str:
    """A quoted sentence most often follows the first colon. A single word there names a program, as in `NVRM: …`."""
    start = text.partition(": ")[0] + ": "
    return start + OMITTED if len(start.split()) > 1 or introduces_person(start) else ""


def is_published_form(published: str, title: str) -> bool:
    """Whether leaving out parts of `title` gives `published`. Each release may leave out other parts."""
    pieces = [_keep_letters(piece) for piece in _GAP.split(restore(published))]
    whole = _keep_letters(_PLACEHOLDER.sub("", restore(title)))
    if len(pieces) == 1:
        return pieces[0] == whole
    has_ends = whole.startswith(pieces[0]) and whole.endswith(pieces[-1])
    return has_ends and len(find_literals(whole, pieces)) == len(list(filter(None, pieces)))


def _keep_letters(text: str) -> str:
    """Titles, bodies and releases differ in how they make punctuation inert."""
    return "".join(filter(str.isalnum, text))
