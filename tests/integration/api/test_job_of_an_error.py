"""`show` and the web page begin an occurrence with its job, and say what the jobs of an error have in common."""

import os
import sqlite3
from contextlib import closing
from dataclasses import replace as replace_services
from types import SimpleNamespace

import msgspec
import pytest
import trio
from msgspec.structs import replace
from starlette.requests import Request

from aggregator.base.times import DAY
from aggregator.counts.summary import FAULT_KEY
from aggregator.counts.tally import Seen
from aggregator.occurrences.findings import Question, combine
from aggregator.occurrences.job import list_job, list_other_context, read_compared_fields
from aggregator.occurrences.occurrence import Heading, Occurrence, make_id, make_occurrence
from aggregator.records.record import ErrorRecord, encode
from aggregator.state.erasures import milliseconds, scope_of_service
from node.api.errors.index import UnknownNameError
from node.api.errors.occurrences import OccurrenceFinder
from node.api.queries import Queries
from node.api.schemas.occurrences import OccurrenceFilter, Reach
from node.api.words.answers import percent
from node.api.words.markdown import error_markdown
from node.api.words.occurrences import list_spreads, spread_text
from node.cli.errors.detail import detail_text
from node.store import occurrence_file
from node.store.eraser import Eraser
from node.store.occurrences import OccurrenceStore
from node.web import pages
from node.web.render import render
from tests.integration.search_world import World
from tests.integration.view import WINDOW
from tests.unit.factories import name

FOR_PEOPLE = OccurrenceFilter(limit=5, nearby=True, samples=True, job=True)


def fail(log_fields=(), **context):
    return ErrorRecord(message="no title", context=context, log_fields=dict(log_fields))


def make(number, record, personal=()):
    error = Seen(name(1), name(1), "", "", count=1, first=0, last=0, severity=0, service="shop")
    id = make_id(WINDOW + number / 1000)
    return make_occurrence(id, error, milliseconds(WINDOW), "gpu1", record, dict(personal))


class Worker(World):
    def __init__(self, directory):
        super().__init__(directory)
        self.config, self.eraser = self.services.context.settings.config, Eraser(self.store, self.clock)
        self.occurrences = OccurrenceStore(directory, lambda: self.config, self.clock, self.eraser)
        self.queries = Queries(
            replace_services(self.services, occurrences=self.occurrences, eraser=self.eraser)
        )

    def report(self, *records, personal=()):
        self.occur(1, len(records))
        for number, record in enumerate(records):
            self.occurrences.add(make(number, record, personal))

    async def show(self, error=None):
        return await self.queries.show(error or name(1), FOR_PEOPLE)


@pytest.fixture
def worker(tmp_path):
    return Worker(tmp_path)


def render_page(detail):
    node = SimpleNamespace(show=lambda *_, brief: detail, pulls=list)
    scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []}
    request = Request(scope | {"path_params": {"name": name(1)}})
    page = render(pages.error(node, request), request, "read").body.decode()
    return page.partition('id="markdown"')[0]


JOBS = {
    "library": (
        fail(
            {"args.0": "17"},
            task={"name": "feeds.load", "id": "7f3a"},
            tags={"tenant": "mill"},
            order={"id": 7, "items": [1, 2]},
            pid=1,
        ),
        "task=feeds.load (7f3a); tenant=mill; args.0=17; order.id=7; order.items=[1, 2]",
        {"pid": 1},
    ),
    "our names with other meanings": (
        fail({"task": "resize", "order": "1"}, task="resize", order=2, limit=0.5),
        "task=resize; order=1; order=2; limit=0.5",
        {},
    ),
    "Celery under an SDK": (
        fail(
            task={"name": "feeds.load", "id": "7f3a"},
            transaction="feeds.load",
            tags={"celery_task_id": "7f3a"},
            extra={"sys.argv": ["w"], "celery-job": {"task_name": "feeds.load", "args": [17]}, "n": ""},
        ),
        'task=feeds.load (7f3a); args=[17]; n=""',
        {"sys.argv": ["w"]},
    ),
    "view under an SDK": (
        fail(request={"method": "GET", "route": "/a"}, transaction="shelf", transaction_source="url"),
        "request=GET /a; transaction=shelf",
        {},
    ),
    "OpenTelemetry": (
        fail(span="load", attributes={"feed.id": "17"}, trace="7f3a"),
        "span=load; feed.id=17",
        {"trace": "7f3a"},
    ),
    "command": (fail(arguments=["-x"], exit_status=2), "", {"arguments": ["-x"], "exit_status": 2}),
    "CI": (replace(fail(ci={"run": 1}), fingerprint=["github-actions"]), "", {"ci": {"run": 1}}),
}


