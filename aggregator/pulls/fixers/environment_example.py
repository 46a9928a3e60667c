"""A program needs an environment variable that the example file of its project does not name: add it there."""

import re
from collections.abc import Mapping

from aggregator.base.text import join_with_and
from aggregator.output.categories import is_plain_key_error, is_request_key_error
from aggregator.pulls.causes.classify import text_of
from aggregator.pulls.files.sources import is_run
from aggregator.pulls.fix import Checkout, Fix, NoFix, find_files, find_raising_file, folders_above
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
# django-environ, python-decouple, environs, Starlette and env-var.
_FROM_LIBRARY = re.compile(
    r"^(?:Set the (\w+) environment variable|(\w+) not found\. Declare it as envvar"
    r"|Environment variable ['\"](\w+)['\"] not set|\"?Config '(\w+)' is missing|env-var: \"(\w+)\" is a required)"
)
_PYDANTIC = re.compile(r"^\d+ validation errors? for (\w+)")
_REQUIRED_FIELD = re.compile(r"^(\w+)\r?\n +[Ff]ield required", re.MULTILINE)
# A platform, a shell or a launcher sets these, not a person.
_FROM_PLATFORM = re.compile(
    r"(?:CI|GITHUB|GITLAB|KUBERNETES|AWS_LAMBDA|SLURM|OMPI|PMI|NCCL|CUDA|MASTER|XDG|SSH)_|(?:LOCAL_|NODE_)?RANK$|WORLD_SIZE$"
    r"|(?:HOME|USER|PATH|HOSTNAME|PWD|SHELL|DISPLAY|TMPDIR|OLDPWD|SHLVL|LOGNAME|LANG|LANGUAGE|TERM|COLORTERM)$"
    r"|(?:COLUMNS|LINES|E?UID|PPID|IFS|PS[1-4]|RANDOM|SECONDS|OSTYPE|HOSTTYPE|HISTFILE|EDITOR|VISUAL|PAGER|MAIL)$"
    r"|(?:BASH|ZSH|LC|LD|SUDO|CONDA|TERM|DBUS)_|(?:VIRTUAL_ENV|PYTHONPATH|USERPROFILE|APPDATA|TEMP|TMP|TMUX|BASH)$"
    # A web server passes a request to a CGI script in these variables.
    r"|(?:REQUEST_METHOD|REQUEST_URI|PATH_INFO|QUERY_STRING|CONTENT_TYPE|CONTENT_LENGTH|REMOTE_ADDR)$"
    r"|HTTP_(?:X_|(?:AUTHORIZATION|COOKIE|REFERER)$)"
)
_EXAMPLES = (
    *(".env.example", ".env.sample", ".env.template", ".env.dist", ".env-example", ".env.local.example"),
    *("env.example", "example.env", "sample.env"),
)
_ENTRY = re.compile(r"^(?P<start>(?:export )?)(?P<name>[A-Za-z_]\w*)=(?P<value>.*)$", re.MULTILINE)


