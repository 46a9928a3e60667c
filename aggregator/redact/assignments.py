"""Secrets that are recognised by the name before them.

Examples are `key=value`, `"key": "value"`, `--key value`, `%3D`, `=>`, and JSON inside JSON. `_PAIR`
finds names with a separator. Functions decide whether the name is secret and the value worth hiding. `KeyError: 'id'`,
`Unexpected token: }`, `password: YES` and `token = get_token()` contain no secret, and hiding them would hide the bug.

In doubt the value is hidden. But a plain word stays after an everyday word such as `key`, and after a failure such as
`NoSuchKey`.

These rules miss a secret in a YAML block, on the log line after its name, behind an HTML-encoded name such as
`&quot;password&quot;`, or in a value that looks like code, such as `password=Some(secret)`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from itertools import chain

from aggregator.base.steps import Slowly
from aggregator.redact.complaints import explains
from aggregator.redact.shapes import REDACTED, lazy_pattern

Match = re.Match[str]
Span = tuple[int, int]  # start and end in a text

# A name is secret if it contains one of these, in any case: `AWS_SECRET_ACCESS_KEY`, `apiKey`, `x-auth-token`.
WORDS = "token secret passw passphrase key credential auth cookie dsn private".split()  # noqa: SIM905
ALL_WORDS = [
    *WORDS,
    *"passcode pwd pswd creds mnemonic jwt psk".split(),  # noqa: SIM905
    *"sessionid session_id sessid connect.sid accesssig x-amz-sig".split(),  # noqa: SIM905
]
# Each secret name contains one of these.
_STEMS = ("pass", "pw", "psw", "cred")
NEEDLES = [*_STEMS, *[word for word in ALL_WORDS if not word.startswith(_STEMS)]]

_STRICT = lazy_pattern(r"keyboard|keyword")
_HARMLESS_NAME = lazy_pattern(
    r"keyboard|keyword|keystroke|keyframe|keynote|keypoint|keyspace|keypad|monkey|turkey|donkey|hockey|whiskey|jockey"
    r"|(?:primary|foreign|sort|partition|unique)[_ -]?key|author(?!i[sz])|authentici|tokeni[sz]|secretar|cookiecutter"
    r"|privateer|passwordless"
)
_PASS = lazy_pattern(
    r"(?:^|[_.\- ]|user|key|store|require|new|old|bind|ssh)(?:(?:pass|pw)[12]?|psw|cred)$|[a-z]Pass$"
    r"|(?:db|root|admin|smtp|mail|ftp|sql|redis|pg|ldap|proxy)_?(?:pass|pw)(?:$|[\d_])"
    r"|(?<!BY|OW|GH)(?<!ASK|COM)PASS$"  # not `BYPASS`, `LOWPASS`, `HIGHPASS`, `ASKPASS` or `COMPASS`
)


def may_name_secret(lowered: str) -> bool:
    """Whether a text in small letters may contain a secret name."""
    return any(needle in lowered for needle in NEEDLES)


@lru_cache(maxsize=1_024)
def is_secret_name(name: str) -> bool:
    """Whether the value that is stored under `name` is a secret."""
    lowered = name.lower()
    if _PASS().search(name) or _PASS().search(lowered):
        return True
    if not _has_secret_word(lowered):
        return False
    return _has_secret_word(_HARMLESS_NAME().sub("", lowered))


def _has_secret_word(lowered: str) -> bool:
    return any(word in lowered for word in ALL_WORDS)


def is_secret_variable(name: str) -> bool:
    """Whether an environment variable may never leave the process. In doubt it is one: nobody misses a variable."""
    lowered = _STRICT().sub("", name.lower())
    return any(word in lowered for word in (*WORDS, "aggregator_notify")) or is_secret_name(name)


def is_secret_entry(fields: Mapping[str, object]) -> bool:
    """Whether a map is like `{"name": "DB_PASSWORD", "value": …}`. Its value is hidden only if it follows the name."""
    names = (fields.get(field) for field in ("name", "Name", "key", "Key", "ParameterKey"))
    return any(isinstance(name, str) and is_secret_name(name[:200]) for name in names)


def is_quantity(name: str) -> bool:
    """Whether a number under this secret name is not a secret, as in `max_tokens`."""
    parts = {part.lower() for part in _NAME_PART().findall(name)}
    return bool(_COUNT().search(name) or (parts & _QUANTITIES and not _PASSWORD().search(name)))


_PAIR = lazy_pattern(
    r"(?:\\n|(?<![\w.\-]))(?P<dash>-{1,3})?(?P<name>\w[\w.\-]{0,200}+)(?P<close>(?:\](?=\\{0,3}[\"'])|%5[Dd])?\\{0,3}[\"'`]?\]?)"
    r"(?P<sep>(?: string(?= = [\"`]))?"
    r"(?: {5,32}+|\s{0,4})(?:=>|:=|=(?!=)|:(?!:|//)|%3[Dd])(?: {5,32}+|\s{0,4})"
    r"|(?(dash)[ \t]{1,4}(?=[^\s\-])|(?!)))"
)
# A source line with a type: `password: Optional[str] = "…"`. It has the same groups as `_PAIR`.
_TYPED = lazy_pattern(
    r"(?P<dash>)(?P<name>\w[\w.\-]{0,200}+)(?P<close>): (?:&(?:'static )?|[a-z]{1,16}+\.)?"
    r"(?:str|string|bytes|[A-Z][A-Za-z]{1,32}+)(?:[\[<][^=\n]{1,64}[\]>])?\??(?: ?\| ?\w{1,32}+){0,3}"
    r"(?P<sep> ?= ?)(?=(?:Some\(|SecretStr\()?[bBrRfF]{0,2}\\{0,3}[\"'`])"
)
_XML = lazy_pattern(
    r"(?P<head><(?:\w{1,32}+:)?(?P<name>[A-Za-z][\w.\-]{0,64}+)(?: \w[^<>]{0,256}+(?<=[\"']))?>)"
    r"(?P<value>[^<>]{1,512}+)</"
)
_PROPERTY = lazy_pattern(
    r"(?P<head> (?:name|key)=\"(?P<name>[\w.\-]{1,64}+)\">)(?P<value>[^<>\s][^<>]{0,512}+)(?=</)"
)
# A header in a list: `(b'x-api-key', b'…')`, or `["b'x-api-key'","b'…'"]` from Python's Sentry SDK.
_TUPLE = lazy_pattern(
    r"(?:\( ?|\[\"(?=b?')|\[ ?(?=b?['\"]\w{1,32}+-))b?(?P<quote>['\"])(?P<name>[\w.\-\[\]]{1,64}+)(?P=quote)"
    r"(?:, ?|\", ?\")b?(?P<open>['\"])"
)
_TUPLE_END = lazy_pattern(r"['\"]\"? ?[)\]]|\\?\Z")  # or the text was cut off
# The default of a setting in a source line: `os.getenv("DB_PASSWORD") or "…"`, `process.env.DB_PASSWORD ?? "…"`.
_DEFAULT = lazy_pattern(
    r"(?:(?P<quote>['\"])|env\.)(?P<name>[\w.\-]{1,64}+)(?(quote)\\?(?P=quote))"
    r"(?:(?:, ?\w{1,16}+=\w{1,32}+){0,2}, ?(?:default|fallback)="
    r"|(?(quote)(?:, ?(?:None|\"\"|''))?[)\]]) ?(?:or|\|\||\?\?|\?:) ?)"
    r"b?(?P<open>\\?['\"])"
)
# A name and its value in two fields, as Kubernetes, AWS and XML settings write them. It ends where the value begins.
_QUOTE = r"(?:\\{0,3}['\"])?"
_QUOTES = _QUOTE * 2  # Python's Sentry SDK sends the `repr` of a name, in two pairs of quotes
_ENTRY = lazy_pattern(
    r"(?:[nN]ame|Key|key(?![:=] ?[\w.]{0,64}[kK]ey, ))"  # `key=cache_key, value=rows` is source code
    rf"{_QUOTE} ?(?:=>|[:=]) ?{_QUOTES}(?P<name>[\w.\-/:]{{1,64}}+){_QUOTES},?\s{{0,64}}+"
    rf"(?:{_QUOTE}[tT]ype{_QUOTE}: ?{_QUOTES}\w{{1,32}}+{_QUOTES},\s{{0,64}}+)?"
    rf"{_QUOTE}(?:Parameter)?[vV]alue{_QUOTE} ?(?:=>|[:=]) ?+(?P<open>{_QUOTE})"
)
# Such a value without quotes may contain spaces. It ends with its line or its entry.
_ENTRY_VALUE = lazy_pattern(
    r"(?>(?:\[redacted\]|(?![}\]]{1,4}+[,:]?(?:[\s{]|\Z)|,? ?ValueFrom:)[^'\"\n])*)"
)
# A field that pydantic refuses: its name is on the line before.
_FIELD = lazy_pattern(
    r"(?P<head>(?:\n|\\n)(?P<name>[\w.\-]{1,128}+)(?:\n|\\n)  (?>(?:(?!\\n  ).){1,500}?, input_value=))"
    r"(?P<value>[^\n]{1,500}?)(?=, input_type=)"
)
_WORD = lazy_pattern(r"\w++")
_JUDGED = 256  # characters of a value that are read before it is known to be a secret
# In the `repr` of a request or a file, a value ends at an escaped line end that is followed by the next name.
_SAME_LINE = r"(?!(?:\\{1,4}r)?\\{1,4}n[\w.\-]{1,64}+ ?[:=])"
# A generated password in a variable may contain any punctuation: `DB_PASSWORD=x(Y<z&…`.
_GENERATED = lazy_pattern(
    r"(?![({][^\s)}]{0,128}+\s[^)}\n]{0,256}+[)}])"  # a list is hidden as a whole elsewhere
    r"(?!\$[({]|\{\{|os\.|\[)(?=\S{0,127}[a-z])(?=\S{0,127}[A-Z])"
    r"[^\s\"'`\\]{8,128}+(?<![,;.])(?='?(?!\S))"
)
# After a password's name, a word without five small letters in a row may be generated, even if it looks like code.
_PASSWORD_WORD = lazy_pattern(
    r"(?i:--password |(?:passw(?:or)?d|pwd)[\"']?(?:=|: ))[\"']?"
    r"(?P<value>(?>(?:(?![a-z]{5}|&[a-z_]{2,32}+=|</)[^\s\"'`\\;,]){8,128}))(?![a-z])"
)

# A closing mark ends an unquoted value, unless more of it follows that does not look like the next pair.
_BARE = _SAME_LINE + (
    r"(?:\[redacted\]|[^\s\"'<>,;&)}\]\[]|[\[<]"
    r"|[,;&)}\]>]{1,64}+(?=[^\s\"'<>,;&)}\]])(?![\w.\-]{1,40}[\"']?[=:]))"
)
# Only the first `_JUDGED` characters, so that what is not hidden is not read to its end for each name within it.
_VALUE = lazy_pattern(
    r"(?P<open>(?:Some\(|SecretStr\(|\s{0,64}+string\(\d{1,9}\) )?"  # the last is PHP's `var_dump`
    r"[bBuUrRfFNE$]{0,2}(?:'\"'\"'|(?:\\{0,3}\"){3}|(?:\\{0,3}'){3}|\\{0,3}[\"'`]))"
    rf"|(?P<box>(?:\[\]\w{{1,16}}+\{{|[\[({{])(?!redacted\]|\{{)[^\])}}]{{0,{_JUDGED}}}+[\])}}]?+)"
    rf"|(?P<bare>(?>(?:{_BARE}){{1,{_JUDGED}}}))"
)
# The type before an object that contains a string: `Secret(value='…')`, `Map(1) { 'db' => '…' }`.
_OBJECT = lazy_pattern(
    r"(?:<?[A-Z][\w.:]{0,64}+(?:\(\d{1,9}\)(?= \{))?|\[Object: null prototype\]"
    r"|bytearray|defaultdict|frozenset|namespace|bless)"
    r"(?=(?:[(\[]| ?\{)[^)\]}\n]{0,64}[\"'])|Optional(?=\[[^\]]{0,64}\d)"
)
_REST = lazy_pattern(rf"(?>(?:{_BARE})*)")
# The brackets of a list or map, and what only looks like them: its strings, and the `[]` of a type in Go.
_BRACKET = lazy_pattern(
    r"(?P<open>(?:\[\]\w{1,16}+)?[\[({])|(?P<close>[\])}])"
    r"|(?<![\w\\])b?(?:\"(?>(?:[^\"\\\n]|\\.){0,4096})\"|'[^'\n]{0,4096}+')"
)
_QUOTED = {  # up to the closing quote, or to the end where that was cut off
    '"': lazy_pattern(r'(?>(?:[^"\\]++|\\[\s\S])*)'),
    # it goes on after a quote that a shell has escaped, and in the next line of `pprint`
    "'": lazy_pattern(r"(?>(?:[^'\\]++|\\[\s\S]|'(?:\\''|\"'\"')(?=[^\s'\"])|(?<= )'\n {1,200}+')*)"),
    "`": lazy_pattern(r"(?>(?:[^`\\]++|\\[\s\S])*)"),
}
_ESCAPED = {quote: lazy_pattern(rf"[^{quote}\\]*+") for quote in _QUOTED}
_JSON_IN_JSON = lazy_pattern(r'(?>(?:[^"\\]++|\\\\(?:\\[\\"]|[^"\\]))*)')
_HEADERS = "authorization proxy-authorization http_authorization cookie set-cookie http_cookie".split()  # noqa: SIM905
_LINE = lazy_pattern(r"[^\r\n\"']*+")
_WHOLE_LINE = lazy_pattern(r"[^\r\n]*+")
_SCHEME = lazy_pattern(
    r"(?i)(?:basic|bearer|token|negotiate|apikey|ntlm)\s{1,4}(?=\S)|(?:digest|aws4-[\w\-]{1,24}|hawk|oauth)\s{1,4}(?=\S)"
)
_PLAIN_SCHEME = lazy_pattern(
    r"(?:Basic |Bearer |Token (?=[\w\[]))(?![a-z]++(?![^\s,.]))\S"  # not a sentence, and not the type `Token`
)
_ONE_WORD = lazy_pattern(rf"(?>(?:{_SAME_LINE}\S)+)")
# The quote around a whole header, and what follows it.
_CLOSING = lazy_pattern(r"\\{0,3}[\"'`][\\\"'`)\]},;.:]{0,12}\Z")
_CLOSING_CHARS = 16  # the most that it matches

_TYPE = lazy_pattern(
    r"(?:Error|Exception|Warning|Fault|Exit|Interrupt|Expired|Invalid|NotFound|DoesNotExist|ObjectsReturned)$"
)
# Any other class of exceptions is recognised by its module and by the sentence after it.
_QUALIFIED_CLASS = lazy_pattern(
    r"\A(?P<module>[a-z_][\w.]{0,200})\.(?P<name>[A-Z]{1,8}+[a-z][A-Za-z\d]{0,64}+)\Z"
)
_SENTENCE = lazy_pattern(
    r"(?:[A-Z]?[a-z']{1,15}+|[A-Z]{1,5}+|(?:[A-Z][a-z]{2,15}+){2,4}|[45]\d\d),?"
    r" [\w'\"]{1,32}+(?![:=]|\.\w)(?P<third_word>,? [A-Za-z]{1,32}+(?![:=]|\.\w))?"
)
# `TokenRevoked` and `StaleKey` name failures. `SecretString` names a secret, and `WrongPassword` may quote one.
_FAILURE_WORD = lazy_pattern(
    r"(?:Not?|Too|Wrong|Weak|Stale|Revoked|Malformed|Insufficient)(?!Password\Z)[A-Z]"
    r"|(?:[^e]ed|Conflict|Timeout|Unavailable|Forbidden|Reuse|Problem)\Z"
)
_EVERYDAY = lazy_pattern(
    r"\A(?i:(?:[a-z]+\.)*(?:keys?|tokens?|(?:o|un)?auth|oauth2|auth(?:entication|orization)|cookies?|private|dsn|creds?|credentials?|secrets?))\Z"
)
# Other names of failures, such as `NoSuchKey`. A secret may follow them, but a sentence is more likely.
_FAILURE = lazy_pattern(
    r"(?:\A|\.)(?!\w{0,200}Passw)(?:(?:No|Not|Invalid|Expired|Missing|Duplicate|Unknown|Bad)[A-Z]\w{0,200}+"
    r"|Unauth[a-z]{1,16}+|[A-Z]\w{0,200}(?:Failure|Failed|Denied|Required|Missing|Mismatch|Violation))\Z"
)
_STATUS = lazy_pattern(r"\A[45]\d\d\Z")
_PLAIN = lazy_pattern(r"\A(?:[A-Za-z_][A-Za-z_.\-/]{0,15}[.:!?]?|[^\w\s]{1,3})\Z")
_EMPTY = lazy_pattern(
    r"\A(?i:(?:none|null|nil|undefined|true|false|yes|no|on|off|n/a|required|missing|invalid|expired|empty|unset|not|wrong|incorrect"
    r"|failed|failure|denied|unknown|must|is|was|has|field|this|the|too|cannot|can't|bad|str|string|int|bytes|bool|optional\[?.{0,256})?[.,:!?]?)\Z"
)
_MASK = lazy_pattern(
    r"\A(?:[*•.xX#]{3,}|\[redacted\]|<[^<>]*>|<[^<>\d]*|\$\{?[A-Z_]+\}?|%s|%\(\w+\)s|\\+[nrt]?"
    r"|\$?\{(?![\s\\]*+[\"'])(?:\{[^{}]*\}?\}?|[^{}\s=,]*\}|[^{}\s=,\d]*| [^{}:=]*))\Z"  # a template, but not a map
)
_CALL = lazy_pattern(
    r"\A(?:(?:await )?[A-Za-z_][A-Za-z_.]*(?:\([^()!#$%&?@^]*\)?|\[[^\[\]!#$%&?@^]*\]?)[\w.()\[\]\"']*"
    r"|self\.[\w.]+|os\.[\w.]+)\Z"
)
_NUMBER = lazy_pattern(r"\A(?:-?\d+(?:\.\d+)?)\Z")
_COUNT = lazy_pattern(
    r"(?i)\Atokens_|(?:tokens|keys|cookies|secrets|len|length|size|(?<!ac)count|limits?|maxage|lifetime|timeout|ttl)\Z"
)
_PASSWORD = lazy_pattern(r"(?i)(?:pass(?:word|wd|code|phrase)?|pwd?|secret)\Z")
_SECRET_SECTION = lazy_pattern(
    r"(?i)(?:pass(?:word|wd|code|phrase)?|pwd?|secret|credential|key|token)s?\Z"
)
_NAME_PART = lazy_pattern(r"[A-Z]?[a-z]++|[A-Z]{1,64}(?![a-z])")
_QUANTITIES = set(
    """
    count limit max maximum min minimum minutes n num len length size ttl expire expires expired expiry expiration
    timeout version index rate usage
    """.split()  # noqa: SIM905
)
_SOURCE_FILE = lazy_pattern(
    r"\w\.(?:pyi?|[cm]?[jt]sx?|vue|svelte|go|rs|rb|php|java|kt|scala|swift|cs|c|cc|cpp|h|hpp|exs?|lua|sh|ya?ml):\Z"
)
_POSITION = lazy_pattern(r"\d{1,5}(?::\d{1,7})?(?::in|\)?[:.]?)")  # Ruby writes `tokens.rb:2:in 'read'`.
_AFTER_FLAG = lazy_pattern(
    r"\A(?i:(?:to|or|and|is|for|with|in|on|option|flag|argument|if|was|when|must|has|requires?|instead|not|from|as|a|an|the)[.,]?)\Z"
)


def hide_assigned(
    text: str, keep_complaints: bool = True, keep_line_numbers: bool = False
) -> Slowly[str]:
    """`text` without the values of secret names."""
    # All read the original text, because one may hide a name that another needs.
    spans = yield from _find_assigned(text)
    for span in chain(
        _find_entries(text), _find_tuples(text), _find_defaults(text), _find_generated(text)
    ):
        spans.append(span)
        yield
    parts: list[str] = []
    end = 0
    for start, stop in sorted(spans):
        is_kept = keep_line_numbers and _is_line_number(text, start, stop)
        if is_kept or (keep_complaints and explains(text, start, stop)):
            yield
            continue
        if start >= end:
            parts += (text[end:start], REDACTED)
        end = max(end, stop)
    text = "".join((*parts, text[end:]))
    if "[parameters: " in text:
        text = _hide_parameters(text)
    if "input_value=" in text:
        text = _FIELD().sub(_replace_after_name, text)
    if '">' in text:
        text = _PROPERTY().sub(_replace_after_name, text)
    return _XML().sub(_replace_element, text) if "</" in text else text


def _is_line_number(text: str, start: int, end: int) -> bool:
    """Whether the supposed secret is a position in a source file with a secret name, as in `tokens.py:2`."""
    is_position = _POSITION().fullmatch(text, start, end)
    return bool(is_position and _SOURCE_FILE().search(text, max(0, start - 8), start))


def _find_assigned(text: str) -> Slowly[list[Span]]:
    spans: list[Span] = []
    position = 0
    while span := (yield from _find_secret(text, position)):
        spans.append(span)
        start, end = span
        # After a name without a value, such as a section in YAML, the hidden word may be the next name.
        inner = _PAIR().match(text, start)
        position = start if inner and inner.end() >= end else end
    return spans


def _find_entries(text: str) -> Iterator[Span]:
    """The secrets in entries such as `{Name:DB_PASSWORD Value:…}`."""
    if "value" not in text and "Value" not in text:
        return
    end = 0
    while entry := _ENTRY().search(text, end):
        name, opening = entry["name"], entry["open"]
        start = end = entry.end()
        if not is_secret_name(name):
            continue
        end = _find_end(_choose_body(opening) if opening else _ENTRY_VALUE, text, start)
        value = text[start:end]
        is_harmless = _EMPTY().match(value) or (_NUMBER().match(value) and is_quantity(name))
        if not is_harmless and _is_secret_after_name(name, value):
            yield start, end


def _find_tuples(text: str) -> Iterator[Span]:
    """The secrets in pairs such as `(b'cookie', b'…')`."""
    end = 0
    while pair := _TUPLE().search(text, end):
        start = end = pair.end()
        if not is_secret_name(pair["name"]):
            continue
        end = _find_end(_QUOTED[pair["open"]], text, start)
        if (
            start < end
            and _TUPLE_END().match(text, end)
            and _is_secret_after_name(pair["name"], text[start:end])
        ):
            yield start, end


def _find_defaults(text: str) -> Iterator[Span]:
    end = 0
    while default := _DEFAULT().search(text, end):
        start = end = default.end()
        if is_secret_name(default["name"]):
            end = _find_end(_choose_body(default["open"]), text, start)
            if start < end and _is_secret_after_name(default["name"], text[start:end]):
                yield start, end


def _find_generated(text: str) -> Iterator[Span]:
    """Generated passwords, whose punctuation would end the value early: `password=a(9X&b:c`."""
    for word in _PASSWORD_WORD().finditer(text):
        value, start = word["value"], word.start("value")
        if value.lower() != value != value.upper():
            yield start, start + len(value.rstrip(")]}>."))


def _hide_parameters(text: str) -> str:
    """SQLAlchemy shows a statement and its values. If they have no names, the columns tell whether one is secret."""
    head, mark, values = text.partition("[parameters: ")
    statement = head.rpartition("[SQL: ")[2]
    is_unnamed = values.startswith(("(", "[("))
    if not is_unnamed or not any(map(is_secret_name, _WORD().findall(statement))):
        return text
    _, end, rest = values.rpartition("]")
    return f"{head}{mark}{REDACTED}{end}{rest if end else ''}"


def _replace_after_name(match: Match) -> str:
    is_secret = _is_secret_after_name(match["name"], match["value"])
    return f"{match['head']}{REDACTED}" if is_secret else match[0]


def _is_secret_after_name(name: str, value: str) -> bool:
    return is_secret_name(name) and not (_EVERYDAY().match(name) and _PLAIN().match(value))


def _replace_element(match: Match) -> str:
    if not is_secret_name(match["name"]) or not match["value"].strip():
        return match[0]
    return f"{match['head']}{REDACTED}</"


def _find_secret(text: str, start: int) -> Slowly[Span | None]:
    """Start and end of the first secret after `start`."""
    for pair in _PAIR().finditer(text, start):
        if not is_secret_name(pair["name"]):
            continue
        yield
        if span := _find_value(text, pair):
            return span[0], max(span[1], _find_variable_end(text, pair))
    return None


def _find_variable_end(text: str, pair: Match) -> int:
    """A traced shell prints `'PASSWORD=a b'` or `+ export PASSWORD=a b`, so the value goes on after a space."""
    if pair["sep"] != "=":
        return 0
    is_variable = pair["name"].isupper() or pair["dash"]
    before = (
        ("'", "+ export ") if is_variable else ("+ local '", "+ export '", "+ declare '", "+ readonly '")
    )
    is_traced = text.endswith(before, 0, pair.start())
    return _find_end(_LINE, text, pair.end(), pair.end() + _JUDGED) if is_traced else 0


def _find_value(text: str, pair: Match) -> Span | None:
    """Start and end of the secret that belongs to the name in `pair`, if there is one."""
    name = pair["name"]
    if not pair["close"] and pair["sep"].lstrip().startswith(":") and _TYPE().search(name):
        return None  # `KeyError: 'id'`
    if _lists_keys(text, pair) or _begins_message(text, pair):
        return None
    if name.isupper() and pair["sep"] == "=" and (generated := _GENERATED().match(text, pair.end())):
        return generated.span()
    pair = _TYPED().match(text, pair.start("name")) or pair
    value = _VALUE().match(text, pair.end())
    if value is None:
        return None
    if value["open"]:
        return _find_quoted(text, pair, value)
    if (kind := _OBJECT().match(text, value.start())) and not _is_ordinary_object(pair, kind[0]):
        return value.start(), _find_box_end(text, kind.end())
    if pair["close"] and text.startswith((f"{REDACTED},", f"{REDACTED}}}"), value.start()):
        return None  # a list that is hidden already; the next header follows
    is_list = value["box"] and value[0].startswith("[")  # Go and Node.js show a header as a list
    has_scheme = _PLAIN_SCHEME().match(text, value.start()) and not _PAIR().match(text, value.end() + 1)
    if has_scheme or (name.lower() in _HEADERS and not is_list):
        return _find_header_value(text, value.start(), None)
    if not _is_secret(pair, value[0], quoted=False):
        return None
    end = _find_box_end(text, value.start()) if value["box"] else value.end()
    return value.start(), _find_end(_REST, text, end)


def _begins_message(text: str, pair: Match) -> bool:
    """Whether the name is the type of an exception, as in `shop.auth.Locked: Ask the owner`."""
    kind = _QUALIFIED_CLASS().match(pair["name"])
    if not kind or pair["close"] or pair["sep"] != ": ":
        return False
    if not (sentence := _SENTENCE().match(text, pair.end())):
        return False
    if _FAILURE_WORD().search(kind["name"]):
        return True
    # These may be the fields of a structure, as in `config.auth.ApiKey` and `config.secrets.Stripe`.
    if is_secret_name(kind["name"]) or _SECRET_SECTION().search(kind["module"]):
        return False
    return bool(sentence["third_word"]) and not _SCHEME().match(text, pair.end())


def _is_ordinary_object(pair: Match, kind: str) -> bool:
    """Examples are `key = RSA.load('a.pem')`, `token: Name('x')` and `cannot read secret: OSError('denied')`."""
    if not pair["close"] and (kind == "Os" or _TYPE().search(kind)):  # `Os` is an error of Rust
        return True
    if pair["sep"] == " = ":
        return not _PASSWORD().search(pair["name"])
    return not pair["close"] and pair["name"] in ("key", "keys", "token", "tokens")


def _find_box_end(text: str, start: int) -> int:
    """The end of the list or map that begins at `start`, or of the text if that was cut off."""
    depth = 0
    for bracket in _BRACKET().finditer(text, start):
        depth += bool(bracket["open"]) - bool(bracket["close"])
        if not depth:
            return bracket.end()
    return len(text)


def _find_quoted(text: str, pair: Match, value: Match) -> Span | None:
    """Start and end of a secret between quotes."""
    body, start = _choose_body(value["open"]), value.end()
    if pair["name"].lower() in _HEADERS:
        return _find_header_value(text, start, _find_end(body, text, start))
    beginning = text[start : _find_end(body, text, start, start + _JUDGED)]
    if not _is_secret(pair, beginning, quoted=True):
        return None
    return start, _find_end(body, text, start)


def _choose_body(opening: str) -> Callable[[], re.Pattern[str]]:
    """The pattern that reads from the quote `opening` to its closing quote."""
    if opening == '\\"':
        return _JSON_IN_JSON
    return (_ESCAPED if "\\" in opening else _QUOTED)[opening[-1]]


def _find_end(pattern: Callable[[], re.Pattern[str]], text: str, start: int, most: int = 2**62) -> int:
    """Where the match of `pattern` ends that begins at `start`."""
    found = pattern().match(text, start, most)
    return found.end() if found else start


def _find_header_value(text: str, start: int, end: int | None) -> Span | None:
    """Start and end of the secret in an HTTP header, without its scheme. `end`: where the quotes around it end."""
    scheme = _SCHEME().match(text, start)
    if scheme:
        start = scheme.end()
    if end is None:
        end = _find_header_end(text, start, scheme[0][:1].lower() if scheme else "")
    value = text[start:end].strip()
    if value in ("", REDACTED):
        return None
    if not scheme and (_PLAIN().match(value) or _EMPTY().match(value)):
        return None
    return start, end


def _find_header_end(text: str, start: int, scheme: str) -> int:
    """Basic, Bearer, Token and Negotiate have one word. Digest has quotes. A cookie ends at the quote around it."""
    if not scheme:
        end = _find_end(_LINE, text, start)
        has_quotes = text.startswith(('="', '{"'), end - 1)  # `theme="dark"; sid=…`
        return _find_end(_WHOLE_LINE, text, start) if has_quotes else end
    if scheme not in "btn":
        return _find_end(_WHOLE_LINE, text, start)
    end = _find_end(_ONE_WORD, text, start)
    closing = _CLOSING().search(text, max(start, end - _CLOSING_CHARS), end)
    return closing.start() if closing else end


def _is_secret(pair: Match, value: str, quoted: bool) -> bool:
    """Whether `value` is worth hiding."""
    if _EMPTY().match(value) or _MASK().match(value):
        return False
    if _NUMBER().match(value) and is_quantity(pair["name"]):
        return False
    if quoted and (pair["close"] or pair["name"] == "secret"):
        return True
    if not pair["close"] and not pair["dash"] and _is_everyday(pair, value):
        return False
    if quoted:
        return True
    if pair["dash"] and not pair["sep"].strip():
        return not _AFTER_FLAG().match(value)
    return ":" in pair["sep"] or not _CALL().match(value)


def _is_everyday(pair: Match, value: str) -> bool:
    """Whether an everyday word stands before a plain one: `key=name`, `unexpected token: identifier`."""
    name = pair["name"]
    if (
        pair["sep"] == ": "
        and (_PLAIN().match(value) or _STATUS().match(value))
        and _FAILURE().search(name)
    ):
        return True
    has_everyday_name = name in ("key", "keys") or (":" in pair["sep"] and _EVERYDAY().match(name))
    return bool(has_everyday_name and _PLAIN().match(value))


def _lists_keys(text: str, pair: Match) -> bool:
    """`unknown keys: ['a', 'b']`"""
    if pair["close"] or pair["dash"] or pair["name"].lower() not in ("key", "keys"):
        return False
    value = text[pair.end() : pair.end() + 2]
    return value.lstrip("\"'`").startswith(("[", "(", "{"))