@pytest.mark.parametrize(("record", "job", "rest"), JOBS.values(), ids=JOBS)
def test_each_value_is_either_in_the_job_or_in_the_rest_of_the_context(record, job, rest):
    assert "; ".join(map("=".join, list_job(record, {}))) == job
    assert list_other_context(record) == rest


async def test_error_and_occurrence_begin_with_the_job_and_show_each_value_once(worker):
    older, newer = (fail({"feed": feed}, tags={"plan": "<b>\x1b"}) for feed in ("atom", "json"))
    worker.report(newer, personal={"path": "/shelves/ada", "user hash": "7f3a"})
    error = await worker.show()
    (row,) = error.occurrences.rows
    for detail in (replace(error, records=[msgspec.to_builtins(newer)]), await worker.show(row.name)):
        text, page = detail_text(detail), render_page(detail)
        assert "  plan  <b>\ufffd\n  feed  json\n  path  /shelves/ada\n\n" in text
        assert text.index(row.name) < text.index("/shelves/ada") < text.index("Error: no title")
        assert page.index("/shelves/ada") < page.index('id="sample"')
        assert (text.count("<b>"), page.count("&lt;b&gt;"), page.count("/shelves/ada")) == (1, 1, 1)
        assert "/shelves/ada" not in error_markdown(detail)
    assert "feed  atom" in detail_text(replace(error, records=[msgspec.to_builtins(older)]))
    assert b"/shelves/ada" not in msgspec.json.encode(await worker.queries.show(name(1)))
    with pytest.raises(UnknownNameError):
        await worker.queries.show(name(1), replace(FOR_PEOPLE, before="soon"))


async def test_stack_trace_belongs_to_the_job_unless_a_sample_has_a_newer_release(worker):
    lamps, tables = (
        replace(fail({"feed": each}), message=f"bad row in {each}") for each in ("lamps", "tables")
    )
    worker.keep(1, encode(lamps))
    worker.report(lamps, tables)
    text = detail_text(await worker.show())
    assert "  feed  tables\n\nError: bad row in tables" in text

    worker.occurrences.add(make(2, replace(fail({"feed": "chairs"}), release="0.9")))
    text = detail_text(await worker.show())
    assert (
        "  feed  chairs\n\nAnother occurrence, from the newest release\nError: bad row in lamps" in text
    )


async def test_each_shared_value_leads_to_its_occurrences(worker):
    worker.report(*(fail({"shard": each}, task={"name": f"feeds.{each}"}) for each in "dad"))
    for text in ("shard:d", "task:feeds.d"):
        detail = await worker.queries.show(name(1), replace(FOR_PEOPLE, text=text))
        assert detail.occurrences.matching == 2


async def test_error_without_a_job_has_no_section(worker):
    worker.report(fail(pid=1))
    worker.keep(1, encode(fail(pid=1)))
    for days in (0, 8):
        worker.clock.time += days * DAY
        await worker.occurrences.save()
        detail = await worker.show()
        assert "Job" not in detail_text(detail)
        assert 'id="job"' not in render_page(detail)


async def test_job_fits_a_narrow_terminal(worker, monkeypatch):
    worker.report(fail({"a_very_long_name_of_a_field_that_goes_on": "word " * 40, "feed": "json"}))
    detail = await worker.show()
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setattr(os, "environ", {"COLUMNS": "80", "NO_COLOR": "1"})
    (job,) = (part for part in detail_text(detail).split("\n\n") if part.startswith("Job"))
    assert max(map(len, job.splitlines())) <= 80
    assert job.endswith("\n  feed  json")