def add_to_environment_example(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """Add the name with an empty value, if own code requires the variable."""
    files = checkout.files
    reading, names = _find_variables(record, files)
    if not reading or not names or record.handled or not is_run(reading, record, files):
        return None
    wanted = [
        name
        for name in names
        if not _FROM_PLATFORM.match(name) and not _is_exported(name, reading, files)
    ]
    if not wanted:
        raise NoFix(
            f"a shell, a script or the platform sets `{names[0]}`, so it belongs in no example file"
        )
    example = _find_example(reading, files)
    if example is None:
        raise NoFix(
            f"the project has no single example file, such as .env.example, that could list `{wanted[0]}`"
        )
    names = [
        name for name in wanted if not re.search(rf"\b(?:{name}\b|{name.lower()}=)", files[example])
    ]
    if not names:
        raise NoFix(f"`{example}` already lists `{wanted[0]}`: set it on the machine")
    content = files[example]
    for name in names:
        if (content := _add_entry(content, name)) is None:
            raise NoFix(f"unsupported layout: `{example}` has no line of the form NAME=value")
    noun, them = ("variable", "it") if len(names) == 1 else ("variables", "them")
    return Fix(
        fixer="environment-example",
        title=f"Add {join_with_and(names)} to {example}",
        reason=f"`{reading}` needs the environment {noun} {join_with_and([f'`{name}`' for name in names])}, but "
        f"`{example}` does not list {them}. You still have to set the {noun} where the program runs.",
        changes=(checkout.change(example, content),),
        # Redaction would take what follows `API_KEY=` for a secret, so the name stands in parentheses.
        check=tuple(("grep", "-Eq", f"^(export )?({name})=", example) for name in names),
        closes=False,
    )


def _find_variables(record: ErrorRecord, files: Mapping[str, str]) -> tuple[str | None, list[str]]:
    """The own file that needs variables, and their names."""
    library, model = _FROM_LIBRARY.match(record.message), _PYDANTIC.match(record.message)
    if library or model:
        frames = [frame.file for each in record.exceptions[:1] for frame in reversed(each.frames)]
        reading = next(filter(None, find_files(frames, files)), None)
        if reading and model:
            return reading, _name_fields(
                model[1], _REQUIRED_FIELD.findall(record.message), reading, files
            )
        name = "".join(library.groups("")) if library else ""
        return reading, [name] if reading and name in files[reading] else []
    name = _find_name(record)
    reading = find_raising_file(record, files) if name else None
    if name and reading and re.search(rf"(?:environ|env)\b[^\n]{{0,20}}\b{name}\b", files[reading]):
        return reading, [name]
    return None, []


def _name_fields(model: str, fields: list[str], reading: str, files: Mapping[str, str]) -> list[str]:
    """The variables behind the fields of a class of pydantic-settings. Other models read no variables."""
    body = ""  # of the class and its bases, which may set the prefix
    for _ in range(5):
        definition = re.compile(
            rf"^class {model}\((?:\w+\.)*(\w+).*\n(?:[ \t#\r].*\n?|\n)*", re.MULTILINE
        )
        texts = (
            [files[reading]]
            if definition.search(files[reading])
            else [files[path] for path in files if path.endswith(".py")]
        )
        found = [*filter(None, map(definition.search, texts))]
        if len(found) != 1:
            return []
        model, body = found[0][1], body + found[0][0]
        if model == "BaseSettings":
            return [_name_field(field, body) for field in fields if field in body]
    return []


def _name_field(field: str, body: str) -> str:
    prefix = re.search(r"env_prefix['\"]? ?[=:] ?['\"](\w*)", body)
    renamed = re.search(rf"\b{field}:.*\benv ?= ?['\"](\w+)", body)
    is_alias = re.search(rf"alias ?= ?(?:AliasChoices\(\s*)?['\"]{field}['\"]", body)
    name = renamed[1] if renamed else prefix[1] + field if prefix and not is_alias else field
    return name if re.search(r"case_sensitive['\"]? ?[=:] ?True", body) else name.upper()


def _is_exported(name: str, reading: str, files: Mapping[str, str]) -> bool:
    """Whether a script that starts the program gives the variable its value."""
    sets = re.compile(rf"^[ \t]*(?:export )?{name}=(?!\"?\$\{{?{name}\b)", re.MULTILINE)
    starts = re.compile(r"(?:entrypoint|start|run|launch)[^/]*$")
    return any(
        sets.search(text) and (starts.search(path) or reading.rpartition("/")[2] in text)
        for path, text in files.items()
        if path.endswith(".sh") and "test" not in path
    )


def _find_name(record: ErrorRecord) -> str | None:
    """The variable that was not set. None: the error has another cause, or names several."""
    if record.type_name == "KeyError":
        has_source = any(frame.source for each in record.exceptions[:1] for frame in each.frames[-1:])
        text = text_of(record)
        if is_request_key_error(text) or (has_source and is_plain_key_error(text)):
            return None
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
