"""The title of a failed CI job: `Types failed: basket.ts(63,5): error TS2532: Object is possibly 'undefined'`.

The values in a program's message differ each time, and may belong to its users. Those in a key line come from the
repository, and say what failed. So this title masks nothing, and is redacted as strictly as the body of an issue.
"""

import re
from functools import lru_cache

from aggregator.base.text import one_line
from aggregator.redact import REDACTED, hide_queries, redact_strictly, redact_text
from aggregator.signature.title import BYTES, COMMAND_CHARS, MESSAGE_CHARS

FAILED = " failed"  # ends the type of the record
READ = 2_000  # characters of a message
GAP = "…"
JOINT = (
    " - "  # after a colon, redaction would take a reason for the value of a name such as `test_token`
)

Edits = tuple[tuple[re.Pattern[str], str], ...]  # each expression with its replacement

_PATH_START = r"(?<![^\s'\"`(\[=,\u2018])"
_SLASH = r"[/\\]{1,2}+"
_NAME = r"[^\s/\\'\"`(),:]{1,120}+"
_ROOT = rf"{_PATH_START}(?:file:/{{2,3}})?(?:[A-Za-z]:|~)?{_SLASH}"
_FOLDER = rf"(?:{_NAME}{_SLASH})"
_WORK = (
    rf"(?:(?:home|Users)/runner/work|(?<=~/)work|(?:(?<=:.)|(?<=:..)|[cd]/)a|__w|{_FOLDER}{{0,6}}?_work)"
)

# These say nothing about the failure.
_CLUTTER: Edits = (
    (re.compile(rf"{_ROOT}{_FOLDER}{{0,6}}?_temp{_SLASH}{_NAME}: (?:line )?\d{{1,6}}: "), ""),
    (re.compile(rf"{_ROOT}{_WORK}{_SLASH}(?:_temp{_SLASH}|{_FOLDER}{{1,2}})"), ""),
    (re.compile(rf"{_ROOT}github/workspace/"), ""),
    (
        re.compile(rf"{_ROOT}{_FOLDER}{{0,9}}?(?:(?:site|dist)-packages|registry/src/{_NAME}){_SLASH}"),
        "",
    ),
    (re.compile(rf"{_ROOT}{_FOLDER}{{0,2}}?hostedtoolcache{_SLASH}{_FOLDER}{{1,9}}"), ""),
    (re.compile(rf"{_ROOT}(?:home|Users){_SLASH}{_FOLDER}"), "~/"),
    (re.compile(r"\bhttps?://|(?<=\]):(?= )"), ""),  # `one_line` would disfigure these
    (re.compile(r"\(\d{1,9}\) (?=panicked at )"), ""),
    (re.compile(r"(?<!\.)\.{4,}+(?=Failed\Z)Failed"), ""),  # pre-commit
    (re.compile(r" --? Time elapsed: .{1,40}\Z| (?:\.\.\. )?FAILED(?: in [\d.]{1,9}s)?\Z"), ""),
    (re.compile(r"\b(\w{1,200}+) \(([\w.]{1,200})\.\1\)"), r"\2.\1"),  # unittest names a test twice
    (re.compile(r"\A(?:FAIL: |ERROR: )?(test\w{0,200}+) \(([\w.]{1,200}+)\)\Z"), r"\2.\1"),
    (
        re.compile(
            r":\d{1,6}:\d{1,6}(?= \u203a )| // Object\.is equality| \[\*\]| \[Correctable\]|(?<=: )│ "
        ),
        "",
    ),
)
_LABEL = re.compile(
    r"\A(?:(?:[>#*!|^\-\u00d7\u2022\u2190-\u2bff\ufe0f]{1,80}+|E:?|e:|\d{1,4}\)|#\d{1,4}(?: \d{1,5}\.\d{1,3})?"
    r"|(?:FAILED|FAILURE|FAIL|ERROR):?|[Ee]rror:|\[(?i:error|fail|failed|warn)\]|Failure/Error:"
    r"|WARNING -|Failed(?= \w{1,60}+\.\w)"
    r"|npm (?:error|ERR!)|not ok \d{1,6}|\[[\w \-]{1,40}\] \u203a) ){1,6}"
)
_STRING = re.compile(r"\A(['\"])((?:(?!\1).)+)\1,?\Z")  # an item of a printed list

_BOILERPLATE = re.compile(
    r" \(from versions: .*+"  # pip
    r"|\Afailed to (?:build: failed to )?solve: |\AError response from daemon: |/bin/(?:ba)?sh -c "  # Docker
    r"| did not complete successfully: exit code: \d{1,3}\Z"
    r"|\AFailed to execute goal .{0,200}?on project \S{1,100} | -> \[Help 1\]"  # Maven
    r"|Could not resolve dependencies for project \S{1,200} "
    r"| \[\S{1,200}proj\]\Z"  # MSBuild
)
_HOST = r"(?:[\w\-]{1,63}+\.){1,6}[a-z]{2,12}+(?::\d{1,5})?"
_FILE = r"[\w.\-]{1,120}\.[A-Za-z]{1,6}\b"
# A line that is too long loses these, one after the other.
_DISPENSABLE: Edits = (
    (_BOILERPLATE, ""),
    (re.compile(r"(?<!\S)[^\s:]{1,200}\.py::"), ""),
    (re.compile(rf"{_PATH_START}({_HOST}/){_FOLDER}{{1,20}}(?=\w)"), rf"\1{GAP}/"),
    (re.compile(rf"{_PATH_START}(?!{_HOST}/|\[)(?:{_SLASH})?{_FOLDER}{{1,20}}(?={_FILE})"), ""),
    (re.compile(r"(?<![\w.])(?:[a-z_]\w{0,60}+\.){2,12}(?=[A-Z]\w)"), ""),  # the package of a class
    (re.compile(r"\A(?:\w{1,100}+::){0,3}(test\w{1,200}+)(?:\[[^\]]{1,200}+\])?"), r"\1"),
    (re.compile(r"(?<=[a-z])(?::\d{1,6}:\d{1,6}|\(\d{1,6},\d{1,6}\)|:\[\d{1,6},\d{1,6}\])"), ""),
    (re.compile(r"(?<=: )(?:fatal )?[Ee]rror:? |\Afatal: |AssertionError: (?=assert )"), ""),
)
_QUOTED = re.compile(r"\A['\"\u2018\u02cb].{1,100}['\"\u2019\u02cb]")
# The name of an exception, the code of a diagnostic, or an HTTP status.
_TELLING = re.compile(
    r"[a-z](?:Error|Exception)\b|\b[A-Z]{1,6}\d{3,5}\b|\bE[A-Z_]{4}|\A\W?[45]\d\d\W{0,2}\Z"
)


