"""Finds the faults that a change adds to a workflow file. No code of the repository runs for that.

GitHub runs some files that the schema refuses, so old faults must not block a fix. But the validator's errors cannot
simply be compared: it gives one error for a whole job, and a new step shifts the paths of the later ones. So each error
is split into single faults, and each fault is traced to its place in the old file.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from importlib import resources
from itertools import groupby
from typing import Any, NamedTuple, cast

from aggregator.base.text import brief
from aggregator.ci.workflows import (
    TAGS,
    Keys,
    ParsedWorkflow,
    Unsuitable,
    as_map,
    is_workflow,
    read_typed,
)
from aggregator.pulls.fix import Change


class _Fault(NamedTuple):
    place: Keys
    rule: str
    detail: str = ""  # the refused value, or the missing key

    def describe(self) -> str:
        path = "".join(f"[{key}]" if isinstance(key, int) else f".{key}" for key in self.place)
        words = {"twice": "the YAML repeats", "tag": "the YAML has an unknown tag at"}
        return f"{words.get(self.rule, 'the schema refuses')} ${path}"


class _Examined:
    """A workflow with its faults. Raises `Unsuitable`."""

    def __init__(self, content: bytes) -> None:
        from jsonschema import Draft7Validator

        try:
            self._file = ParsedWorkflow(content.decode())
        except UnicodeDecodeError:
            raise Unsuitable from None
        self.faults = [_Fault(place, "twice") for place in self._file.repeated]
        self._spans = dict[Keys, slice]()
        self.data = self._convert(self._file.root, (), self._file.root.start_mark)
        schema = resources.files("check_jsonschema") / "builtin_schemas/vendor/github-workflows.json"
        validator: Any = Draft7Validator(json.loads(schema.read_bytes()))
        self.faults += dict.fromkeys(_split(validator.iter_errors(self.data)))

    def quote(self, place: Keys) -> str:
        """The text of an entry, from the start of its line."""
        return self._file.text[self._spans[place]].rstrip()

    def _convert(self, node: Any, place: Keys, start: Any) -> Any:
        end = max(node.end_mark.index, start.index + 1)  # an alias has the marks of its anchor
        self._spans[place] = slice(max(0, start.index - start.column - 1), end)
        if not node.tag.startswith(TAGS):
            self.faults.append(_Fault(place, "tag", node.tag))
        if node.id == "scalar":
            return read_typed(node)
        if node.id == "sequence":
            return [
                self._convert(each, (*place, at), each.start_mark) for at, each in enumerate(node.value)
            ]
        return {
            str(key.value): self._convert(value, (*place, str(key.value)), key.start_mark)
            for key, value in node.value
        }


def why_invalid(changes: Iterable[Change], originals: Mapping[str, bytes] | None = None) -> str:
    """Empty: `changes` add no fault to a workflow file. `originals`: the old contents. Call it in a thread."""
    for change in changes:
        before = (originals or {}).get(change.path, b"")
        if is_workflow(change.path) and (problem := _find_added(before, change.content)):
            return f"{change.path} is not a valid workflow: {brief(problem)}"
    return ""


def _find_added(before: bytes, after: bytes) -> str:
    try:
        new = _Examined(after)
    except Unsuitable:
        return "it cannot be read as YAML"
    if not new.faults:
        return ""
    try:
        old = _Examined(before)
    except Unsuitable:  # the change repairs the syntax, so only the text can be compared
        text = before.decode(errors="replace")
        added = (each for each in new.faults if not _contains(text, new.quote(each.place)))
        return next((each.describe() for each in added), "")
    for fault in new.faults:
        earlier = (fault._replace(place=place) for place in _trace(fault.place, new.data, old.data))
        same = next((each for each in earlier if each in old.faults), None)
        if same is None:
            return fault.describe()
        old.faults.remove(same)  # a copy of it is a new fault
    return ""


def _contains(text: str, part: str) -> bool:
    if "\n\t" in text:  # a tab has no certain width
        text, part = (" " + " ".join(each.split()) for each in (text, part))
    return bool(part.strip()) and part in text


def _split(errors: Iterable[Any]) -> Iterator[_Fault]:
    for error in errors:
        place, rule = tuple(error.absolute_path), str(error.validator)
        if error.context:
            yield from _choose_alternative(error)
        elif rule == "additionalProperties":
            known, patterns = (
                error.schema.get(each, ()) for each in ("properties", "patternProperties")
            )
            for key in error.instance:
                if key not in known and not any(re.search(str(each), str(key)) for each in patterns):
                    yield _Fault((*place, key), rule)
        elif rule in ("required", "dependencies"):
            yield _Fault(place, rule, error.message)
        else:
            yield _Fault(place, rule, "" if as_map(error.instance) else repr(error.instance))


def _choose_alternative(error: Any) -> list[_Fault]:
    """The faults under the alternative that the author meant, such as a job with steps."""
    place = tuple(error.absolute_path)

    def rank(faults: list[_Fault]) -> tuple[int, ...]:
        own = [each.rule for each in faults if each.place == place]
        unknown = sum(
            each.place[:-1] == place and each.rule == "additionalProperties" for each in faults
        )
        return "type" in own, len(own), unknown

    errors: list[Any] = error.context
    alternatives = groupby(errors, lambda each: each.relative_schema_path[0])
    return min((list(_split(each)) for _, each in alternatives), key=rank)


def _trace(place: Keys, new: Any, old: Any) -> Iterator[Keys]:
    """Where the value at `place` may have been. A step or a renamed job comes from the most similar old one."""
    if not place:
        yield ()
        return
    key, before, now = place[0], _list_entries(old), _list_entries(new)
    origins = [key]
    if isinstance(key, int) or key not in before:
        free = (each for each in before if isinstance(key, int) or (each not in now and place[1:]))
        distances = {each: _count_differences(before[each], now.get(key)) for each in free}
        least = min(distances.values(), default=0)
        origins = [each for each in distances if distances[each] == least]
    for origin in origins:
        yield from ((origin, *rest) for rest in _trace(place[1:], now.get(key), before[origin]))


def _list_entries(value: Any) -> dict[Any, Any]:
    return dict(enumerate(cast("list[Any]", value))) if isinstance(value, list) else as_map(value)


def _count_differences(old: Any, new: Any) -> int:
    one, other = as_map(old).items(), as_map(new).items()
    return sum(each not in other for each in one) + sum(each not in one for each in other)
