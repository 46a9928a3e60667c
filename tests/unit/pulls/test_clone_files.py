"""Line ends, tags and patches, compared with git itself."""

import os
import subprocess
import tarfile
from itertools import product

import pytest

from aggregator.pulls.files.attributes import Attributes
from aggregator.pulls.files.diff import write_diff
from aggregator.pulls.files.tags import write_tag_header
from aggregator.pulls.fix import TAG_HEADER, Change, hash_blob
from node.sandbox import read_checkout
from node.sandbox.folder import pack_folder

RULES = {
    ".gitattributes": (
        '# a\n[attr]dos text eol=crlf\n*.a text=auto eol=crlf\n*.b dos\r\n/top.c eol=crlf\n"a b.c" text\n'
        "raw/** binary\nsub/**/x.[de] eol=lf\nsub/ text\n"
    ),
    "sub/.gitattributes": "*.b !eol\ndeep/*.a -text\n",
}


@pytest.fixture
def git(tmp_path):
    def run(*words, data=b""):
        command = ["git", "-c", "user.name=A", "-c", "user.email=a@example.com", *words]
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        return subprocess.run(
            command, cwd=tmp_path, env=environment, input=data, capture_output=True, check=True
        ).stdout

    run("init")
    (tmp_path / "sub").mkdir()
    for path, text in RULES.items():
        (tmp_path / path).write_text(text)
    return run


@pytest.mark.long
def test_line_ends_are_converted_as_git_does(git):
    attributes = Attributes(RULES)
    for content in (b"a\nb\n", b"a\r\nb\n", b"\0\r\n\n"):
        blob = git("hash-object", "-w", "--stdin", data=content).strip()
        for path in map(
            "".join, product(("", "raw/", "sub/deep/"), ("x.a", "x.b", "top.c", "a b.c", "x.d"))
        ):
            assert attributes.check_out(path, content) == git(
                "cat-file", "--filters", f"--path={path}", blob
            ), path
            stored = git("hash-object", "--stdin", f"--path={path}", data=content).decode().strip()
            assert hash_blob(attributes.check_in(path, content)) == stored, path
    assert attributes.check_in("x.a", b"new\r\n", stored=b"old\r\n") == b"new\r\n"


def test_highest_version_is_the_newest_tag():
    tags = ["plugin-9.0", "0.9", "v0.10.0-beta.2", "v0.10.0rc1", "v0.10.0", "v0.10.0.post1"]
    for count, newest in enumerate(tags, 1):
        assert write_tag_header(["latest", *tags[:count]]) == {TAG_HEADER: newest}
    assert write_tag_header(["20240101", "v1.0;id"]) == {}


def test_folder_is_packed_like_a_clone(git, tmp_path):
    (tmp_path / "x.b").write_text("a\n")
    git("commit", "--allow-empty", "-m", "Start")
    git("tag", "v2.1")
    pack_folder(tmp_path, tmp_path / "archive")
    assert read_checkout(tmp_path / "archive").files["x.b"] == "a\r\n"
    with tarfile.open(tmp_path / "archive") as tar:
        assert tar.pax_headers[TAG_HEADER] == "v2.1"


def test_git_applies_a_diff_that_adds_changes_and_removes(git, tmp_path):
    old = {"gone.py": "a\n", "kept.py": "b"}
    for path, text in old.items():
        (tmp_path / path).write_text(text)
    changes = [
        Change("gone.py", b"", removed=True),
        Change("kept.py", b"c\n", True),
        Change("new.py", b"d"),
    ]
    git("apply", data=write_diff(changes, old).encode())
    assert {each.name: each.read_text() for each in tmp_path.glob("*.py")} == {
        "kept.py": "c\n",
        "new.py": "d",
    }
