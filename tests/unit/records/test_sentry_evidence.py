"""The parts of an event that explain its error."""

import pytest

from aggregator.issues.text.advice import advise
from aggregator.records.sentry import read_event


def read(frames=({},), **fields):
    raised = {"type": "OSError", "value": "no paper", "stacktrace": {"frames": list(frames)}}
    return read_event({"platform": "python", "exception": {"values": [raised]}, **fields})


def test_logged_sentence_ends_the_log():
    record = read(logger="billing", logentry={"message": "cannot print order %s", "params": [512]})
    assert record.context["logged"] == "cannot print order 512"
    assert record.logs[-1].endswith("ERROR billing: cannot print order 512")


@pytest.mark.parametrize(("own", "shown"), [((), [2, 3, 4]), ((0,), [2, 3, 4]), ((1,), [1])])
def test_innermost_frames_have_variables_if_no_function_is_the_programs_own(own, shown):
    order = {"city": "'Bonn'", "sizes": ["1", "'A4'"]}
    frames = [
        {"function": "print" if n else "<module>", "in_app": n in own, "vars": {"order": order}}
        for n in range(5)
    ]
    found = {
        n: each.variables for n, each in enumerate(read(frames).exceptions[0].frames) if each.variables
    }
    assert found == {n: {"order": "{'city': 'Bonn', 'sizes': [1, 'A4']}"} for n in shown}


def test_context_has_trace_browser_and_the_packages_of_the_stack():
    context = read(
        [
            {"module": "flask.app"},
            {"module": "yaml.reader"},
            {"abs_path": "/app/node_modules/@acme/ui/a.js"},
        ],
        modules={"flask": "3.1", "pyyaml": "6.0", "@acme/ui": "2", "numpy": "2.3"},
        contexts={"trace": {"trace_id": "ab" * 16}},
        request={"headers": {"User-Agent": "Mozilla/5.0 (X11) Chrome/141.0 Safari/537.36 Edg/140.1"}},
    ).context
    assert (context["trace"], context["browser"]) == ("ab" * 16, "Edge 140")
    assert context["packages"] == {"flask": "3.1", "pyyaml": "6.0", "@acme/ui": "2"}


@pytest.mark.parametrize(("folder", "is_node"), [("https://shop.example", False), ("/srv/dist", True)])
def test_only_an_error_of_node_gets_advice_about_node(folder, is_node):
    frame = {
        "function": "e",
        "abs_path": f"{folder}/main.js",
        "lineno": 1,
        "colno": 9_000,
        "in_app": True,
    }
    advice = advise(read([frame], platform="javascript"))
    assert ("minified" in advice, "node --" in advice) == (True, is_node)
