"""A person can apply the diff of a comment with the command that it names."""

import re
import subprocess
from types import SimpleNamespace

import pytest

from aggregator.pulls.actions.draft import with_diff
from aggregator.pulls.comments.shown_diff import show_changes
from aggregator.pulls.fix import Change, Checked


@pytest.mark.parametrize("line", ["\ttotal = 2", "@cache"])
def test_diff_of_a_comment_applies(tmp_path, line):
    old, new = "a\nb\nc\n\n", f"a\n{line}\nc\n\n"
    (tmp_path / "a.py").write_text(old)
    checked = Checked(True, True, (Change("a.py", new.encode()),), "")
    shown = show_changes(checked, SimpleNamespace(files={"a.py": old}, executable=()), is_own=False)
    assert "@cache" not in shown
    comment = with_diff("it is large", SimpleNamespace(shown=shown))
    command, diff = re.search(r"(?s)`(.+?)`:.*```text\n(.*)```", comment).groups()
    subprocess.run(["sh", "-c", command], input=diff.encode(), cwd=tmp_path, check=True)
    assert (tmp_path / "a.py").read_text() == new
