"""Finds the words for a title in a message that is a printed list or map."""

import re

# The keys that may have the text, best first.
_KEYS = (
    *(
        "message",
        "msg",
        "errormessage",
        "error_message",
        "error_description",
        "detail",
        "details",
        "description",
    ),
    *("reason", "error", "errors", "title"),
)
_START = re.compile(
    r"\[\s{0,40}+(?=\{|ErrorDetail)|\{(?=\s{0,40}+\\?[\"':]?[\w$.\-]{1,64}+\\?[\"']? ?[:=])|\A\[\s{0,40}+(?=[\"'])"
)
_STRING = r"(?P<quote>[\"'])(?P<text>(?>(?:\\.|(?!(?P=quote))[^\\]){1,400}))"
_ENTRY = re.compile(
    rf"\b(?P<key>\w{{1,64}}+)[\"']? ?(?::|=>?)\s{{0,40}}+(?P<list>\[\s{{0,40}}+)?(?:ErrorDetail\(string=)?{_STRING}"
)
_ITEM = re.compile(rf"\A\[\s{{0,40}}+(?:ErrorDetail\(string=)?{_STRING}")
_FIELD = re.compile(
    r"\b(?:path|loc|field|property|param|instancePath)[\"']?: ?(?:[\[(]([^\])]{0,200}+)|[\"']([\w./]{1,64}+)[\"'])"
)
_LIST_FIELD = re.compile(r"[\"'](\w{1,64}+)[\"']: \[?\{\Z")
_UNKNOWN = "Unknown field."
_NAME = re.compile(r"[A-Za-z_]\w{0,63}+")
_SENTENCE = re.compile(r"\A\S{1,40}+ (?:\S{1,40}+ )?[a-z]|\A(?i:required|invalid|missing)\b")
_COMPLAINT = re.compile(
    r"(?i)\b(?:not|no|must|should|can't|cannot|required|invalid|missing|failed|too|already)\b"
)


def find_words(message: str) -> str:
    """`amount: expected a number` for a structure that says so. An empty text if the first lines begin none."""
    start = _START.search(message) if "{" in message or "[" in message else None
    before = message[: start.start()] if start else ""
    if not start or "\n" in before.strip() or "[type=" in before:
        return ""
    structure = message[start.start() :]
    if structure.startswith('{\\"'):
        structure = structure.replace('\\"', '"')
    words = _choose_text(structure).replace('\\"', '"').replace("\\n", " ")
    before = before.removesuffix("b'").rstrip("'\"").strip()
    return words and f"{before}{':' * before[-1:].isalpha()} {words}".lstrip()


def _choose_text(structure: str) -> str:
    entries = list(_ENTRY.finditer(structure))
    if said := [entry for entry in entries if _has_text(entry, entries[0])]:
        best = min(said, key=lambda entry: _KEYS.index(entry["key"].lower()))
        around = structure[: best.start()].rpartition("{")[2] + structure[best.end() :].partition("{")[0]
        text, found = best["text"], _FIELD.search(around)
        is_address = found and found[0].startswith("path") and "/" in found[0]
        names = _NAME.findall(found[1] or found[2] or "") if found and not is_address else []
        return f"{names[-1]}: {text}" if names and names[-1] not in text else text
    if (item := _ITEM.match(structure)) and _SENTENCE.match(item["text"]):
        return item["text"]
    for entry in entries:  # the errors of a form, by field
        if _SENTENCE.match(entry["text"]) and (entry["list"] or _COMPLAINT.search(entry["text"])):
            # marshmallow lists unknown fields in an order that differs in each process.
            if entry["text"] == _UNKNOWN:
                return f"{min(each['key'] for each in entries if each['text'] == _UNKNOWN)}: {_UNKNOWN}"
            return f"{_name_field(structure, entry)}: {entry['text']}"
    return ""


def _has_text(entry: re.Match[str], first: re.Match[str]) -> bool:
    """The keys of `{'title': ['Required.']}` and `{'age': ['Required.'], 'message': ['Required.']}` are fields."""
    key, is_form = entry["key"].lower(), first["list"] and first["key"].lower() not in _KEYS
    return key in _KEYS and not (entry["list"] and (is_form or key in ("title", "description")))


def _name_field(structure: str, entry: re.Match[str]) -> str:
    """The field of a list stands before the index of its item: `{'tags': {2: ['Not a valid string.']}}`."""
    field = _LIST_FIELD.search(structure, 0, entry.start()) if entry["key"].isdigit() else None
    return field[1] if field else entry["key"]
