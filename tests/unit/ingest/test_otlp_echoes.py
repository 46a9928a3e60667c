"""One exception of one request counts once, in whatever order its spans and log records arrive."""

from itertools import count

import pytest

from aggregator.records.otlp import read_exception
from node.ingest import otlp_echoes
from node.ingest.otlp_echoes import Echoes
from tests.otlp import TRACEBACK, attributes, exception, ids, span

CLIENT, SERVER = "db.client.operation.exception", "http.server.request.exception"
GROWN = TRACEBACK.replace("\n", '\n  File "/srv/shop/views.py", line 8, in show\n    total()\n', 1)
_TIMES = count(1_800_000_000 * 10**9, 10**7)


def log(number, name="", stack=TRACEBACK):
    item = exception(stack, **ids(number), eventName=name, timeUnixNano=str(next(_TIMES)))
    return "logs", item, item


def event(number, parent, stack=TRACEBACK, started=None):
    raised = exception(stack, timeUnixNano=str(next(_TIMES)))
    start = {"startTimeUnixNano": str(started or raised["timeUnixNano"])}
    return "traces", span(number, raised, parent=parent) | start, raised


def find_counted(echoes, reports):
    return [
        not echoes.is_echo(read_exception(raised, item, {}), item, signal, 0)
        for signal, item, raised in reports
    ]


STORIES = {
    "client and server": ([log(2, CLIENT), log(1, SERVER)], [], 1),
    "server and a distant span": ([log(1, SERVER)], [event(3, 2)], 1),
    "server and nested spans": ([log(1, SERVER)], [event(4, 3), event(3, 2)], 1),
    "client, logger and server": ([log(4, CLIENT), log(2), log(1, SERVER)], [event(3, 2)], 1),
    "logger in the parent span": ([log(1)], [event(2, 1)], 1),
    "logger above nested spans": ([log(1)], [event(3, 2, started=1), event(2, 1, started=1)], 1),
    "logged and raised again": ([log(3), log(1, stack=GROWN)], [], 1),
    "span between records nothing": ([], [event(3, 2), event(1, 9, GROWN)], 1),
    "siblings with clients": ([log(2, CLIENT), log(3, CLIENT), log(1, SERVER)], [], 2),
    "siblings with loggers": ([log(2), log(3)], [], 2),
    "siblings with events": ([log(1, SERVER)], [event(3, 2), event(4, 2), event(2, 1)], 2),
    "siblings with both": ([log(2), log(3)], [event(2, 1), event(3, 1)], 2),
    "logged attempt before a span": ([log(2), log(9, SERVER)], [event(3, 1)], 2),
    "siblings of different depth": ([], [event(2, 1), event(3, 1, GROWN)], 2),
    "attempts that the parent logs": ([log(1), log(1)], [event(2, 1), event(3, 1)], 2),
    "attempts in one span": ([log(1), log(1)], [event(1, 9), event(1, 9)], 2),
    "two requests of one trace": ([log(1, SERVER), log(5, SERVER)], [event(3, 2), event(7, 6)], 2),
}


@pytest.mark.parametrize("story", STORIES)
def test_each_failure_counts_once_and_a_repeated_batch_gets_the_same_answers(story):
    logs, events, expected = STORIES[story]
    for reports in (logs + events, events + logs):
        echoes = Echoes()
        counted = find_counted(echoes, reports)
        assert sum(counted) == expected
        assert find_counted(echoes, reports) == counted


@pytest.mark.parametrize(
    ("children", "expected"), [([(2, 1)], 1), ([(3, 2), (2, 1)], 1), ([(2, 1), (3, 1), (4, 1)], 3)]
)
def test_the_span_of_the_server_may_precede_its_children_in_a_batch(children, expected):
    inner = [event(number, parent) for number, parent in children]
    server = event(1, 9, started=1)
    assert sum(find_counted(Echoes(), [server, *inner])) == expected


def test_event_name_may_be_an_attribute():
    _, item, _ = server = log(1)
    item["attributes"] += attributes({"event.name": SERVER})
    assert find_counted(Echoes(), [server, event(3, 2)]) == [True, False]


@pytest.mark.long
def test_hundreds_of_siblings_count_once_each():
    numbers = range(2, 300)
    reports = [*map(log, numbers), *(event(each, 1) for each in numbers)]
    assert sum(find_counted(Echoes(), reports)) == len(numbers)


def test_oldest_trace_is_forgotten_when_the_memory_is_full(monkeypatch):
    monkeypatch.setattr(otlp_echoes, "SPANS", 2)
    others = [log(1), log(1)]
    for number, (_, item, _) in enumerate(others):
        item["traceId"] = f"{number + 1:032x}"
    assert all(find_counted(Echoes(), [log(1), *others, event(1, 9)]))
