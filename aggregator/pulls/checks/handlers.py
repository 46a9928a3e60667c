"""Find added handlers in Python and JavaScript that only pass, log or return a constant.

Only the handlers are parsed, because the rest of a file may be large, or use syntax that is newer than our Python.
"""

import ast
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from aggregator.pulls.checks.comparison import TEST_PATH
from aggregator.pulls.fix import Change

_HANDLER_CHARS = 2000  # a longer one does real work
_LOGS = re.compile(
    r"(?i)(?:^|[._])(?:(?:get)?log(?:ger|ging)?|console|warnings|traceback|std(?:err|out))\b"
    r"|^(?:p?print|warn|debug)$|(?:^|[._])(?:log|capture|report)_?(?:error|exception|warning)$"
)
_EXCEPT = re.compile(r"^([ \t]*+)except\b.*(?:\n(?:\1[ \t)].*|[ \t]*+(?:#.*)?$))*", re.MULTILINE)
_SUPPRESS = re.compile(r"^[ \t]*+with .{0,200}?\bsuppress\(([^)]{0,200})", re.MULTILINE)
_CONSTRUCTORS = {"list", "dict", "set", "frozenset", "tuple", "str", "bytes", "int", "float", "Decimal"}

_JAVASCRIPT = re.compile(r"\.(?:[cm]?[jt]sx?|vue|svelte)$")
_COMMENT_OR_TEXT = re.compile(
    r"""(//.*|/\*[\s\S]*?(?:\*/|\Z))|\\.|"(?>(?:[^"\\\n]|\\.)*)"|'(?>(?:[^'\\\n]|\\.)*)'|`(?>(?:[^`\\]|\\.)*)`"""
)
_CATCH = re.compile(r"\.catch\s*\(|\bcatch\s*+(?:\([^()]*\)\s*)?\{")
_PARAMETERS = re.compile(r"(?:async\s*)?(?:function[\w\s]*\([^()]*\)|(?:\([^()]*\)[\w :]*|\w+)\s*=>)\s*")
_ONE_TYPE = re.compile(r"\bif \((?:!\()?\w+ instanceof \w+\)+")
_CALL = re.compile(r"(?:await |void )?([\w$.?]++)\(")
_CONSTANT_WORD = re.compile(
    r"return|continue|break|null|undefined|void|true|false|NaN|Infinity|new|Map|Set|Promise\.resolve|[A-Z\d_.]+"
)


def find_silencing(changes: Sequence[Change], files: Mapping[str, str]) -> list[str]:
    """The paths that gain such a handler, or in which one catches more than before. Tests do not count."""
    return [
        each.path
        for each in changes
        if not TEST_PATH.search(each.path)
        and _count_silent(each.path, each.text) - _count_silent(each.path, files.get(each.path, ""))
    ]


def _count_silent(path: str, text: str) -> Counter[str]:
    """The handlers by the type that they catch."""
    text = text.replace("\r\n", "\n")
    if path.endswith(".py") or re.match(r"#!.*python", text):
        return Counter(_find_in_python(text))
    if _JAVASCRIPT.search(path) or re.match(r"#!.*node", text):
        return Counter(Error=sum(map(_is_silent_script, _list_catch_bodies(text))))
    return Counter()


def _find_in_python(text: str) -> Iterator[str]:
    for types in _SUPPRESS.findall(text):
        yield from re.findall(r"[\w.]+", types)
    for found in _EXCEPT.finditer(text):
        inner = found[0].partition("\n")[2][:_HANDLER_CHARS]  # it may contain further handlers
        yield from _list_silenced(found[0]) or _find_in_python(inner)


def _list_silenced(text: str) -> list[str]:
    """The types that one `except` block catches; none if it does real work."""
    try:
        tree = ast.parse(f"try: pass\n{text.lstrip()[:_HANDLER_CHARS]}")
        handler = next(each for each in ast.walk(tree) if isinstance(each, ast.ExceptHandler))
        types = ast.unparse(handler.type) if handler.type else "BaseException"
        return re.findall(r"[\w.]+", types) if all(map(_is_silent, handler.body)) else []
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return []


def _is_silent(statement: ast.stmt) -> bool:
    match statement:
        case ast.Pass() | ast.Continue() | ast.Break() | ast.Expr(ast.Constant()):
            return True
        case ast.Expr(ast.Call(function)):
            return bool(_LOGS.search(ast.unparse(function)))
        case ast.If(_, body, otherwise):
            return all(map(_is_silent, body + otherwise))
        case ast.Return():
            return not any(map(_is_computed, ast.walk(statement)))
        case ast.Assign([ast.Name()], value):  # to return it later
            return not any(map(_is_computed, ast.walk(value)))
        case _:
            return False


def _is_computed(part: ast.AST) -> bool:
    if isinstance(part, ast.Call):
        return ast.unparse(part.func) not in _CONSTRUCTORS
    return isinstance(part, ast.Name) and not part.id.isupper() and part.id not in _CONSTRUCTORS


def _list_catch_bodies(text: str) -> Iterator[str]:
    """The code inside each `catch` block and each callback of `.catch()`.

    Comments are removed, and constant strings become 0, so that their text is not taken for code.
    """
    code = _COMMENT_OR_TEXT.sub(
        lambda found: "" if found[1] else "text" if "${" in found[0] else "0", text
    )
    for found in _CATCH.finditer(code):
        body = code[found.end() : _find_closing(code, found.end())].strip()
        if not found[0].startswith("."):
            yield body
        elif parameters := _PARAMETERS.match(body):
            yield body[parameters.end() :]
        else:  # the name of a function
            yield "" if body.endswith("noop") else f"{body}()"


def _find_closing(code: str, start: int) -> int:
    """The position of the bracket that closes the one before `start`."""
    depth = 1
    for position, character in enumerate(code[start : start + _HANDLER_CHARS], start):
        depth += (character in "([{") - (character in ")]}")
        if not depth:
            return position
    return start + _HANDLER_CHARS


def _is_silent_script(body: str) -> bool:
    while call := next((each for each in _CALL.finditer(body) if _LOGS.search(each[1])), None):
        body = body[: call.start()] + body[_find_closing(body, call.end()) + 1 :]
    if _ONE_TYPE.search(body) and ("return" in body or "!" in body):  # it lets only other errors pass
        body = re.sub(
            r"\bthrow \w+(?![\w (])|\bthrow \w+ *(?=}|$)|\belse\b", "", _ONE_TYPE.sub("", body)
        )
    body = re.sub(r"(?<![\w$.])[\w$]+ = ", "", body)  # a constant that is returned later
    without_keys = re.sub(r"(?<=[{,])\s*\w+:", "", body)
    return all(map(_CONSTANT_WORD.fullmatch, re.findall(r"[\w$.]+", without_keys)))
