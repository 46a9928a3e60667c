"""Reasons that look like values: the code or the sentence with which a server has refused a request.

A client raises all refusals in one line, so only the reason tells them apart. If the reason were masked like a value,
muting `wrong_credentials` would also hide `too_many_attempts`. A reason is recognised in two ways:

- The source line reads a `code` or a `message` from an answer, as in `body["code"]` or `reply.message`.
- The exception has several arguments, and one of them is a sentence, as in `(103, 'The credentials are wrong')`.
"""

import re

from aggregator.output.http_status import PHRASES

_ANSWERS = frozenset(
    """
    answer reply response resp res r result ret body json data payload content e ex exc exception err error errors
    """.split()  # noqa: SIM905
)
_REQUESTS = frozenset(("request", "req", "form", "params", "query"))  # Their `code` is a user's input.
_FIELDS = {
    "code": "code",
    "errcode": "code",
    "message": "message",
    "msg": "message",
    "errmsg": "message",
}
# A conversion, a format or a default value follows the field, as in `body.get('code', 0)!r`.
_AFTER_FIELD = re.compile(r"[!,].*|:[^\]'\"]*\Z")
_WORD = re.compile(r"[A-Z]?[a-z]++")
_ACCESS = re.compile(r"[.\[]|->")
_CODE = re.compile(r"-?\w[\w.:/\-]{0,63}+")
_CODE_DIGITS = 8  # A text with more digits is an id.

_TOKEN = re.compile(
    r"""(?<!\\)(?P<quote>['"])(?P<text>(?>(?:\\.|(?!(?P=quote))[^\\])*))(?P=quote)|[()\[\]{}]"""
)
# Words that all begin with a capital letter are a name, unless one of them says that something is wrong.
_SENTENCE = re.compile(
    r" [a-z]{2}|\A(?:Not|No|Too|Bad|Invalid|Missing) | (?:Not|Denied|Failed|Exceeded|Expired)\b"
)
_STATUS_PHRASES = {phrase for _, phrase in PHRASES}  # The HTTP status already tells these errors apart.


def read_field(expression: str) -> str:
    """Return `code` or `message` if the expression reads that field from an answer, and otherwise an empty text."""
    expression = _AFTER_FIELD.sub("", expression)
    words = [word for word in map(str.lower, _WORD.findall(expression)) if word != "get"]
    if len(words) < 2 or words[-2] not in _ANSWERS or not _ACCESS.search(expression):
        return ""
    return _FIELDS.get(words[-1], "") if _REQUESTS.isdisjoint(words) else ""


def is_code(value: str) -> bool:
    return bool(_CODE.fullmatch(value)) and sum(map(str.isdigit, value)) <= _CODE_DIGITS


def lift_sentence(message: str) -> str:
    """`(103, 'The key is wrong', 'k7')` becomes `The key is wrong (103, 'k7')`. Any other message stays as it is."""
    for text in _list_texts(message):
        if _SENTENCE.search(text["text"]) and text["text"] not in _STATUS_PHRASES:
            after = message[text.end() :].removesuffix(")").removeprefix(", ")
            others = (message[1 : text.start()] + after).removesuffix(", ")
            # A single number is left out, as it is from MySQL's `(1054, 'Unknown column')`.
            return f"{text['text']} ({others})" if others.strip(",-0123456789") else text["text"]
    return message


def _list_texts(message: str) -> list[re.Match[str]]:
    """The items of a tuple that are texts. The list is empty if the message only begins with a bracket."""
    texts, depth = list[re.Match[str]](), 0
    for token in _TOKEN.finditer(message):
        if not token["quote"]:
            depth += 1 if token[0] in "([{" else -1
        elif depth == 1 and message.endswith(("(", ", "), 0, token.start()):
            texts.append(token)
        if depth == 0 and token.end() < len(message):
            return []
    return texts