@lru_cache(maxsize=256)
def make_ci_title(type_name: str, message: str) -> str:
    """`<subject> failed: <message>` in at most `BYTES` bytes. A second line of `message` continues the first."""
    subject = _tidy(redact_strictly(type_name).removesuffix(FAILED))
    if len(message) > READ:  # redaction does not recognise half a secret
        message = message[:READ].rpartition(" ")[0]
    lines = [_tidy(line) for line in redact_strictly(message).split("\n")[:2]]
    lines = [line for line in lines if line not in subject]
    kind = (_fit(subject, COMMAND_CHARS - len(FAILED)) or "CI") + FAILED
    # The title of an issue takes all that follows the first colon for the message.
    room = min(BYTES - _size(f"{kind}: "), MESSAGE_CHARS - len(f"{kind}: ".partition(": ")[2]))
    if len(lines) > 1:
        text = _fit_both(lines[0], lines[1], room, is_heading=message.partition("\n")[0].endswith(":"))
    else:
        text = _fit("".join(lines), room)
    return f"{kind}: {text}" if text else kind


def _tidy(line: str) -> str:
    line = hide_queries(_STRING.sub(r"\2", " ".join(line.split())))
    for pattern, replacement in _CLUTTER:
        line = pattern.sub(replacement, line)
    return _LABEL.sub("", line).rstrip(":;, ").removesuffix("" if line.endswith((" .", "..")) else ".")


def _fit(text: str, room: int) -> str:
    """`text` made inert, in at most `room` bytes."""
    text = one_line(_condense(text, room))
    return text if _size(text) <= room else _keep_telling(text, room)


def _fit_both(first: str, second: str, room: int, is_heading: bool) -> str:
    """A heading gives way to the line that it announces. Any other line comes first."""
    rest = room - _size(JOINT + one_line(_condense(second, room - _size(first + JOINT))))
    first = _fit(first, max(rest, room // 2)) if is_heading else _fit(_condense(first, rest), room)
    left = room - _size(first + JOINT)
    return first + JOINT + _fit(second, left) if _size(first) <= rest or left >= room // 3 else first


def _condense(text: str, room: int) -> str:
    for pattern, replacement in _DISPENSABLE:
        if _size(one_line(text)) <= room:
            break
        shorter = pattern.sub(replacement, text)
        # The issue is redacted again, and `token.ts: TS2345` would look like a secret.
        if shorter != text and redact_text(shorter).count(REDACTED) <= text.count(REDACTED):
            text = shorter
    return text


def _keep_telling(text: str, room: int) -> str:
    """Keep codes, the last clause, quoted names and the beginning. Tools put the deepest cause last."""
    words = text.split()
    words = [_clip(each, room if len(words) == 1 else room * 2 // 3) for each in words]
    kept = {0}

    def keep(*places: int) -> bool:
        if fits := _size(_join(words, kept.union(places))) <= room:
            kept.update(places)
        return fits

    for place in [at for at, each in enumerate(words) if _TELLING.search(each)][:3]:
        keep(place)
    keep(*range(_find_last_clause(words, room // 2), len(words)))
    for place in [at for at, each in enumerate(words) if _QUOTED.match(each)][:3]:
        keep(place)
    for place in range(len(words)):
        if not keep(place):
            left = room - _size(_join(words, kept)) - _size(f" {GAP}")
            if left >= room // 3:
                words[place] = _clip(words[place], left)
                keep(place)
            break
    return _join(words, kept)


def _find_last_clause(words: list[str], room: int) -> int:
    """The index of its first word. Further sentences only give advice, so their end does not count."""
    start = len(words)
    while start > 1 and _size(" ".join(words[start - 1 :])) <= room:
        start -= 1
    for place in range(start, len(words)):
        if words[place - 1].endswith(":") or words[place].startswith(("[", "(")):
            return place
    has_sentences = any(each.endswith(".") for each in words[:-1])
    return len(words) if has_sentences else max(start, len(words) - 3)


def _join(words: list[str], kept: set[int]) -> str:
    parts: list[str] = []
    for place in sorted(kept):
        is_followed = place + 1 in kept or place + 1 == len(words) or words[place].endswith(GAP)
        parts.append(words[place] if is_followed else words[place].rstrip(".,:;") + GAP)
    return " ".join(parts)


def _clip(word: str, room: int) -> str:
    """Both ends of a long word."""
    data, half = word.encode(), (room - _size(GAP)) // 2
    if len(data) <= room:
        return word
    return data[:half].decode(errors="ignore") + GAP + data[-half:].decode(errors="ignore")


def _size(text: str) -> int:
    return len(text.encode(errors="replace"))
