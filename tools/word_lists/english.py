"""Prints `aggregator/publishing/english.txt`: `python -m tools.word_lists.english`. It needs Debian's package scowl.

The list has SCOWL's words up to level 35. A word that SCOWL also knows as a name is left out if it is rare, such as
`smith`. If it is common, it is listed with a capital, such as `Mark`.
"""

import re
from pathlib import Path

SCOWL = Path("/usr/share/dict/scowl")
SPELLINGS = ("english", "american", "british")
COMMON, RARE, NAMES = range(21), range(21, 36), range(51)  # SCOWL's levels
WORD = re.compile(r"[A-Za-z]+(?:'(?!s\Z)[a-z]+)?")
# SCOWL knows these words as names of gods, books and places, but in a message they are nearly always terms.
NOT_NAMES = frozenset(
    """
    am as begin branch case closure colon creation cs dot establishment gap head job jobs key left lot media more mount
    normal numbers post python rather reading representative root set shell target tell union windows
    """.split()  # noqa: SIM905
)


def read_scowl(kinds: tuple[str, ...], levels: range) -> set[str]:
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
        word.lower() for word in read_scowl(("upper", "proper-names"), NAMES) if word.istitle()
    } - NOT_NAMES


def read_common_words() -> set[str]:
    words = read_scowl(("words",), COMMON) | read_scowl(("contractions",), NAMES)
    return {word.lower() for word in words}


def main() -> None:
    names = read_names()
    words = read_common_words() | (read_scowl(("words",), RARE) - names)
    print("\n".join(word.capitalize() if word in names else word for word in sorted(words)))


if __name__ == "__main__":
    main()
