"""Finds the errors whose message a person has copied from an issue, where `…` stands for each value."""

import re
from fnmatch import fnmatchcase
from itertools import islice
from typing import NamedTuple

from aggregator.search.paste import ENDS, TYPE, VALUE, Paste, keep_ends, mask, restore_title
from aggregator.signature.message import READ

_GAP = "anyword"  # Masking takes it for a plain word.
# Masking makes one value of a whole quoted text, URL or path, of which an issue may keep a part.
_WITH_GAP = re.compile(r"""(?<!\w)b?(?:'[^'…]*+…[^']*+'|"[^"…]*+…[^"]*+")|(?<!\S)(?=[^\s…]*+…)\S++""")
# Masking makes one value of several values in a row.
_GAPS = re.compile(rf"(?: {VALUE})?(?: {_GAP}(?: {VALUE})?)+")
# A chat or GitHub may add more after the function of a title.
_TITLE_END = re.compile(r" in (?:[\w<>]{1,60}+\.\w.*|[^\s,]{1,60}+(?:\Z|, called by .*| [(#].*))")
_LETTERS = re.compile(r"[^\W\d_]{3,}")


class ReducedMessage(NamedTuple):
    kind: str  # This is the masked type. It is empty if the paste has only the message.
    pattern: str  # This is the masked message, with `*` for each gap.
    words: list[str]

    def may_match(self, line: str) -> bool:
        """Rule out most errors without masking their messages."""
        return all(map(line.casefold().__contains__, _LETTERS.findall(self.kind + self.pattern)))

    def matches(self, line: str) -> bool:
        """`line` is `Type: message` of an error."""
        kind, _, message = line.partition(": ")
        is_same_kind = self.kind in (" ", mask(kind if " " in kind else kind.rpartition(".")[2]))
        return is_same_kind and fnmatchcase(mask(restore_title(message)), self.pattern)


def read_reduced(paste: Paste) -> list[ReducedMessage]:
    lines = keep_ends([line[:READ].strip() for line in paste.lines if "…" in line and line[:1].strip()])
    messages: list[ReducedMessage] = []
    for kind, message in (each for line in lines for each in _split_types(line)):
        for text in dict.fromkeys((message, _TITLE_END.sub("", message))):
            masked = mask(_WITH_GAP.sub(_GAP, text))
            words = [word for word in masked.split() if word not in (_GAP, VALUE)]
            messages.append(ReducedMessage(mask(kind), _GAPS.sub("*", masked), words))
    return messages


def _split_types(line: str) -> list[tuple[str, str]]:
    """Return each way to read a line as a type and a message. A command's type has spaces: `load.sh failed: …`."""
    typed = [(found[1], line[found.end() :]) for found in islice(TYPE.finditer(line), ENDS)]
    kind, colon, message = line.partition(": ")
    return [*typed, ("", line), *([(kind, message)] if colon else [])]
