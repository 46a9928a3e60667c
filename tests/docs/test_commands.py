"""Runs the commands of the README, and of the reference. test_guide.py runs the guide."""

import re
import shlex
import tempfile
import tomllib
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest

from node.cli.app import make_parser
from node.config import load
from tests.docs.commands import ELSEWHERE, GUIDE, PAGES, ROOT, Command, blocks, commands, elsewhere
from tests.docs.world import World
from tests.fleet.shop import eventually

README = ROOT / "README.md"
FAILS = "\n\ndef gather():\n    raise OSError('the feed is gone')\n\n\ngather()\n"
# expected exit status, if it is not 0
ENDS = {
    "aggregator exec -- ./backup.sh": 3,
    "aggregator exec --every 1d -- ./backup.sh": 3,
    "aggregator exec --schedule '0 3 * * *' -- ./backup.sh": 3,
    "aggregator doctor": None,
}


def runnable(page: Path) -> list[Command]:
    return [each for each in commands(page) if not elsewhere(each.line)]


def fails(world: World, program: str) -> str:
    """Run a program that ends with an exception, and return its output."""
    (world.path / "crawler.py").write_text(program + FAILS)
    return world.run("python3 crawler.py", status=1)


@pytest.fixture
def worlds() -> Generator[tuple[World, World]]:
    """Two homes with short paths, because the path of a socket has a maximum length."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as reserved:
        yield tuple(World(Path(directory) / name, reserved, forking=False) for name in "ab")


@pytest.mark.long
def test_quick_start_of_the_readme_works(worlds: tuple[World, World]) -> None:
    """This test is expensive, because each command starts a new interpreter, as it does for a user."""
    first, second = worlds
    every = [each.line for each in runnable(README)]
    inside = [
        line
        for line in every
        if "invite" not in line and "join" not in line and line != "aggregator init"
    ]
    first.run("aggregator init")
    with first.node():
        fails(first, blocks("python", README)[0])
        for line in inside:
            first.run(line, status=ENDS.get(line, 0))
        wanted = ("OSError: the feed is gone", "disk full", "backup.sh failed: no space left")

        def all_shown() -> bool:
            output = first.run("aggregator errors")
            return all(each in output for each in wanted)

        # a record that the program could not send in time arrives through the spool
        eventually(all_shown, "all errors are shown")
        second.run("aggregator join", given=first.run("aggregator invite"))
        with second.node():
            eventually(
                lambda: first.run("aggregator machines").count("online") == 1, "both machines are listed"
            )
    assert {"aggregator init", "aggregator invite", "aggregator join", *inside} == set(every)


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Generator[World]:
    """A fleet of one node that knows two errors and can notify."""
    reserved = ExitStack()
    made = World(tmp_path_factory.mktemp("docs"), reserved)
    made.environment["AGGREGATOR_NOTIFY_COMMAND"] = "/bin/cat"
    (made.path / "shop").mkdir()
    (made.path / "shop/__main__.py").write_text(FAILS)
    made.run("python3 -m shop 2>crash.txt", status=1)
    made.run("git init -q . && git add shop && git -C shop init -q && git -C shop add __main__.py")
    made.run("aggregator init --name shop")
    with reserved, made.node():
        for message in ("one", "two"):
            made.run(f"aggregator report 'the {message} is gone'")
        known = eventually(
            lambda: re.findall(r"s1-[0-9a-f]{32}", made.run("aggregator errors --json")), "two errors"
        )
        made.names["ERROR"] = known[0]
        yield made


@pytest.mark.long
@pytest.mark.parametrize(
    "page", [each for each in PAGES if each not in (README, *GUIDE)], ids=lambda page: page.stem
)
def test_commands_of_the_docs_run(world: World, page: Path) -> None:
    for command in runnable(page):
        if "init" in command.line or "join" in command.line:
            continue  # once per machine, and the README's commands have done it
        world.run(command, status=ENDS.get(command.line, 0))


def test_skipped_commands_have_a_reason_and_still_exist() -> None:
    lines = [each.line for page in PAGES for each in commands(page)]
    assert len([line for line in lines if not elsewhere(line)]) > 25
    assert [start for start in ELSEWHERE if not any(line.startswith(start) for line in lines)] == []


@pytest.mark.long
def test_commands_that_cannot_run_here_have_valid_options():
    """`exec` and `follow` are left out, because they do not use this parser."""
    call = re.compile(r"(?:^|sudo |\| |-- |/bin/)aggregator (?!exec|follow)([^|<>;&\n]*)", re.MULTILINE)
    texts = [each.line for page in PAGES for each in commands(page) if elsewhere(each.line)]
    texts += [text for page in PAGES if page.name != "commands.md" for text in blocks("text", page)]
    found = [arguments for text in texts for arguments in call.findall(text)]
    assert len(found) > 25
    parser = make_parser()
    for arguments in found:
        assert parser.parse_args(shlex.split(arguments, comments=True)).run, arguments


def test_every_command_is_in_a_marked_block() -> None:
    """An indented block looks the same, but the tests do not find it."""
    for page in PAGES:
        assert (
            re.findall(r"^    (?:aggregator|make|curl|echo) .*", page.read_text(), re.MULTILINE) == []
        ), page


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_documented_settings_exist(page: Path, tmp_path: Path) -> None:
    for number, text in enumerate(blocks("toml", page)):
        assert tomllib.loads(text)
        path = tmp_path / f"{number}.toml"
        path.write_text(text)
        load(path, {})


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_every_link_has_a_target(page: Path) -> None:
    for target in re.findall(r"\]\(([^)#:\s]+)(?:#[\w-]+)?\)", page.read_text()):
        assert (page.parent / target).exists(), target
