"""Prints `aggregator/publishing/technical.txt`: `python -m tools.word_lists.technical PATH...`.

A word is a technical term if the messages of several unrelated programs have it, or if `jargon.txt` lists it. So are
its ordinary inflections. Each PATH is a compiled program, or a directory such as `site-packages`, in which each package
is one program. CONTRIBUTING.md names the programs of today's list. The words of `private.txt` are left out, and so are
names, unless they are also common words.

The list capitalises a term that is also a name, such as `Mark`. A star marks jargon, which is neither a name nor an
ordinary word, such as `bf16*`.
"""

import ast
import errno
import http
import os
import re
import signal
import sys
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

from tools.word_lists import scowl

NOT_MESSAGES = {"test", "tests", "testing", "examples", "idlelib", "site-packages", "_vendor"}
NOT_MESSAGES |= {"migrations"}  # They only repeat the labels of models.
LOG_CALLS = {"debug", "info", "warn", "warning", "error", "exception", "critical"}
GETTEXT_CALLS = {"_", "gettext", "gettext_lazy", "ngettext"}
MESSAGE_NAMES = {"msg", "message", "errmsg", "error_msg", "err_msg"}
# The text of a compiled program also has symbols, licences and authors, so a message must look like a sentence.
PRINTABLE = re.compile(rb"(?<=\x00)[A-Za-z%][ -~]{15,200}\n?(?=\x00)")
SENTENCE = re.compile(r"[A-Za-z][a-z]+ [a-z]+ [a-z%]")
NO_MESSAGE = re.compile(r"(?i)copyright|written by|licen[cs]e|[@;{]")
# Parts of paths, identifiers and gaps are no words.
WORD = re.compile(r"(?<![\w%/.\\$@])[A-Za-z]{2,}(?:'t)?(?![\w/(@]|\.\w)")


def _list_strings(node: ast.AST) -> list[str]:
    constants = (each.value for each in ast.walk(node) if isinstance(each, ast.Constant))
    return [value for value in constants if isinstance(value, str)]


def read_python_messages(file: Path) -> Iterator[str]:
    try:
        tree = ast.parse(file.read_bytes())
    except SyntaxError, ValueError:
        return
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Attribute(attr=name)) if name in LOG_CALLS:
                pass
            case ast.Call(func=ast.Name(id=name)) if name in GETTEXT_CALLS:
                yield from _list_strings(node)  # Labels such as `Warehouse` name the program's objects.
                continue
            case ast.Assign(targets=[ast.Name(id=name)]) if name in MESSAGE_NAMES:
                pass
            case ast.Raise():
                pass
            case _:
                continue
        yield from (text for text in _list_strings(node) if " " in text)


def read_compiled_messages(file: Path) -> Iterator[str]:
    texts = map(bytes.decode, PRINTABLE.findall(file.read_bytes()))
    return (text for text in texts if SENTENCE.search(text) and not NO_MESSAGE.search(text))


def read_programs(path: Path) -> Iterator[tuple[str, Iterable[str]]]:
    """Yield the name of a program and some of its messages, once for each of its files."""
    if path.is_file():
        yield path.name, read_compiled_messages(path)
    for file in path.rglob("*"):
        parts = file.relative_to(path).parts
        if file.is_file() and NOT_MESSAGES.isdisjoint(parts):
            if file.suffix == ".py":
                yield parts[0], read_python_messages(file)
            elif ".so" in file.suffixes:
                yield parts[0].removesuffix(".libs"), read_compiled_messages(file)
            elif file.name == "message.xml":  # Tryton keeps its messages in these files.
                yield parts[0], re.findall(r'name="text">([^<]*)', file.read_text())


def list_standard_words() -> list[str]:
    """Return the words of the operating system's errors and signals, and of HTTP."""
    texts = [*errno.errorcode.values(), *map(os.strerror, errno.errorcode)]
    texts += [f"{each.name} {signal.strsignal(each)}" for each in signal.Signals]
    texts += [*(each.phrase for each in http.HTTPStatus), *http.HTTPMethod.__members__]
    return re.findall(r"[A-Za-z][A-Za-z\d]*", " ".join(texts))


def count_programs(paths: Iterable[Path]) -> Counter[str]:
    """Return for each word, in lower case, how many programs have it in their messages."""
    words_by_program = defaultdict[str, set[str]](set)
    for path in paths:
        for program, messages in read_programs(path):
            words_by_program[program].update(
                word.lower() for each in messages for word in WORD.findall(each)
            )
    return Counter(word for words in words_by_program.values() for word in words)


def count_required_programs(word: str, ordinary: set[str]) -> int:
    # Programs share many abbreviations of up to three letters by chance, and some of them are names.
    if len(word) <= 3:
        return 6
    return 2 if word in ordinary else 3


def read_list(name: str) -> set[str]:
    return set(re.sub(r"#.*", "", Path(__file__).with_name(name).read_text()).split())


def inflect(words: set[str]) -> set[str]:
    """Return the forms with -s, -ed and -ing that the words may have. Most of them are no real words."""
    forms = set[str]()
    for word in words:
        # A short word often yields unrelated words: `ear` is no reason to list `earring`.
        if len(word) <= 3:
            continue
        stems = (word.removesuffix("e"), word + word[-1], re.sub(r"y$", "i", word))
        forms.add(word + "s")
        forms.update(stem + ending for stem in stems for ending in ("es", "ed", "ing"))
    return forms


def main() -> None:
    warnings.simplefilter("ignore", SyntaxWarning)
    names, ordinary = scowl.read_names(), scowl.read_words(scowl.ORDINARY)
    common_names = names & scowl.read_words(scowl.COMMON)
    ordinary -= names
    jargon, private = read_list("jargon.txt"), read_list("private.txt")

    counts = count_programs(map(Path, sys.argv[1:]))
    words = {word for word, count in counts.items() if count >= count_required_programs(word, ordinary)}
    words -= (names - common_names) | private
    words |= {word.lower() for word in (*list_standard_words(), *jargon)}
    words |= (inflect(words) & ordinary) - private
    for word in sorted(words):
        if word in common_names or word.capitalize() in jargon:
            print(word.capitalize())
        else:
            print(word if word in ordinary else f"{word}*")


if __name__ == "__main__":
    main()
