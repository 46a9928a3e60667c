"""A YAML file is indented with tabs, which YAML forbids: replace them with spaces."""

import re
from shlex import quote

from aggregator.pulls.fix import Checkout, Fix, find_file, script, use_environment
from aggregator.records.record import ErrorRecord

# The parsers of Python and Ruby, of Go, and of JavaScript.
_MESSAGE = re.compile(
    r"found character (?:'(?:\\t|\t)(?:\(TAB\))?' )?that cannot start any token"
    r"|tab characters must not be used in indentation"
)
_INDENT = re.compile(r"^[ \t]*\t[ \t]*", re.MULTILINE)
_EMPTY = re.compile(r"^[ \t]*\t[ \t]*(?=\r?$)", re.MULTILINE)
_SPACES = re.compile(r"^ +(?=\S)", re.MULTILINE)
# Lines of a text may begin with tabs that belong to it.
_TEXT = re.compile(r"[|>][+-]?\d?[ \t]*(?:#.*)?\r?$", re.MULTILINE)


def replace_yaml_tabs(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """Replace each tab with one level of spaces, if the project has only one such file."""
    if not _MESSAGE.search(record.message):
        return None
    files = checkout.files
    paths = [path for path in files if path.endswith((".yml", ".yaml")) and _INDENT.search(files[path])]
    if len(paths) != 1:
        return None
    path = paths[0]
    named = re.search(r'in "([^"]+\.ya?ml)"', record.message)
    if named and find_file(named[1], files) != path:
        return None
    text = _EMPTY.sub("", files[path])
    is_mixed = any(indent.strip("\t") for indent in _INDENT.findall(text))
    if _TEXT.search(text) or is_mixed:  # it can mean several things
        return None
    width = min((len(spaces) for spaces in _SPACES.findall(text)), default=2)
    content = _INDENT.sub(lambda tabs: " " * width * len(tabs[0]), text)
    parse = "'import sys, yaml; sys.tracebacklimit = 0; list(yaml.parse(open(sys.argv[1])))'"
    return Fix(
        fixer="yaml-tabs",
        title=f"Indent {path} with spaces",
        reason=f"`{path}` cannot be read, because lines begin with tabs. YAML allows only spaces there.",
        changes=(checkout.change(path, content),),
        check=(script("", *use_environment("venv", "PyYAML"), f"python -c {parse} {quote(path)}"),),
        network=True,
    )
