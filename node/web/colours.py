"""Colours a line of source. It returns pieces of text, so the template still escapes each one."""

from functools import lru_cache
from pathlib import PurePosixPath
from typing import Any, cast

import pygments.lexers
from pygments.token import Token
from pygments.util import ClassNotFound

LONGEST = 160  # characters; a longer line is generated or minified, and colours would multiply its size
# The class of page.css for each kind of token.
CLASSES = {
    Token.Keyword: "keyword",
    Token.Operator.Word: "keyword",
    Token.String: "string",
    Token.Number: "number",
    Token.Comment: "comment",
    Token.Name.Function: "name",
    Token.Name.Class: "name",
    Token.Name.Builtin: "name",
    Token.Name.Exception: "name",
}


def colour_line(line: str, file: str) -> list[tuple[str, str]]:
    """Class and text of each piece. Each line is read alone, because a snippet may begin within a string."""
    lexer = _find_lexer(PurePosixPath(file.partition("?")[0]).suffix[:10])
    if lexer is None or len(line) > LONGEST:
        return [("", line)]
    return [
        (next((name for kind, name in CLASSES.items() if token in kind), ""), text.replace("\n", ""))
        for token, text in lexer.get_tokens(line)
    ]


@lru_cache(maxsize=64)
def _find_lexer(suffix: str) -> Any:
    try:
        return cast("Any", pygments.lexers).get_lexer_for_filename(f"source{suffix}", startinline=True)
    except ClassNotFound:
        return None
