"""JSON as people and their libraries write it: with a byte order mark, `null` for nothing, `High`, and `3.0` for 3."""

from typing import Annotated

import msgspec

from aggregator.base import limits

Fields = Annotated[dict[str, msgspec.Raw], msgspec.Meta(max_length=64)]

_read_fields = msgspec.json.Decoder(Fields).decode
_read_list = {
    "exceptions": msgspec.json.Decoder(
        Annotated[list[Fields], msgspec.Meta(max_length=limits.EXCEPTIONS)]
    ).decode,
    "frames": msgspec.json.Decoder(
        Annotated[list[Fields], msgspec.Meta(max_length=limits.FRAMES)]
    ).decode,
}
_INTEGERS = ("count", "seq", "dropped", "line", "column", "parent")
_CHOICES = ("severity", "link")
BOM = "\ufeff".encode()
MAPS = 2 * limits.ALL_FRAMES  # of a record; more would take too long


def tidy(data: bytes | memoryview) -> bytes:
    """The same record as strict JSON. The decoder names each fault that is left."""
    text = bytes(data).lstrip().removeprefix(BOM)
    lists = ("exceptions", "frames") if text.count(b"{") <= MAPS else ()
    try:
        return msgspec.json.encode(_tidy_fields(_read_fields(text), lists))
    except msgspec.DecodeError:
        return text


def _tidy_fields(fields: Fields, lists: tuple[str, ...]) -> dict[str, object]:
    """`lists`: the field with further maps, at this level and at each one below."""
    tidied: dict[str, object] = {}
    for name, raw in fields.items():
        value = bytes(raw)
        if value == b"null":
            continue
        if name in lists[:1]:
            tidied[name] = [_tidy_fields(each, lists[1:]) for each in _read_list[name](value)]
        elif name in _INTEGERS:
            whole, _, decimals = value.partition(b".")
            tidied[name] = raw if decimals.strip(b"0") else msgspec.Raw(whole)
        elif name in _CHOICES and (word := value.strip(b'" ')).isalpha() and value.startswith(b'"'):
            tidied[name] = word.decode().lower()
        else:
            tidied[name] = raw
    return tidied
