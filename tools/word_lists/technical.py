"""Prints `aggregator/publishing/technical.txt`: `python -m tools.word_lists.technical PATH...`.

A word is a technical term if the messages of three unrelated programs have it, or if `jargon.txt` lists it. Each PATH
is a compiled program, or a directory such as `site-packages`, in which each package is one program. CONTRIBUTING.md
names the programs of today's list. Names are left out, unless they are also common words.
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
from collections.abc import Iterator
from pathlib import Path

from tools.word_lists.english import read_common_words, read_names

PROGRAMS = 3
PROGRAMS_IF_SHORT = (
    6  # Programs share many abbreviations of up to three letters by chance, and some of them are names.
)
NOT_MESSAGES = {"test", "tests", "testing", "examples", "idlelib", "site-packages", "_vendor"}
LOG_CALLS = {"debug", "info", "warn", "warning", "error", "exception", "critical"}
MESSAGE_NAMES = {"msg", "message", "errmsg", "error_msg", "err_msg"}
# The text of a compiled program also has symbols, licences and authors, so a message must look like a sentence.
PRINTABLE = re.compile(rb"(?<=\x00)[A-Za-z%][ -~]{15,200}\n?(?=\x00)")
SENTENCE = re.compile(r"[A-Za-z][a-z]+ [a-z]+ [a-z%]")
NO_MESSAGE = re.compile(r"(?i)copyright|written by|licen[cs]e|[@;{]")
# Parts of paths, identifiers and gaps are no words.
WORD = re.compile(r"(?<![\w%/.\\$@])[A-Za-z]{2,}(?:'t)?(?![\w/(@]|\.\w)")


def read_python_messages(file: Path) -> Iterator[str]:
    try:
        tree = ast.parse(file.read_bytes())
    except SyntaxError, ValueError:
        return
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Attribute(attr=name)) if name in LOG_CALLS:
                pass
            case ast.Assign(targets=[ast.Name(id=name)]) if name in MESSAGE_NAMES:
                pass
            case ast.Raise():
                pass
            case _:
                continue
        for each in ast.walk(node):
            if isinstance(each, ast.Constant) and isinstance(each.value, str) and " " in each.value:
                yield each.value


def read_compiled_messages(file: Path) -> Iterator[str]:
    texts = map(bytes.decode, PRINTABLE.findall(file.read_bytes()))
    return (text for text in texts if SENTENCE.search(text) and not NO_MESSAGE.search(text))


def read_programs(path: Path) -> Iterator[tuple[str, Iterator[str]]]:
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


def list_standard_words() -> list[str]:
    """Return the words of the operating system's errors and signals, and of HTTP."""
    texts = [*errno.errorcode.values(), *map(os.strerror, errno.errorcode)]
    texts += [f"{each.name} {signal.strsignal(each)}" for each in signal.Signals]
    texts += [*(each.phrase for each in http.HTTPStatus), *http.HTTPMethod.__members__]
    return re.findall(r"[A-Za-z][A-Za-z\d]+", " ".join(texts))


def main() -> None:
    warnings.simplefilter("ignore", SyntaxWarning)
    words_by_program = defaultdict[str, set[str]](set)
    for path in sys.argv[1:]:
        for program, messages in read_programs(Path(path)):
            words_by_program[program].update(
                word.lower() for each in messages for word in WORD.findall(each)
            )
    counts = Counter(word for words in words_by_program.values() for word in words)
    words = {
        word
        for word, count in counts.items()
        if count >= (PROGRAMS if len(word) > 3 else PROGRAMS_IF_SHORT)
    }
    words |= {word.lower() for word in list_standard_words()}
    words -= read_names() - read_common_words()
    jargon = re.sub(r"#.*", "", Path(__file__).with_name("jargon.txt").read_text()).split()
    words = (words - {word.lower() for word in jargon}) | set(jargon)
    print("\n".join(sorted(words, key=str.lower)))


if __name__ == "__main__":
    main()
