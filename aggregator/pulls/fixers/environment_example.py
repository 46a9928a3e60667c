"""A program needs an environment variable that the example file of its project does not name: add it there."""

import re
from collections.abc import Mapping

from aggregator.pulls.fix import Checkout, Fix, find_raising_file, folders_above, is_for_development
from aggregator.pulls.fixers.insert import insert_line
from aggregator.records.record import ErrorRecord

_NAME = r"[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+"
# `os.environ["REDIS_URL"]` says only the name. Most projects write a message of their own.
_MESSAGE = re.compile(
    rf"(?:environment variable|env var)s?\b[^\n]{{0,200}}\b(?:not set|missing|required|not defined|undefined)\b"
    rf"|\b(?:missing|required|undefined|unset)\b[^\n]{{0,200}}\b(?:environment variable|env var)"
    rf"|\A{_NAME} (?:is )?(?:not set|missing|required|not defined|undefined|must be set)\b",
    re.IGNORECASE,
)
# A platform or a launcher sets these, not a person.
_FROM_PLATFORM = re.compile(
    r"(?:CI|GITHUB|GITLAB|KUBERNETES|AWS_LAMBDA|SLURM|OMPI|PMI|NCCL|CUDA|MASTER|XDG|SSH)_|(?:LOCAL_|NODE_)?RANK$|WORLD_SIZE$"
    r"|(?:HOME|USER|PATH|HOSTNAME|PWD|SHELL|DISPLAY|TMPDIR)$"
)
_EXAMPLES = (
    *(".env.example", ".env.sample", ".env.template", ".env.dist", ".env-example", ".env.local.example"),
    *("env.example", "example.env", "sample.env"),
)
_ENTRY = re.compile(r"^(?P<start>(?:export )?)(?P<name>[A-Za-z_]\w*)=(?P<value>.*)$", re.MULTILINE)


def add_to_environment_example(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """Add the name with an empty value, if own code requires the variable."""
    files = checkout.files
    name = _find_name(record)
    reading = find_raising_file(record, files)
    if name is None or _FROM_PLATFORM.match(name) or record.handled:
        return None
    if reading is None or is_for_development(reading):
        return None
    if not re.search(rf"(?:environ|env)\b[^\n]{{0,20}}\b{name}\b", files[reading]):
        return None
    example = _find_example(reading, files)
    if example is None or re.search(rf"\b{name}\b", files[example]):
        return None
    content = _add_entry(files[example], name)
    if content is None:
        return None
    return Fix(
        fixer="environment-example",
        title=f"Add {name} to {example}",
        reason=f"`{reading}` needs the environment variable `{name}`, but `{example}` does not list it. "
        "You still have to set the variable where the program runs.",
        changes=(checkout.change(example, content),),
        check=(("grep", "-Eq", f"^(export )?{name}=", example),),
        closes=False,
    )


def _find_name(record: ErrorRecord) -> str | None:
    """The variable that was not set. None: the error has another cause, or names several."""
    if record.type_name == "KeyError":
        match = re.fullmatch(r"'?([A-Z][A-Z0-9_]+)'?", record.message)
        return match and match[1]
    names = set(re.findall(rf"\b{_NAME}\b", record.message))
    return names.pop() if len(names) == 1 and _MESSAGE.search(record.message) else None


def _find_example(reading: str, files: Mapping[str, str]) -> str | None:
    """The only example in the nearest folder that has one."""
    for folder in folders_above(reading):
        found = [folder + name for name in _EXAMPLES if folder + name in files]
        if found:
            return found[0] if len(found) == 1 else None
    return None


def _add_entry(text: str, name: str) -> str | None:
    """The new entry follows the last one that begins with the same word, else the last one."""
    entries = list(_ENTRY.finditer(text))
    if not entries:
        return None
    word = name.partition("_")[0]
    related = [entry for entry in entries if entry["name"].startswith(f"{word}_")]
    neighbour = (related or entries)[-1]
    quotes = '""' if neighbour["value"].startswith('"') else ""
    line = f"{neighbour['start']}{name}={quotes}"
    return next(insert_line(text, neighbour[0].rstrip(), line, before=False), None)
