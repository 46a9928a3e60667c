"""A declared kind reads and writes the same decisions as the calls with text."""

import re
from pathlib import Path

import pytest

from aggregator.state import PullRecord, SharedState, kinds
from aggregator.state.declaration import Declared
from aggregator.state.fixes import AgentRun, MergedFix

ROOT = Path(__file__).parents[3]


def holding(*changes):
    shared = SharedState()
    for each in changes:
        shared.put_decision(shared.decide(*each, "alice"))
    return shared


@pytest.mark.parametrize(
    ("kind", "names", "value", "stored"),
    [
        (kinds.PANIC, (), "stop", ("panic", "fleet", "stop")),
        (kinds.OBEYED, ("Acme/Shop",), 0, ("obeyed", "acme/shop", 0)),
        (kinds.MERGE, ("b", "a"), True, ("merge", "a b", True)),
        (
            kinds.PULL,
            ("g", "Acme/Shop"),
            PullRecord("draft"),
            ("pull", "g acme/shop", {"state": "draft"}),
        ),
        (kinds.AGENT, ("g", "acme/shop"), [AgentRun(7, 50)], ("agent", "g acme/shop", [[7, 50]])),
        (kinds.AFTERMATH, (12, "Acme/Shop"), None, ("aftermath", "12 acme/shop", None)),
    ],
)
def test_typed_value_has_the_released_form(kind, names, value, stored):
    assert kind.change(*names, value=value) == stored
    assert holding(stored).read(kind, *names) == value
    assert holding(stored).value(*stored[:2]) == stored[2]


def test_lists_leave_out_withdrawn_and_invalid_decisions():
    fix = MergedFix("g", "yaml-tabs", "Replace tabs", True, 1, 2)
    shared = holding(
        kinds.MERGED.change(12, "acme/shop", value=fix),
        kinds.MERGED.change(13, "acme/shop", value=None),
        ("merged", "14 acme/shop", "of a later version"),
    )
    assert list(shared.items(kinds.MERGED)) == [(12, "acme/shop", fix)]
    assert list(shared.subjects(kinds.MERGED)) == [(12, "acme/shop")]
    assert shared.find(kinds.MERGED, 13, "acme/shop").value is None


def test_mute_keeps_the_fields_of_a_later_version():
    mute = {"until": "moon", "phase": "full", "count": "many"}
    assert holding(("mute", "g", mute)).read(kinds.MUTE, "g") == mute


@pytest.mark.long
def test_source_names_no_kind_by_text():
    by_text = re.compile(r'(?:\.value|\.decisions?|\.kept|\.derived|\bdecide|Decision)\(\s*"[\w-]+"')
    for path in (*ROOT.glob("aggregator/**/*.py"), *ROOT.glob("node/**/*.py")):
        assert "upgrade" in path.relative_to(ROOT).parts or not by_text.findall(path.read_text()), path


def test_each_kind_is_declared_once_and_above_the_table():
    assert [each.name for each in vars(kinds).values() if isinstance(each, Declared)] == list(
        kinds.KINDS
    )
