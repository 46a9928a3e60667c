r"""Searches with a user's regular expression, in limited time.

`re` cannot be interrupted, and `(\w+ ?)+ failed` keeps it busy for years on one line. `regex` can. A limit for each
search is not enough, because a log has many lines. So an expression also has a reserve of time that each line refills.
"""

import re
from collections.abc import Callable

# Seconds of processor time, so a busy machine changes nothing.
SEARCH_SECONDS = 0.1
LINE_SECONDS = 0.0005  # on average; an ordinary expression takes a few microseconds
RESERVE_SECONDS = 1.0
TRIES = 5
EXPANDED_ITEMS = 100_000  # `regex` compiles `a{3}` as `aaa`, without a time limit

_ITEM = re.compile(r"(?s)\\N\{[\w \-]{1,99}\}|\\.|\{(?=[\d,])(\d{0,10})(?:,\d{0,10})?\}|.")
# Text that was copied from a web page or a chat has characters that look like a space, or like nothing.
_BLANKS = dict.fromkeys("\u00a0\u2007\u2009\u202f", " ") | dict.fromkeys("\u200b\u2060\ufeff", "")
_PLAIN = str.maketrans(_BLANKS)
_SET_OR_CHAR = re.compile(r"(?s)\[\^?\]?(?>(?:\\.|[^\\\]]){0,999})\]|\\?.")


class Expression:
    """Has the syntax of `re`. Once it was too slow, it matches nothing. Raises `ValueError`.

    `cpu_time` reads the processor time of the calling thread. Without it, only each single search is limited.
    """

    def __init__(self, text: str, cpu_time: Callable[[], float] | None = None) -> None:
        import regex  # few nodes have patterns

        self.why_disabled = "its repeat counts are too large" if _is_huge(text) else ""
        self._cpu_time = cpu_time
        self._reserve = RESERVE_SECONDS
        try:
            re.compile(text)
            self._compiled = regex.compile(
                "" if self.why_disabled else _escape_braces(_widen_blanks(text))
            )
        except (re.error, regex.error, OverflowError, RecursionError) as error:
            raise ValueError(str(error)) from None

    def search(self, line: str) -> bool:
        """A no-break space counts as a space, both in the line and in the expression."""
        plain = line if line.isascii() else line.translate(_PLAIN)
        return self._search_in_time(line) or (plain != line and self._search_in_time(plain))

    def _search_in_time(self, line: str) -> bool:
        for attempt in range(TRIES):
            if self.why_disabled:
                break
            start = self._cpu_time() if self._cpu_time else 0.0
            found = self._search_once(line, SEARCH_SECONDS * 2**attempt)
            spent = self._cpu_time() - start if self._cpu_time else 0.0
            self._reserve = min(self._reserve + LINE_SECONDS, RESERVE_SECONDS) - spent
            if self._reserve < 0:
                self.why_disabled = "it was slow on many lines"
            if found is not None:
                return found
            # The timer of `regex` also runs while this thread waits for a processor. So the next try gets more time.
            if spent >= SEARCH_SECONDS / 2 or not self._cpu_time:
                self.why_disabled = f"one line took more than {SEARCH_SECONDS} s"
        return False

    def _search_once(self, line: str, seconds: float) -> bool | None:
        """None if the time ran out."""
        try:
            # It keeps the interpreter's lock. To get that back from a busy thread would take 5 ms for each line.
            return bool(self._compiled.search(line, timeout=seconds, concurrent=False))
        except TimeoutError, MemoryError:
            return None


def _widen_blanks(text: str) -> str:
    """An odd space also matches a plain one, or an end of the line. Sets such as `[a-z]` stay as they are."""

    def widen(item: re.Match[str]) -> str:
        char = item[0][-1]
        if char not in _BLANKS:
            return item[0]
        return f"(?:[{char} ]|^|$)" if _BLANKS[char] else f"(?:[{char}]?)"

    # Without a word, the expression looks for these very characters.
    return _SET_OR_CHAR.sub(widen, text) if any(map(str.isalpha, text)) else text


def _escape_braces(text: str) -> str:
    """`{e}` is plain text for `re`, but asks `regex` for an approximate match."""
    return _ITEM.sub(lambda item: r"\{" if item[0] == "{" else item[0], text)


def _is_huge(text: str) -> bool:
    sizes, last = [0], 0  # of each open group, and of the item that a count repeats
    for item in _ITEM.finditer(text):
        if item[0] == "(":
            sizes.append(0)
            continue
        if item[1]:
            last *= int(item[1])
        else:
            last = sizes.pop() if item[0] == ")" and sizes[1:] else 1
        sizes[-1] += last
    return sum(sizes) > EXPANDED_ITEMS + len(text)
