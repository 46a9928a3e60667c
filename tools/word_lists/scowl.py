"""Reads SCOWL, a dictionary that grades words by how common they are. It needs Debian's package scowl."""

import re
from pathlib import Path

SCOWL = Path("/usr/share/dict/scowl")
SPELLINGS = ("english", "american", "british")
COMMON, ORDINARY, NAMES = range(21), range(36), range(51)  # SCOWL's levels
WORD = re.compile(r"[A-Za-z]+(?:'(?!s\Z)[a-z]+)?")
# SCOWL knows these words as names of gods, books and places, but in a message they are nearly always terms.
NOT_NAMES = frozenset(
    """
    am as begin branch case closure colon creation cs dot establishment gap head job jobs key left lot media more mount
    normal numbers post python rather reading representative root set shell target tell union windows
    """.split()  # noqa: SIM905
)


def _read_lists(kinds: tuple[str, ...], levels: range) -> set[str]:
    files = [
        SCOWL / f"{spelling}-{kind}.{level}"
        for spelling in SPELLINGS
        for kind in kinds
        for level in levels
    ]
    texts = [file.read_text(errors="replace") for file in files if file.exists()]
    if not texts:
        raise SystemExit(f"{SCOWL} has no word lists: run `apt-get install scowl`")
    return {word for text in texts for word in text.split() if WORD.fullmatch(word)}


def read_names() -> set[str]:
    """Return the names of people, places and products, in lower case."""
    return {
        word.lower() for word in _read_lists(("upper", "proper-names"), NAMES) if word.istitle()
    } - NOT_NAMES


def read_words(levels: range) -> set[str]:
    """Return the ordinary words of these levels and all contractions, in lower case."""
    words = _read_lists(("words",), levels) | _read_lists(("contractions",), NAMES)
    return {word.lower() for word in words}
