"""Reasons that look like values: the code or the sentence with which a server has refused a request.

A client raises all refusals in one line, so only the reason tells them apart. If the reason were masked like a value,
muting `wrong_credentials` would also hide `too_many_attempts`. A reason is recognised in two ways:

- The source line reads a `code` or a `message` from an answer, as in `body["code"]` or `reply.message`.
- The exception has several arguments, and one of them is a sentence, as in `(103, 'The credentials are wrong')`.

A user's input must not pass for a reason, because each input would be its own error, with the input in its title.
"""

import re

from aggregator.output.http_status import PHRASES

_ANSWERS = frozenset(
    "answer reply response resp res e ex exc exception err error errors".split()  # noqa: SIM905
)
# A variable with such a name may hold an answer or a user's input, so the wording of the message decides.
_CONTAINERS = frozenset(("body", "json", "data", "payload", "content", "result", "ret", "r"))
_INPUTS = frozenset(
    "request req form params query input validated cleaned row user".split()  # noqa: SIM905
)
_FIELDS = {
    "code": "code",
    "errcode": "code",
    "message": "message",
    "msg": "message",
    "errmsg": "message",
}
# A conversion, a format or a default value follows the field, as in `body.get('code', 0)!r`.
_AFTER_FIELD = re.compile(r"(?:[!,]|\?\?|\|\|| or ).*|:[^\]'\"]*\Z")
_LABEL = r"(?:(?:error |status )?(?:code|message|reason)\W{0,3})?\Z"
# These words announce a reason, as in `request failed with code`.
_AFTER_REFUSAL = re.compile(
    r"(?i)(?:fail|error|refus|reject|deni|declin|answer|repl|respon|return|receiv|\bgot|\bsa[iy])[a-z]{0,4}+"
    rf"(?: with)?\W{{0,3}}{_LABEL}"
)
# A reason is also appended to a statement, as in `cannot charge the card:`, unless that statement rejects an input.
_AFTER_STATEMENT = re.compile(rf"(?i)(?:\A(?!\Z)|[:,;(\[\-]| with)\W{{0,3}}{_LABEL}")
_BAD_INPUT = re.compile(
    r"(?i)\Ano |no such|not found|unknown|invalid|wrong|duplicate|expired|unsupported"
)
_WORD = re.compile(r"[A-Z]?[a-z]++|[A-Z]{1,40}(?![a-z])")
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
_CALL = re.compile(r"\A(?:raise (?P<type>[\w.]++)\(|assert )(?P<arguments>[^,]*+,.*)")
_SERVERS = frozenset(("api", "http", "rpc", "server", "remote", "gateway"))  # As in `ApiError`.
_REASON_ARGUMENTS = _ANSWERS | frozenset(
    "code errcode errno status message msg errmsg reason why detail description args".split()  # noqa: SIM905
)


def read_field(expression: str, before: str) -> str:
    """Return `code` or `message` if the expression reads that field from an answer, and otherwise an empty text.

    `before` is the text of the format that precedes the expression.
    """
    expression = _AFTER_FIELD.sub("", expression)
    words = [word for word in _list_words(expression) if word != "get"]
    if len(words) < 2 or words[-1] not in _FIELDS or not _ACCESS.search(expression):
        return ""
    is_answer = not _ANSWERS.isdisjoint(words[:-1]) or _announces_reason(before)
    is_owner = words[-2] in _ANSWERS or words[-2] in _CONTAINERS
    return _FIELDS[words[-1]] if is_owner and is_answer and _INPUTS.isdisjoint(words) else ""


def _list_words(source: str) -> list[str]:
    return [word.lower() for word in _WORD.findall(source)]


def _announces_reason(text: str) -> bool:
    """`request failed:` announces a reason, but `unknown voucher:` and `cannot deliver` announce an input."""
    return bool(
        _AFTER_REFUSAL.search(text) or (_AFTER_STATEMENT.search(text) and not _BAD_INPUT.search(text))
    )


def is_code(value: str) -> bool:
    return bool(_CODE.fullmatch(value)) and sum(map(str.isdigit, value)) <= _CODE_DIGITS


def lift_sentence(message: str, source: str = "") -> str:
    """`(103, 'The key is wrong', 'k7')` becomes `The key is wrong (103, 'k7')`. Any other message stays as it is.

    `source` is the program's own line that has raised the exception.
    """
    for text in _list_texts(message):
        is_sentence = _SENTENCE.search(text["text"]) and text["text"] not in _STATUS_PHRASES
        if is_sentence and _may_be_reason(text["text"], source):
            after = message[text.end() :].removesuffix(")").removeprefix(", ")
            others = (message[1 : text.start()] + after).removesuffix(", ")
            # A single number is left out, as it is from MySQL's `(1054, 'Unknown column')`.
            return f"{text['text']} ({others})" if others.strip(",-0123456789") else text["text"]
    return message


def _may_be_reason(sentence: str, source: str) -> bool:
    """Return False if the line shows the sentence to be a value, as `raise NoResults(query, page)` does."""
    call = _CALL.match(source)
    if not call or not _SERVERS.isdisjoint(_list_words(call["type"] or "")):
        return True
    if not _REASON_ARGUMENTS.isdisjoint(_list_words(call["arguments"])):
        return True
    first_word = sentence.partition(" ")[0]
    return any(f"{quote}{first_word} " in source for quote in "'\"")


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
