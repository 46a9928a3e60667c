"""Functions in a traceback get the names that Python itself gives them."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from types import CodeType

import pytest

from aggregator.reporters.python_names import Source, complete_names, name_module, qualify

ROOT = Path(__file__).parents[3]
HEADER = "Traceback (most recent call last):"


def functions_in(code: CodeType) -> Iterator[CodeType]:
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield inner
            yield from functions_in(inner)


@pytest.mark.long
def test_functions_have_their_qualified_names():
    count = 0
    for path in (ROOT / "aggregator").rglob("*.py"):
        text = path.read_text()
        source = Source(text)
        for function in functions_in(compile(text, path, "exec")):
            last = max(line for _, _, line in function.co_lines() if line)
            inline = re.findall(r"<(?!locals)\w+>", function.co_qualname)
            # A traceback does not name the inline function around another one. And without parsing, an inline function
            # in a long statement of a module seems to belong to the function before it.
            if len(inline) <= 1 and not function.co_qualname.startswith("<"):
                count += 1
                # Python 3.14 and 3.15 qualify the hidden function of annotations differently, and a traceback does
                # not name its version. So that function keeps its plain name, like the one of a type parameter's bound.
                is_hidden = function.co_name == "__annotate__" or function.co_varnames == (".format",)
                expected = function.co_name if is_hidden else function.co_qualname
                assert qualify(source, last, function.co_name) == expected, f"{path}:{last}"
    assert count > 500


def test_modules_have_the_names_under_which_they_are_imported(tmp_path: Path):
    (tmp_path / "lib" / "shop").mkdir(parents=True)
    (tmp_path / "lib" / "shop" / "__init__.py").touch()
    for file, root, name in (
        ("/srv/app/shop/cart.py", "/srv/app", "shop.cart"),
        ("/srv/app/shop/__init__.py", "/srv/app", "shop"),
        ("/v/lib/python3.12/site-packages/requests/api.py", "/srv/app", "requests.api"),
        ("/usr/lib/python3.11/json/decoder.py", "/srv/app", "json.decoder"),
        (f"{tmp_path}/lib/shop/cart.py", "/srv/app", "shop.cart"),
        ("/elsewhere/cart.py", "/srv/app", "cart"),
    ):
        assert name_module(file, root) == name


def test_only_frames_of_readable_files_change(tmp_path: Path):
    (tmp_path / "job.py").write_text("def main():\n    raise ValueError\nmain()\n")
    frames = [
        f'  File "{tmp_path}/job.py", line {line}, in {name}'
        for line, name in ((3, "<module>"), (2, "main"))
    ]
    others = [
        '  File "/dev/zero", line 1, in f',
        '  File "/no/such/file", line 1, in f',
        f'  File "{tmp_path}", line 1, in f',
    ]
    completed = complete_names(["before", HEADER, *frames, *others, "ValueError", frames[0]])
    assert completed == [
        *(
            "before",
            HEADER,
            frames[0].replace("<module>", "__main__:<module>"),
            frames[1].replace("main", "__main__:main"),
        ),
        *(*others, "ValueError", frames[0]),
    ]


def test_a_recursion_is_shortened():
    frames = ['  File "/x", line 1, in odd', "    even()", '  File "/x", line 2, in even', "    odd()"]
    completed = complete_names([HEADER, *frames * 500, "RecursionError: too deep"])
    assert completed == [HEADER, *frames * 3, "RecursionError: too deep"]


def test_files_in_a_container_give_the_names_of_modules():
    frames = [
        '  File "/app/run.py", line 3, in <module>',
        '  File "/app/shop/cart.py", line 7, in total',
    ]
    assert complete_names([HEADER, *frames])[1:] == [
        '  File "/app/run.py", line 3, in __main__:<module>',
        '  File "/app/shop/cart.py", line 7, in shop.cart:total',
    ]


def test_only_ordinary_files_are_opened(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """To open a device may have an effect, and the output of a program can name any."""
    opened: list[str] = []
    open_file = os.open

    def note_and_open(path: str, flags: int) -> int:
        opened.append(path)
        return open_file(path, flags)

    monkeypatch.setattr(os, "open", note_and_open)
    (tmp_path / "a.py").write_text("def run():\n    pass\n")
    files = ["/dev/null", str(tmp_path), str(tmp_path / "a.py")]
    complete_names([HEADER, *(f'  File "{file}", line 2, in run' for file in files), "ValueError"])
    assert opened == files[-1:]