async def test_job_is_called_expired_only_if_it_is(worker, monkeypatch):
    async def explain():
        return (await worker.show()).occurrences.newest.absence

    worker.occur(1, 1, service="shop")
    worker.occur(2, 1, related_key=FAULT_KEY)
    assert "at the moment" in await explain()
    worker.clock.time += 8 * DAY
    detail = await worker.show()
    assert all("has expired" in text for text in (detail_text(detail), render_page(detail)))
    assert (await worker.show(name(2))).occurrences.newest is None
    with monkeypatch.context() as patch:
        patch.setattr("aggregator.issues.kinds.choice.find_error", lambda *_: "a CI job")
        assert (await worker.show()).occurrences.newest is None

    light = OccurrenceFinder(SimpleNamespace(occurrences=worker.occurrences))
    assert "A full node may" in (await light.find_newest([name(1)], 0, is_erased=False))[0].absence
    worker.config = replace(worker.config, occurrences=replace(worker.config.occurrences, size=0))
    assert "occurrences.size" in await explain()
    worker.eraser.add({scope_of_service("shop"): milliseconds(worker.clock.time)})
    assert "erased" in await explain()


async def test_distant_nodes_are_asked_if_no_neighbour_has_an_occurrence(worker, monkeypatch):
    ask_here, silent = OccurrenceFinder.ask, ["gpu2"]

    async def ask(finder, question, *, everywhere=True):
        await trio.lowlevel.checkpoint()
        if everywhere and not silent:
            return await ask_here(finder, question)
        return combine(question, []), Reach(silent=silent, unasked=int(not everywhere))

    monkeypatch.setattr(OccurrenceFinder, "ask", ask)
    worker.report(fail({"feed": "json"}))
    assert "No reachable machine" in (await worker.show()).occurrences.newest.absence
    silent.clear()
    assert (await worker.show()).occurrences.newest.job == [("feed", "json")]


async def test_fields_and_the_task_have_shares_that_stay_out_of_markdown(worker):
    worker.report(
        *(
            fail(
                {"customer": f"c{n}", "shard": "aaaabbbccd"[n % 10]},
                task={"name": "json-feed", "id": str(n)},
                tags={"order": str(n), "tenant": "mill"},
                ratio=0.5,
            )
            for n in range(40)
        )
    )
    detail = await worker.show()
    assert [(each.name, spread_text(each)) for each in list_spreads(detail.occurrences)] == [
        ("task", "json-feed 100 %"),
        ("tenant", "mill 100 %"),
        ("ratio", "0.5 100 %"),
        ("shard", "a 40 %, b 30 %, c 20 % (4 values)"),
        ("customer", "30 or more values"),
        ("order", "30 or more values"),
    ]
    assert "  customer  30 or more values" in detail_text(detail)
    without_shares = replace(
        detail, occurrences=replace(detail.occurrences, common_fields={}, distinct={})
    )
    for each in (True, False):
        assert error_markdown(detail, sdk_variables=each) == error_markdown(
            without_shares, sdk_variables=each
        )
    assert percent(999, 1000) == ">99%"


def test_long_values_that_begin_alike_stay_apart():
    first, second = (read_compared_fields(fail({"url": "a" * 150 + end}), {}) for end in "12")
    assert first != second


def test_file_and_nodes_of_an_earlier_release_keep_shares_true(tmp_path):
    class EarlierOccurrence(msgspec.Struct, array_like=True):
        heading: Heading
        tags: dict[str, str]
        terms: list[int]
        body: bytes

    record, path = fail({f"field{n}": "a" for n in range(20)}, order={"id": 7}), tmp_path / "old.db"
    earlier = msgspec.msgpack.decode(msgspec.msgpack.encode(make(0, record)), type=EarlierOccurrence)
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(occurrence_file.SCHEMA)
        received = msgspec.msgpack.decode(msgspec.msgpack.encode(earlier), type=Occurrence)
        occurrence_file.insert(db, [received], is_unsent=True)
    with closing(occurrence_file.open_file(path)) as db, db:
        occurrence_file.insert(db, [make(1, record)], is_unsent=True)
        assert occurrence_file.take_unsent(db, 5, 10_000) == [make(1, record), received]
        question = Question(with_tags=True)
        found = combine(question, [occurrence_file.find(db, question)] * 2)
        assert (found.compared, found.compared_fields, found.fields["order.id"].values) == (
            4,
            2,
            {"7": 2},
        )
        db.execute("DELETE FROM occurrences")
        assert not db.execute("SELECT * FROM fields").fetchall()
