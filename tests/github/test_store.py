"""Where the stand-in reads or writes a repository without git, the result is the same as git's."""

from itertools import product

import pytest

from tests.github.git.commits import Person, write_commit
from tests.github.git.merge import count_between, merge_base
from tests.github.git.refs import Change, swap
from tests.github.git.store import Store
from tests.github.git.trees import FILE, Entry, build_tree, build_with_git
from tests.github.wire.problem import Problem


@pytest.fixture
async def store(tmp_path):
    made = Store(tmp_path)
    await made.create()
    await made.set_head("main")
    return made


async def test_trees_have_the_shas_that_git_gives_them(store):
    steps = [
        ["a/b/c.py", "a.txt", "a-b", "a0", ".github/workflows/ci.yml"],
        ["a/b/d.py", "a0/now_a_directory"],
        ["a/b", "a.txt"],
    ]
    tree = None
    for number, paths in enumerate(steps):
        blob = await store.write("blob", b"%d" % number)
        entries = [Entry(path, "100755" if number == 1 else FILE, blob) for path in paths]
        base, tree = tree, await build_tree(store, tree, entries)
        assert tree == await build_with_git(store, base, entries)


async def test_ref_moves_only_from_its_expected_value_and_never_becomes_a_directory(store):
    tree, person = await store.write("tree", b""), Person("alice", "alice@localhost", 0)
    first, second = [await write_commit(store, tree, (), person, person, each) for each in "12"]
    await swap(store, [Change("refs/heads/a/b", None, first)])
    for name, old in (("a/b", None), ("a/b", second), ("a", None), ("a/b/c", None), ("d", first)):
        with pytest.raises(Problem):
            await swap(store, [Change(f"refs/heads/{name}", old, second)])
    await swap(store, [Change("refs/heads/a/b", first, second)])
    assert await store.line("show-ref") == f"{second} refs/heads/a/b"


@pytest.mark.long
async def test_histories_are_compared_as_git_compares_them(store):
    tree, person = await store.write("tree", b""), Person("alice", "alice@localhost", 0)
    shas = {}
    for name, parents in {"a": "", "b": "a", "c": "a", "d": "bc"}.items():
        shas[name] = await write_commit(store, tree, tuple(map(shas.get, parents)), person, person, name)
    for one, other in product(shas.values(), repeat=2):
        assert await merge_base(store, one, other) == await store.line("merge-base", one, other)
        counted = await store.line("rev-list", "--count", f"{one}..{other}")
        assert await count_between(store, one, other) == int(counted)
