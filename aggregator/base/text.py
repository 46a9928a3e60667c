"""Short texts for people, and text from an error that is made harmless.

On GitHub, harmless text notifies nobody, links to nothing, closes nothing and hides nothing. GitHub looks for mentions
and references after it has rendered Markdown, so a backslash before `@` does not help. A zero-width space after it
does, even in e-mails. Invisible characters in the text itself are removed first.

- `one_line` is for titles. People copy and search them, so it uses similar characters instead of invisible spaces.
- `plain` is for text that is not Markdown.
- `word` is for a part of a line of Markdown, and `inline` for a whole line.
- `prose` is for a line of Markdown with `code` in it.
- `fenced` is for everything longer.

Those changes break a path such as `node_modules/@acme/core`. Text that people or agents copy must be exact:

- `exact_span` and `exact_block` are for Markdown that does not go to GitHub. `restore` undoes the changes in a title.
- `own_span` and `own_block` are for commands and names on GitHub that come from us, the settings or the repository.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterable
from datetime import UTC, datetime

import msgspec

REASON_CHARS = 240  # of one error text
_END = REASON_CHARS // 3
_GAP = " … "

# msgspec raises these for bytes that it cannot decode. The last two are for bad UTF-8 and for too many levels.
UNREADABLE = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


def brief(text: object) -> str:
    """`text` in at most `REASON_CHARS` characters.

    The middle is left out. A decoder may quote a long value, and say after it where that value is.
    """
    given = str(text)
    if len(given) <= REASON_CHARS:
        return given
    start = REASON_CHARS - _END - len(_GAP)
    return given[:start] + _GAP + given[-_END:]


def escape_controls(text: str) -> str:
    """`text` with `\\u009b` for a character that could control a terminal. JSON keeps its value by that."""
    if text.isprintable():
        return text
    return "".join(
        each if each.isprintable() or each == "\n" else json.dumps(each)[1:-1] for each in text
    )


def count_machines(names: Iterable[str]) -> list[str]:
    """Host names in their order, each one once: `vm (2 machines)`."""
    return [
        name if count == 1 else f"{name} ({count:,} machines)" for name, count in Counter(names).items()
    ]


def plural(count: int, thing: str) -> str:
    """`1 node`, `2 nodes`, `1,000 nodes`. For nouns that take an s."""
    return f"{count:,} {thing}" if count == 1 else f"{count:,} {thing}s"


def how_often(count: int, at_least: bool = False) -> str:
    """`3 times`, or `at least 3 times` if a sender drops repeats."""
    return f"{'at least ' if at_least else ''}{plural(count, 'time')}"


def join_with_and(words: list[str]) -> str:
    """`a`, `a and b`, `a, b and c`."""
    if len(words) < 2:
        return "".join(words)
    *others, last = words
    return ", ".join(others) + " and " + last


def rfc3339(seconds: float) -> str:
    """Unix `seconds` as `2026-07-01T12:00:00Z`."""
    return datetime.fromtimestamp(seconds, UTC).isoformat()[:19] + "Z"  # `strftime` is slower.


def clock_time(seconds: float, now: float) -> str:
    """Unix `seconds` in UTC: `06:04` today, `12 Dec 06:04` before, and with the year if it is another one."""
    then, today = datetime.fromtimestamp(seconds, UTC), datetime.fromtimestamp(now, UTC)
    if then.date() == today.date():
        return then.strftime("%H:%M")
    with_year = "%b %H:%M" if then.year == today.year else "%b %Y %H:%M"
    return f"{then.day} {then.strftime(with_year)}"


def dated_time(seconds: float) -> str:
    """Unix `seconds` in UTC, as `12 Dec 2026 06:04`. A text that stays on GitHub needs the date."""
    then = datetime.fromtimestamp(seconds, UTC)
    return f"{then.day} {then:%b %Y %H:%M}"


def long_date(seconds: float) -> str:
    """Unix `seconds` in UTC, as `3 October 2026`."""
    then = datetime.fromtimestamp(seconds, UTC)
    return f"{then.day} {then:%B %Y}"


# Harmless text

BREAK = "\u200b"  # zero-width space: GitHub sees two words, a reader one
CUT = " [cut]"
RUN = 32  # backticks in a row that a fence may contain

# Characters that nobody sees: without width, for the direction of text, or reserved.
_UNSEEN_CLASS = (
    "\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u202a-\u202e\u2060-\u206f\u3164"
    "\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffb\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff"
)
_UNSEEN = re.compile(f"[{_UNSEEN_CLASS}]")
_ANSI = re.compile(r"\x1b\[[0-9;?]{0,32}[A-Za-z]")
_NOISE = re.compile(r"[\x00-\x08\x0e-\x1b\x7f-\x84\x86-\x9f]")
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_SURROGATE = re.compile("[\ud800-\udfff]")
_NEWLINE = re.compile("\r\n?|[\u2028\u2029\x85\x0b\x0c]")

# Where a break is needed, even if the text after this one completes the pattern.
_LIVE = re.compile(
    r"(?<=[@#<])|(?<=&)(?=[#A-Za-z]|\Z)|(?<=:)(?=//|/\Z)|\A(?=//)|(?<=[wW]{3})(?=\.|\Z)|(?<=--)(?=>|\Z)"
    r"|(?<=\b[gG][hH]-)|(?<=mailto)(?=:)|(?<=\])(?=[(\[:]|\Z)"
)
# A placeholder like `<path>` is not an HTML tag.
_LIVE_IN_TITLE = re.compile(
    r"[@#&:.\->\]<](?:(?<=@)(?=\w)|(?<=#)(?=\d)|(?<=&)(?=[#A-Za-z])|(?<=:)(?=//)|(?<=\b[wW]{3}\.)|(?<=\b[gG][hH]-)(?=\d)"
    r"|(?<=-->)|(?<=\])(?=[(\[:])|(?<=<)(?!(?:n|id|path|url|host|email|time|lambda|genexpr)>)(?=[A-Za-z/!?@]))"
)
_LIVE_IN_CODE = re.compile(r"(?<=@)|(?<=#)(?=\d)|(?<=<)(?=!--)|(?<=--)(?=>)|(?<=\b[gG][hH]-)(?=\d)")
_COMMIT = re.compile(r"([0-9a-fA-F](?<![0-9A-Za-z].)[0-9a-fA-F]{6})(?=[0-9a-fA-F]{33}(?![0-9A-Za-z]))")
_CLOSES = re.compile(
    r"\b([cfr])(?=(?:lose[sd]?|ix(?:e[sd])?|esolve[sd]?)\b[:\s]{0,4}(?:#|gh-|https?:|[\w.\-/]{1,100}#|\Z))",
    re.IGNORECASE,
)
_MARK = re.compile(r"[\\*_~|{}\[\]]")
_CODE = re.compile(r"(`[^`]+`)")
_BLOCK = re.compile(r"^(?:[>+=\-]|\d{1,9}(?=[.)]))")
# Code and mathematics would change the text after them. These similar characters do not.
_BACKTICK, _DOLLAR = "\u02cb", "\uff04"
_TICKS = re.compile(r"`++")
_LONG_TICKS = re.compile(f"(`{{{RUN}}})(?=`)")


def one_line(text: str) -> str:
    """`text` as a title, without any invisible character."""
    text = _LIVE_IN_TITLE.sub(_make_full_width, _join_lines(text))
    return _COMMIT.sub(r"\1…", text)


def plain(text: str) -> str:
    """`text` as one line that is not Markdown."""
    text = _CLOSES.sub(rf"\1{BREAK}", _join_lines(text))
    text = _LIVE.sub(BREAK, text)
    return _COMMIT.sub(rf"\1{BREAK}", text)


def word(text: str) -> str:
    """`text` for the middle of a line of Markdown."""
    return _MARK.sub(r"\\\g<0>", plain(text))


def code_span(text: str) -> str:
    """`text` as `code` in a line of Markdown."""
    # A backtick follows, so the end needs no break. The semicolon stands in for it.
    code = plain(text + ";")[:-1]
    # `systemctl edit sandbox@.service` mentions nobody, and must work when it is copied.
    return f"`{code}`".replace(f"@{BREAK}.", "@.")


def prose(text: str, span: Callable[[str], str] = code_span) -> str:
    """`text` as a line of Markdown in which nothing but `code` keeps its meaning."""
    made = ""
    for part in _CODE.split(" ".join(text.split())):
        if _CODE.fullmatch(part):
            made += span(part[1:-1])
        else:
            start, end = (" " * each.isspace() for each in (part[:1], part[-1:]))
            made += start + (word(part) if made else inline(part)) + end
    return made


def inline(text: str) -> str:
    """`text` as a line of Markdown that begins no list, quote or heading."""
    text = word(text)
    start = _BLOCK.match(text)
    if not start:
        return text
    rest = text[start.end() :]
    return f"{start[0]}{BREAK}{rest}" if start[0].isdigit() else f"\\{text}"


def _join_lines(text: str) -> str:
    if not text.isascii() or not text.isprintable():
        text = _SURROGATE.sub("\ufffd", _ANSI.sub("", text))
        text = _NOISE.sub("", _UNSEEN.sub("", text))
    return " ".join(text.split()).replace("`", _BACKTICK).replace("$", _DOLLAR)


def _make_full_width(match: re.Match[str]) -> str:
    return chr(ord(match[0]) + 0xFEE0)


def fenced(text: str) -> str:
    """`text` as a block of code that it cannot end. Invisible characters are shown."""
    text = _show_unseen(text).replace("\t", " " * 4)
    text = _LONG_TICKS.sub(rf"\1{BREAK}", text)
    text = _CLOSES.sub(rf"\1{BREAK}", text + ";")[:-1]  # see `code_span`
    return _fence(_LIVE_IN_CODE.sub(BREAK, text))


def _fence(text: str) -> str:
    ticks = _ticks_around(text).ljust(3, "`")
    return f"{ticks}text\n{text.rstrip()}\n{ticks}"


def _ticks_around(text: str) -> str:
    return "`" + max(_TICKS.findall(text), default="")


def _show_unseen(text: str) -> str:
    text = _NEWLINE.sub("\n", _ANSI.sub("", text))
    text = _CONTROL.sub(_show_control, _SURROGATE.sub("\ufffd", text))
    return _UNSEEN.sub(_show_number, text)


def _show_control(control: re.Match[str]) -> str:
    code = ord(control[0])
    return chr(0x2400 + code) if code < 0x20 else _show_number(control)


def _show_number(char: re.Match[str]) -> str:
    return f"<U+{ord(char[0]):04X}>"


def truncate(text: str, limit: int) -> str:
    """`text` in at most `limit` bytes of UTF-8. If it was cut, it ends with `CUT`."""
    data = text.encode(errors="replace")
    if len(data) <= limit:
        return text
    room = limit - len(CUT.encode())
    return data[:room].decode(errors="ignore") + CUT if room >= 0 else ""


# Exact text

_NARROW = {ord(each) + 0xFEE0: each for each in "@#&:.->]<"}
# Even in code, these could pass for one of our markers, close an issue, or end the code.
_NEVER_OWN = re.compile(f"<!--|{_CLOSES.pattern}|{_LONG_TICKS.pattern}", re.IGNORECASE)


def exact_span(text: str) -> str:
    """`text` as `code` on one line. Invisible characters are shown, and nothing is added."""
    text = _show_unseen(text).replace("\n", " ").strip()
    ticks, gap = _ticks_around(text), " " * (not text or "`" in text)
    return f"{ticks}{gap}{text}{gap}{ticks}"


def exact_block(text: str) -> str:
    """`text` as a block of code that it cannot end. Invisible characters are shown, and nothing is added."""
    return _fence(_show_unseen(text))


def own_span(text: str) -> str:
    return code_span(text) if _is_suspect(text) else exact_span(text)


def own_block(text: str) -> str:
    return fenced(text) if _is_suspect(text) else exact_block(text)


def _is_suspect(text: str) -> bool:
    return bool(_NEVER_OWN.search(_show_unseen(text) + ";"))  # see `code_span`


def restore(text: str) -> str:
    """Undo `one_line` and `plain`. A full-width character stays where they put none, as in Chinese text."""
    text = text.replace(BREAK, "")
    changed = {found.start(): found[0] for found in _LIVE_IN_TITLE.finditer(text.translate(_NARROW))}
    text = "".join(changed.get(place, each) for place, each in enumerate(text))
    return text.replace(_BACKTICK, "`").replace(_DOLLAR, "$")
