"""An exception has the same signature, whether the library reports it or `aggregator exec` reads its traceback."""

import sys
import textwrap
from collections.abc import Generator
from pathlib import Path

import msgspec
import pytest

from aggregator.records.record import decode
from aggregator.signature import Signed, sign
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, run_command
from tests.integration.programs import PATIENT, ROOT, environment

INSTALL = """
import os
if os.environ.get("WITH_LIBRARY"):
    import aggregator
    aggregator.install()
"""
FILES = {
    "shop/__init__.py": "",
    "shop/errors.py": "class PaymentError(Exception):\n    class Late(Exception): ...\n",
    "shop/utils.py": """
        import json
        from shop.errors import PaymentError

        class Cart:
            text = '''
        SELECT 1
            '''

            def total(self, items):
                return sum(item["price"] for item in items)

            def load(self, text):
                def parse():
                    return json.loads(text)
                return parse()

            @property
            def owner(self):
                if True:
                    return self.nobody

        def pay(order):
            try:
                Cart().total([{}])
            except KeyError as error:
                raise PaymentError(f"order {order} was not paid") from error

        def late():
            raise PaymentError.Late("too\\n\\nlate\\n  by a day")
    """,
    "plain/store.py": "def read(path): return open(path).read()\n",
    "broken.py": "def f(:\n    pass\n",
}
# Each program ends with an exception.
PROGRAMS = {
    "in the program itself": "{}['key']",
    "in a function": "def main(): raise ValueError('order 17 is gone')\nmain()",
    "without a message": "assert False",
    "in a method of a package": "from shop.utils import Cart; Cart().total([{'price': 1}, {}])",
    "in a nested function, and in the standard library": "from shop.utils import Cart; Cart().load('{x')",
    "in a lambda": "def main():\n    return sorted([1], key=lambda number: number / 0)\nmain()",
    "in a property": "from shop.utils import Cart\nCart().owner",
    "in a comprehension": "def main(): return [int(text) for text in ['1', 'x']]\nmain()",
    "in a package without __init__.py": "from plain import store; store.read('/no/such/file')",
    "with a cause": "from shop.utils import pay; pay(17)",
    "with a context": "try: {}['a']\nexcept KeyError: int('b')",
    "without its context": "try: {}['a']\nexcept KeyError: raise ValueError('new') from None",
    "of a class in a class, with a message of several lines": "from shop.utils import late; late()",
    "of a class in the program": "class Mine(Exception): ...\nraise Mine('x')",
    "with a hint": "def main(): return lenn([])\nmain()",
    "with a hint about a module": "json.loads('')",
    "about a missing module": "import no_such_module",
    "about the syntax of a module": "import broken",
    "from a recursion": "def down(n): return down(n + 1)\ndown(0)",
    "from a recursion over two functions": """
        def odd(n): return even(n + 1)
        def even(n):
            return odd(n + 1)
        odd(0)
    """,
    "from a subprocess": "import subprocess; subprocess.run(['false'], check=True)",
    "from a program that is missing": "import subprocess; subprocess.run(['no-such-program'])",
    "from asyncio": """
        import asyncio
        async def work(): raise TimeoutError('slow')
        async def main(): await asyncio.gather(work(), work())
        asyncio.run(main())
    """,
    "from another process": """
        from multiprocessing import Pool
        from shop.utils import pay
        if __name__ == "__main__":
            with Pool(1) as pool: pool.map(pay, [3])
    """,
    "group": """
        from shop.utils import Cart, pay
        def main():
            errors = []
            for work in (lambda: pay(3), lambda: Cart().total([{}])):
                try: work()
                except Exception as error: errors.append(error)
            errors.append(ExceptionGroup('inner', [OSError(5, 'x'), ValueError('a\\nb')]))
            raise ExceptionGroup('three failed', errors)
        main()
    """,
    "after a group": """
        def main():
            try: raise ExceptionGroup('all', [ValueError('a'), TypeError('b')])
            except* ValueError as group: raise RuntimeError('again') from group
        main()
    """,
}
EXEC = "import sys; from aggregator.reporters.exec.command import run; sys.exit(run(sys.argv[1:] or {argv!r}))"


@pytest.fixture
def node(tmp_path: Path) -> Generator[FakeNode]:
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


def sign_twice(node: FakeNode, folder: Path, *options: str) -> tuple[Signed, Signed]:
    """The names of an exception that the program reports itself, and that `aggregator exec` reads from its output."""
    command = [sys.executable, *options]
    run_command(command, env=environment(folder, PYTHONPATH=f"{PATIENT}:{ROOT}", WITH_LIBRARY="1"))
    printed = run(folder, EXEC.format(argv=command)).stderr
    one, other = [decode(msgspec.msgpack.encode(record)) for record in node.wait_records(2)]
    assert "Traceback" in printed
    assert len(node.records) == 2
    return sign(one), sign(other)


def write_program(folder: Path, name: str, code: str) -> None:
    for path, text in {**FILES, name: INSTALL + textwrap.dedent(code)}.items():
        (folder / path).parent.mkdir(exist_ok=True)
        (folder / path).write_text(textwrap.dedent(text))


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.long
def test_exception_has_the_same_signature_without_the_library(
    tmp_path: Path, node: FakeNode, name: str
) -> None:
    """The cases need several seconds together, because `exec` starts a new interpreter for each program."""
    write_program(tmp_path, "job.py", PROGRAMS[name])
    own, read = sign_twice(node, tmp_path, str(tmp_path / "job.py"))
    assert own == read


@pytest.mark.long
def test_module_that_runs_as_a_program_has_the_same_signature_without_the_library(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_program(tmp_path, "shop/job.py", "from shop.utils import pay; pay(17)")
    own, read = sign_twice(node, tmp_path, "-m", "shop.job")
    assert own == read


def test_a_program_that_removes_its_own_folder_is_reported(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "gone"
    folder.mkdir()
    monkeypatch.chdir(folder)
    (folder / "job.py").write_text(
        f"import shutil\nshutil.rmtree({str(folder)!r})\nraise ValueError('x')"
    )
    run(tmp_path, EXEC.format(argv=[sys.executable, "-m", "job"]))
    record = decode(msgspec.msgpack.encode(node.wait_records(1)[0]))
    assert sign(record).title == "ValueError: x in job"


@pytest.mark.long
def test_a_note_is_read_as_a_part_of_the_message(tmp_path: Path, node: FakeNode) -> None:
    """Python prints both alike. So this exception has two signatures."""
    write_program(tmp_path, "job.py", "error = ValueError('x')\nerror.add_note('more')\nraise error")
    titles = {each.title for each in sign_twice(node, tmp_path, str(tmp_path / "job.py"))}
    assert titles == {"ValueError: x in job", "ValueError: x more in job"}
