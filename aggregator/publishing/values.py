"""The texts that are known to be values, such as the arguments of a job. They are left out wherever they appear.

A program may shorten, wrap or escape a value when it quotes it. So we compare words and not characters, and any three
consecutive words of a value count as that value.
"""

import re
from collections.abc import Iterable, Iterator
from itertools import groupby, pairwise

from aggregator.occurrences.job import list_fields
from aggregator.occurrences.terms import DEPTH, flatten
from aggregator.records.fields import as_list, as_map
from aggregator.records.record import ErrorRecord
from aggregator.redact.gaps import WORD, list_words

_RUN_WORDS = 3
# Such a field repeats the error, as in `log.error("upload failed", reason=str(error))`.
_ERROR_FIELD = re.compile(r"(?i)(?<![^._])(?:err|error|exc|exception)(?![^._])|(?<![^.])reason\Z")
_SCRIPT_OPTION = re.compile(r"-[a-z]{0,3}[ce]")  # The argument of `sh -c` is code.


class KnownValues:
    def __init__(self, values: Iterable[str] = (), code: frozenset[str] = frozenset()) -> None:
        """A run of words that the `code` has, too, does not count as a value."""
        runs = (run for value in values for run in _list_runs(list_words(value)))
        self._runs = {run for run in runs if not code.issuperset(run)}
        self._first_words = {run[0] for run in self._runs}

    def find(self, text: str) -> list[int]:
        """Return the positions at which the words of values begin, in ascending order."""
        found = list(WORD().finditer(text)) if self._runs else []
        words = [each[0] for each in found]
        starts = set[int]()
        for at, word in enumerate(words):
            if word not in self._first_words:
                continue
            for end in range(at + 1, at + _RUN_WORDS + 1):
                if tuple(words[at:end]) in self._runs:
                    starts.update(each.start() for each in found[at:end])
        return sorted(starts)


def _list_runs(words: list[str]) -> Iterator[tuple[str, ...]]:
    for at in range(max(len(words) - _RUN_WORDS, 0) + 1) if words else ():
        yield tuple(words[at : at + _RUN_WORDS])


def list_omitted(text: str, reduced: str) -> list[str]:
    """Return each run of words that `text` has and `reduced` lacks."""
    shown = set(list_words(reduced))
    return [
        " ".join(run) for is_shown, run in groupby(list_words(text), shown.__contains__) if not is_shown
    ]


def list_given_values(record: ErrorRecord) -> list[str]:
    """Return the job's arguments, fields and tags that have several words or are capitalised."""
    fields = (*list_fields(record), *as_map(record.context.get("tags")).items())
    texts = [
        str(text)
        for name, value in fields
        for path, text in flatten(name, value, DEPTH)
        if not _ERROR_FIELD.search(path)
    ]
    arguments = ["", *map(str, as_list(record.context.get("arguments")))]
    texts += (each for option, each in pairwise(arguments) if not _SCRIPT_OPTION.fullmatch(option))
    return [text for text in texts if " " in text or (text.isalpha() and text.istitle())]
