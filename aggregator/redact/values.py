"""Remove secrets from values, command lines and environment variables."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from urllib.parse import quote, quote_plus, unquote

from aggregator.base import limits
from aggregator.base.steps import Slowly, finish
from aggregator.redact.assignments import is_quantity, is_secret_name, is_secret_variable
from aggregator.redact.complaints import is_complaint
from aggregator.redact.needles import is_plain
from aggregator.redact.shapes import REDACTED, lazy_pattern
from aggregator.redact.text import (
    QUOTES,
    hide_options,
    hide_random_values,
    redact_text,
    redact_text_in_steps,
)

TYPE_CHECKING = False  # importing `typing` would take longer than everything else here
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

CUT = "[cut]"  # replaces values that exceed a limit
DEPTH = limits.DEPTH - 1  # of a context, which is a part of a record
_LABELS = ("name", "key", "parameterkey")
_LABELLED = ("value", "parametervalue")
_QUERY_KEYS = ("query", "query_string", "querystring", "fragment")  # also as in `url.query`

# Variables that explain a crash and tell nothing about a person. `*` stands for the rest of a name.
ALLOWED = tuple(
    """
    PATH PWD LANG LC_* TZ TERM SHELL VIRTUAL_ENV CONDA_DEFAULT_ENV CONDA_PREFIX PYTHON* LD_LIBRARY_PATH LD_PRELOAD
    DYLD_LIBRARY_PATH OMP_NUM_THREADS CUDA_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES TMPDIR XDG_RUNTIME_DIR CI
    GITHUB_ACTIONS GITHUB_WORKFLOW GITHUB_RUN_ID GITHUB_SHA GITHUB_REF KUBERNETES_SERVICE_HOST AGGREGATOR_*
    """.split()  # noqa: SIM905
)

SECRET_CHARS = 8  # a shorter value of a variable occurs in texts by chance
# These variables say where a secret is or how it is used: `TOKEN_FILE`, `AUTH_METHOD`.
_ABOUT_SECRET = lazy_pattern(
    r"(?i)_(?:file|path|dir|(?:user)?name|user|email|id|host|domain|region|type|mode|method|model|backend|header|prefix)\Z"
    r"|_(?:fields?|vars|names)\Z|\A(?:old)?pwd\Z"
)
# A password such as `postgres` is also a word that errors need. Paths and addresses are not secrets.
_ORDINARY = lazy_pattern(
    r"(?:[A-Z]?[a-z_\-]{0,15}|[A-Z_]{0,15}|\d*+[.:][\d.:]++|[.~]*/[\w.\-]*/[\w.\-/]*|/[a-z]+)\Z"
)
_NAME = lazy_pattern(r"(?i)(?:x-[a-z\-]{1,32}|(?:api|access|auth)[_\-]?(?:key|token))\Z")
# up to the last `@` of a URL; `host:443/path@1` has no password
_URL_PASSWORD = lazy_pattern(r"://[^\s/:]{0,256}+:(?!\d{1,5}+[/?#])((?:(?!://)\S){1,256})@")
# the marks that stay in a URL: none, and those of `urllib`, JavaScript and `requests`
_URL_SAFE = ("", "/", "!'()*", "!#$%&'()*+,/:;=?@[]")
_ONE_WORD = lazy_pattern(r"\A[^\s{\[]\S*+\Z")  # not JSON
_HEADER = lazy_pattern(r"(?i)\A(?:b?')?([a-z]++-[a-z\-]++|authorization|cookie|password)'?\Z")
_URL_MARK = lazy_pattern(r"[@/#?:]")
_NAMED_PASSWORD = lazy_pattern(r'(?i)(?:password|\bpwd|token|secret|api_?key)(?:=|": ?")([^\s&;"]++)')

# Only at the start of a path is such a directory somebody's home.
_HOME = lazy_pattern(
    r"(?<![\w.~\-])(?:(?:/var|/usr)?/home/[^/\s:\"'<>|,;)]++|/Users/[^/\s:\"'<>|,;)]++|/root(?![\w.\-])"
    r"|[A-Za-z]:(?:\\{1,2}|/)(?:Users|Documents and Settings)(?:\\{1,2}|/)"
    r"(?:[^\\/:*?\"<>|\r\n]{1,64}(?=[\\/])|[^\\/\s:*?\"'<>|,;)]++))"
)


def home_to_tilde(text: str, home: str = "") -> str:
    """`text` with `~` for home directories: those of all common systems, and `home`."""
    if len(home) > 1 and home.rstrip("/") in text:
        text = re.sub(rf"{re.escape(home.rstrip('/'))}(?![\w.\-])", "~", text)
    may_have_home = "/home/" in text or "/root" in text or "Users" in text or "Documents" in text
    return _HOME().sub("~", text) if may_have_home else text


def make_private(text: str, home: str = "", known: Sequence[str] = ()) -> str:
    """`text` without its secrets and the `known` ones, and with `~` for home directories."""
    if is_plain(text) and not any(map(text.__contains__, known)):
        return home_to_tilde(text, home)
    return finish(make_private_in_steps(text, home, known))


def make_private_in_steps(text: str, home: str = "", known: Sequence[str] = ()) -> Slowly[str]:
    for secret in known:
        text = text.replace(secret, REDACTED)
    return home_to_tilde((yield from redact_text_in_steps(text)), home)


def find_secret_values(variables: Mapping[str, str]) -> list[str]:
    """The secrets in environment variables, longest first. Each is listed in all of its spellings."""
    found: set[str] = set()
    for name, value in variables.items():
        found.update(_find_passwords(value))
        is_secret = is_secret_name(name) and not _ABOUT_SECRET().search(name)
        if is_secret and "://" not in value and not (value.isdigit() and is_quantity(name)):
            # configparser prints what follows `%`
            found.update((value.strip(), value.partition("%")[2], *_find_lines(value)))
            found.update(_find_parts(value))
    secrets = [each for each in found if len(each) >= SECRET_CHARS and not _is_ordinary(each)]
    return sorted({form for each in secrets for form in _spell(each)}, key=len, reverse=True)


def _is_ordinary(value: str) -> bool:
    """A name such as `X-Api-Key` stays, too, because the patterns need it to find its value."""
    return bool(_ORDINARY().match(value) or (_NAME().match(value) and is_secret_name(value)))


def _find_lines(value: str) -> list[str]:
    """`aggregator exec` sends each line apart. Names and the lines of a key stay, because patterns need them."""
    if "-----BEGIN" in value:
        return []
    lines = map(str.strip, value.splitlines())
    return [line for line in lines if " " not in line and not line.endswith((":", "{", "["))]


def _find_parts(value: str) -> list[str]:
    """A value may stand in quotes, list several keys, or begin with a user name."""
    if not _ONE_WORD().match(value):
        return []
    return [*value.strip(QUOTES).split(","), value.strip(QUOTES).partition(":")[2]]


def _find_passwords(value: str) -> Iterator[str]:
    """The passwords in URLs, connection strings and JSON."""
    for password in _URL_PASSWORD().findall(value):
        # if it contains `@` or `/`, programs take its pieces for a host or a port, and print them
        yield from (password, unquote(password), *_URL_MARK().split(password))
    yield from map(unquote, _NAMED_PASSWORD().findall(value))


def _spell(secret: str) -> set[str]:
    """The ways in which Python, JSON, a shell and a URL write `secret`."""
    data = secret.encode(errors="surrogateescape")
    return {
        secret,
        repr(secret)[1:-1],
        repr(data)[2:-1],
        json.dumps(secret)[1:-1],
        secret.replace("'", r"'\''"),
        secret.replace("'", "'\"'\"'"),
        secret.replace("'", r"'\''").replace("!", r"'\!'"),  # git
        _escape(secret, '$`"\\'),  # `export -p`
        _escape(secret, " !\"$&'()*,;<>?[\\]^`{|}"),  # `printf %q`
        "".join(chr(byte) if byte < 128 else f"\\{byte:o}" for byte in data),  # bash in the C locale
        *(quote(data, safe=safe) for safe in _URL_SAFE),
        quote_plus(data),
    }


def _escape(text: str, marks: str) -> str:
    return "".join(f"\\{char}" if char in marks else char for char in text)


def redact_environment(variables: Mapping[str, str], allowed: Sequence[str] = ALLOWED) -> dict[str, str]:
    """The `allowed` variables without their secrets. A variable with a secret name is never among them."""
    names = {name for name in allowed if not name.endswith("*")}
    prefixes = tuple(name[:-1] for name in allowed if name.endswith("*"))
    chosen: dict[str, str] = {}
    for name, value in variables.items():
        if (name in names or name.startswith(prefixes)) and not is_secret_variable(name):
            chosen[name] = make_private(value)
    return chosen


def redact_command(arguments: Sequence[str]) -> list[str]:
    """A command line without its secrets. The number of arguments stays the same."""
    return [redact_text(argument) for argument in hide_options(arguments)]


def redact_value(value: Any, key: str = "") -> Any:
    """`value` as plain data without its secrets. `key` is the name that it is stored under.

    A part that is too deep, too long or has too many items is replaced by `CUT`. Other objects become their `repr`.
    """
    return finish(_Redaction(redact_text_in_steps).redact(value, key, 0))


def redact_context(
    context: Mapping[str, Any], home: str = "", known: Sequence[str] = ()
) -> dict[str, Any]:
    """The context of a record without its secrets and home directories, within the limits of a whole context."""
    return finish(redact_context_in_steps(context, home, known))


def redact_context_in_steps(
    context: Mapping[str, Any], home: str = "", known: Sequence[str] = ()
) -> Slowly[dict[str, Any]]:
    redact = partial(make_private_in_steps, home=home, known=known)
    redaction = _Redaction(redact, limits.CONTEXT_ALL_ITEMS, limits.CONTEXT_ALL_CHARS)
    return redaction.redact_map(context, "", 0)


class _Redaction:
    """Redacts one value. `items` and `chars` are what is left for all of its parts together."""

    def __init__(
        self, redact: Callable[[str], Slowly[str]], items: float = math.inf, chars: float = math.inf
    ) -> None:
        self._redact = redact
        self._items = items
        self._chars = chars

    def redact(self, value: Any, key: str, depth: int) -> Slowly[Any]:
        """`depth`: the number of lists and maps around `value`."""
        yield
        if issubclass(type(value), Mapping):
            return (yield from self.redact_map(value, key, depth)) if depth < DEPTH else CUT
        if issubclass(type(value), (list, tuple, set, frozenset)):
            return (yield from self._redact_list(value, key, depth)) if depth < DEPTH else CUT
        if value is None or isinstance(value, bool):
            return value
        if isinstance(value, (int, float)) and -limits.INTEGER <= value < limits.INTEGER:
            return REDACTED if is_secret_name(key) and not is_quantity(key) else value
        return (yield from self._redact_text(_show(value), key))

    def redact_map(self, value: Mapping[Any, Any], key: str, depth: int) -> Slowly[dict[str, Any]]:
        redacted: dict[str, Any] = {}
        label = ""  # in `{"name": "DB_PASSWORD", "value": …}`, the first item names the second one
        for name, item in value.items():
            if len(redacted) >= limits.CONTEXT_ITEMS or self._items <= 0:
                redacted[CUT] = len(value) - len(redacted)
                break
            self._items -= 1
            yield
            name = (yield from self._redact_text(_show(name), ""))[: limits.NAME_CHARS]
            if name.lower() in _LABELS and isinstance(item, str):
                label = item[: limits.NAME_CHARS].strip(QUOTES)
            names = (key, label) if name.lower() in _LABELLED else (key,)
            secret_name = next(filter(is_secret_name, names), name)
            redacted[name] = yield from self.redact(item, secret_name, depth + 1)
        return redacted

    def _redact_list(self, value: Iterable[Any], key: str, depth: int) -> Slowly[list[Any]]:
        items = list(value)
        if all(isinstance(item, str) for item in items):
            items = hide_options(items[: limits.CONTEXT_ITEMS + 1])  # it may be a command line
        if len(items) == 2 and not is_secret_name(key) and _is_secret_header(items[0]):
            return [(yield from self.redact(items[0], key, depth + 1)), REDACTED]
        redacted: list[Any] = []
        for item in items:
            if len(redacted) >= limits.CONTEXT_ITEMS or self._items <= 0:
                return [*redacted, CUT]
            self._items -= 1
            redacted.append((yield from self.redact(item, key, depth + 1)))
        return redacted

    def _redact_text(self, text: str, key: str) -> Slowly[str]:
        if text and is_secret_name(key) and not is_complaint(text):
            return REDACTED
        text = text[: 2 * limits.CONTEXT_CHARS]
        if len(text) > self._chars:
            return CUT  # half a text may contain half a secret, which is not recognised
        self._chars -= len(text)
        text = yield from self._redact(text)
        if key.lower().endswith(_QUERY_KEYS) and " " not in text:  # A query in SQL has spaces.
            text = hide_random_values(text)
        return (
            text if len(text) <= limits.CONTEXT_CHARS else text[: limits.CONTEXT_CHARS - len(CUT)] + CUT
        )


def _is_secret_header(name: Any) -> bool:
    """Whether a pair such as `("X-Api-Key", …)` begins with `name`. A Sentry SDK sends the `repr` of a name."""
    if not isinstance(name, (str, bytes)) or len(name) > limits.NAME_CHARS:
        return False
    header = _HEADER().match(_show(name))
    return bool(header and is_secret_name(header[1]))


def _show(value: Any) -> str:
    if isinstance(value, str):
        return value
    try:
        return repr(value)
    except Exception:  # it is an object of the program that reports
        return f"<{type(value).__name__} that cannot be shown>"
