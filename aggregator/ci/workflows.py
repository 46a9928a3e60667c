"""The reader of workflow files. A large file takes seconds, so a node reads it in a thread."""

import re
from itertools import count
from typing import Any, cast

Keys = tuple[str | int, ...]  # the way from the top of the file to a value

FILE_CHARS = 256 * 1024
VALUES = 50_000  # aliases can multiply them
DEPTH = 32
TAGS = "tag:yaml.org,2002:"
_TYPED = {TAGS + name for name in ("bool", "int", "float", "null")}  # GitHub reads a date as text
_EXPRESSION = re.compile(r"\$\{\{.*?\}\}")


class Unsuitable(Exception):
    """The file cannot be read, lacks the job or step, or has a layout that we do not change."""


class EmptyWorkflow(Unsuitable):
    """The file has nothing but comments."""


def is_workflow(path: str) -> bool:
    return bool(re.fullmatch(r"\.github/workflows/[^/]+\.ya?ml", path))


def as_map(value: Any) -> dict[str, Any]:
    return cast("dict[str, Any]", value) if isinstance(value, dict) else {}


def as_list(value: Any) -> list[Any]:
    return cast("list[Any]", value) if isinstance(value, list) else []


def list_words(value: Any) -> list[str]:
    """Reads a key such as `needs`, which takes one text or a list of texts."""
    return [str(each) for each in as_list(value) or [value] if each]


class ParsedWorkflow:
    """The constructor and the methods raise `Unsuitable`.

    All scalars in `data` are texts, as `on` and `3.10` must be. `root` is the parser's node, with positions.
    """

    def __init__(self, text: str) -> None:
        self.text = text
        try:
            self.root = _compose(text)
        except Unsuitable:
            if "\t" not in text or len(text) > FILE_CHARS:
                raise
            self.root = _compose(_replace_tabs(text))
        if self.root is None or not self.root.value:
            raise EmptyWorkflow
        self.repeated = list[Keys]()  # keys that a map has twice; the last value counts
        self._values = count()
        self.data = as_map(self._convert(self.root, ()))
        self.jobs = {key: as_map(job) for key, job in as_map(self.data.get("jobs")).items()}

    @property
    def events(self) -> dict[str, Any]:
        """The filters of each event that starts the workflow."""
        return as_map(self.data.get("on")) or dict.fromkeys(list_words(self.data.get("on")))

    def find_job(self, shown: str) -> str:
        """The key of the only job that GitHub would show under this name."""
        names = {key: str(job.get("name", key)) for key, job in self.jobs.items()}
        found = [key for key, name in names.items() if name == shown]
        found = found or [key for key, name in names.items() if _fits(name, shown, r"(?: \(.*)?")]
        if len(found) != 1 or not isinstance(self.jobs[found[0]].get("steps"), list):
            raise Unsuitable
        return found[0]

    def list_steps(self, job: str) -> list[dict[str, Any]]:
        return [as_map(each) for each in as_list(self.jobs[job].get("steps"))]

    def find_step(self, job: str, shown: str, command: str) -> int:
        """The index of the only step with this name, or else with this command."""
        named, running = set[int](), set[int]()
        for index, step in enumerate(self.list_steps(job)):
            run = str(step.get("run") or step.get("uses")).strip()
            if _fits(str(step.get("name") or "Run " + run.partition("\n")[0]), shown):
                named.add(index)
            if _fits(run, command):
                running.add(index)
        found = named & running or named or running
        if len(found) != 1:
            raise Unsuitable
        return found.pop()

    def _convert(self, node: Any, place: Keys) -> Any:
        if next(self._values) > VALUES or len(place) > DEPTH:
            raise Unsuitable(f"it has more than {VALUES:,} values or {DEPTH} levels")
        if node.id == "scalar":
            return node.value
        if node.id == "sequence":
            return [self._convert(each, (*place, at)) for at, each in enumerate(node.value)]
        entries = dict[str, Any]()
        for key, value in node.value:
            name = str(key.value)
            if name in entries:
                self.repeated.append((*place, name))
            entries[name] = self._convert(value, (*place, name))
        return entries


def read_typed(scalar: Any) -> Any:
    """The value of a node below `root`, with the type that GitHub gives it. Raises `Unsuitable`."""
    try:
        return (
            _new_parser().constructor.construct_object(scalar) if scalar.tag in _TYPED else scalar.value
        )
    except ValueError, LookupError:
        raise Unsuitable from None


def _new_parser() -> Any:
    from ruamel.yaml import YAML

    return YAML(typ="safe", pure=True)


def _compose(text: str) -> Any:
    from ruamel.yaml import YAMLError

    if len(text) > FILE_CHARS:
        raise Unsuitable(f"it has more than {FILE_CHARS:,} characters")
    try:
        return _new_parser().compose(text)
    # The last two come from an unknown version of YAML, and from an escape that is no character.
    except (YAMLError, RecursionError, AssertionError, ValueError) as error:
        raise Unsuitable(_describe_fault(error, text)) from None


def _describe_fault(error: Exception, text: str) -> str:
    """The parser's own text speaks of tokens and streams. It often notices a fault some lines after its cause."""
    end: Any = getattr(error, "problem_mark", None)
    if end is None:
        return "it is not YAML text; look for control characters and wrong escapes"
    if text[end.index : end.index + 1] == "\t":
        return f"line {end.line + 1} is indented with a tab; use spaces"
    start: Any = getattr(error, "context_mark", None) or end
    last = min(end.line, text.rstrip().count("\n"))
    place = f"lines {start.line + 1} to {last + 1}" if start.line < last else f"line {last + 1}"
    return f"its YAML has a mistake in {place}; check indentation, quotes and brackets"


def _replace_tabs(text: str) -> str:
    """YAML forbids tabs only as indentation, but the parser also refuses them around values. Positions stay."""
    lines = list[str]()
    for line in text.split("\n"):
        content = line.lstrip()
        margin = 0 if content[:1] in ("", "#") else len(line) - len(content)
        lines.append(line[:margin] + line[margin:].replace("\t", " "))
    return "\n".join(lines)


def _fits(template: str, shown: str, ending: str = "") -> bool:
    *first, last = (re.escape(part) for part in _EXPRESSION.split(" ".join(template.split())))
    start = first[0] + "".join(f"(?>.*?{part})" for part in first[1:]) + ".*" if first else ""
    return bool(re.fullmatch(start + last + ending, " ".join(shown.split())))
