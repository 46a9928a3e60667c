"""A plugin of pytest that writes down the raw inputs of tests: `pytest -p tests.names.harvest --harvest FILE`."""

import base64
import functools
import inspect
import json
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

_inputs = []
_streams = {}  # the input of each reader that takes it in pieces
_callers = []


def note(kind, **fields):
    test = os.environ.get("PYTEST_CURRENT_TEST", "import").partition("[")[0].partition(" ")[0]
    fields = {name: value for name, value in fields.items() if value}
    _inputs.append(json.loads(json.dumps({"kind": kind, "from": test.rpartition("/")[2], **fields})))
    return _inputs[-1]


def note_piece(reader, kind, field, text):
    if reader not in _streams:
        _streams[reader] = note(kind)
    _streams[reader][field] = _streams[reader].get(field, "") + text


def note_batch(body, signal, is_json):
    if is_json:
        note("otlp", signal=signal, json=json.loads(body))
    else:
        note("otlp", signal=signal, protobuf=base64.b64encode(body).decode())


def note_program(_, command, env=None, cwd=None, **__):
    """Only a Python program that has its own folder, with the socket in it."""
    if command[0] != sys.executable or not env or "AGGREGATOR_SOCKET" not in env:
        return
    folder = Path(env["AGGREGATOR_SOCKET"]).parent
    paths = sorted([*folder.rglob("*.py"), *folder.rglob("*.sh")])
    usual = ("PATH", "LANG", "HOME", "PYTHONPATH", "AGGREGATOR_SOCKET", "AGGREGATOR_SPOOL")
    fields = {
        "arguments": [str(each) for each in command[1:]],
        "variables": {name: value for name, value in env.items() if name not in usual},
        "files": {str(path.relative_to(folder)): path.read_text() for path in paths},
    }
    text = json.dumps(fields).replace(str(folder), "@FOLDER@").replace(sys.executable, "@PYTHON@")
    note("program", **json.loads(text))


def join(lines):
    return "".join(f"{line}\n" for line in lines)


def watch(owner, name, take):
    """Let `take` see the arguments of each call that no other watched function makes."""
    function = getattr(owner, name)

    @functools.wraps(function)
    def watched(*arguments, **options):
        arguments = [list(each) if inspect.isgenerator(each) else each for each in arguments]
        if not _callers:
            with suppress(ValueError, TypeError, RecursionError):  # JSON cannot hold it
                take(*arguments, **options)
        _callers.append(name)
        try:
            return function(*arguments, **options)
        finally:
            _callers.pop()

    for holder in (owner, *sys.modules.values()):
        if getattr(holder, "__dict__", {}).get(name) is function:
            setattr(holder, name, watched)


def pytest_addoption(parser):
    parser.addoption("--harvest", type=Path, help="add the raw inputs of the tests to this file")


def pytest_configure():
    from aggregator.ci.logs.analyze import Analyzer
    from aggregator.output import failure, log_line, traces
    from aggregator.output.stream import LogReader
    from aggregator.records import sentry
    from node.ingest import otlp_batch

    def note_outputs(errors, output=()):
        note("output", stderr=join(errors), stdout=join(output))

    watch(failure, "read_failure", note_outputs)
    watch(failure, "read_mixed", lambda lines: note("output", stdout=join(lines), mixed=True))
    watch(log_line, "read_log_line", lambda line: note_outputs([line]))
    watch(traces, "read_text", lambda text: note("trace", stderr=text))
    watch(LogReader, "feed", lambda self, lines: note_piece(self, "output", "stderr", join(lines)))
    watch(LogReader, "flush", lambda *_: None)
    watch(Analyzer, "feed", lambda self, data: note_piece(self, "ci", "log", data.decode()))
    watch(Analyzer, "finish", lambda _: None)
    watch(sentry, "read_event", lambda event, *_, **__: note("sentry", event=event))
    watch(otlp_batch, "read_batch", note_batch)
    watch(subprocess.Popen, "__init__", note_program)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    """Random inputs show no kind of error."""
    items[:] = [item for item in items if not hasattr(item.function, "hypothesis")]


def pytest_unconfigure(config):
    with config.option.harvest.open("a") as file:
        file.writelines(json.dumps(each) + "\n" for each in _inputs)
