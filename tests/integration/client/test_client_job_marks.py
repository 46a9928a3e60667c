"""loguru's `contextualize` and structlog's context variables mark a job."""

import textwrap

import pytest

from tests.integration.client.reports import report

# Each program gets `job`, which opens a block with marks, and `own`, the library's logger.
LIBRARIES = {
    "loguru": "from loguru import logger as own\njob = own.contextualize\n",
    "structlog": (
        "import structlog\nown, job = structlog.get_logger(), structlog.contextvars.bound_contextvars\n"
    ),
}
each_library = pytest.mark.parametrize("library", LIBRARIES)


def report_jobs(folder, library, code, options=""):
    """Return the log lines and the fields of each error, by its message."""
    records = report(folder, LIBRARIES[library] + textwrap.dedent(code), options)
    assert len({each["message"] for each in records}) == len(records)
    return {
        each["message"]: (
            [line.partition(": ")[2] for line in each.get("logs", ())],
            each.get("log_fields", {}),
        )
        for each in records
    }


JOBS = """
    def begin(): aggregator.client.api.installed().log.clear()
    def fail(name): raise ValueError(name)
    def other_job():
        own.info("started")
        with job(task="lamps"):
            own.info("no lamps")
            log.warning("no bulbs")

    other_job()
    with job(task="parcels"):
        with job(step=1): own.info("weighed")
        log.warning("labelled")
        own.error("inside")

    begin(); other_job()
    try:
        with job(task="parcels"):
            log.warning("labelled")
            with job(step=2): fail("left")
    except ValueError:
        with job(task="cleanup"): own.info("cleaned")
        with job(task="supervisor"): log.exception("given up")

    begin()
    try: fail("unmarked")
    except ValueError:
        with job(task="cleanup"): own.info("cleaned")
        log.exception("given up")

    with aggregator.scope(order=7):
        with job(step=1): own.info("weighed")
        with job(step=2): aggregator.report("in a scope")

    begin(); other_job()
    with job(task="parcels"): fail("uncaught")
"""


@each_library
def test_error_has_the_marks_and_the_lines_of_its_own_job(tmp_path, library):
    assert report_jobs(tmp_path, library, JOBS) == {
        "inside": (["started", "weighed", "labelled", "inside"], {"task": "parcels"}),
        "left": (["started", "labelled", "given up"], {"task": "parcels", "step": "2"}),
        "unmarked": (["cleaned", "given up"], {}),
        "in a scope": (["weighed"], {"step": "2"}),
        "uncaught": (["started"], {"task": "parcels"}),
    }


@pytest.mark.long
@each_library
def test_marks_of_any_type_tell_jobs_apart_without_calling_the_programs_objects(tmp_path, library):
    program = """
        import enum, pathlib, uuid
        class Task:
            def __eq__(self, other): raise SystemExit("it was compared")
        values = {
            "map": lambda n: {"id": n}, "object": lambda n: Task(), "long": lambda n: str(n) * 5000,
            "path": lambda n: pathlib.Path(f"in/{n}.csv"), "uuid": lambda n: uuid.UUID(int=n),
            "kind": lambda n: enum.Enum("Kind", "MAIL FEED BILL")(n + 1),
            "loss": lambda n: float("nan") if n == 2 else 0.5,
        }
        for name, make in values.items():
            aggregator.client.api.installed().log.clear()
            for n in (0, 1, 2):
                with job(**{name: make(n)}):
                    log.warning(f"job {n}")
                    if n == 2: aggregator.report(name)
    """
    found = report_jobs(tmp_path, library, program)
    assert [lines for lines, _ in found.values()] == [["job 2"]] * 7
    assert {name: text for _, fields in found.values() for name, text in fields.items()} == {
        "map.id": "2",
        "path": "in/2.csv",
        "uuid": "00000000-0000-0000-0000-000000000002",
        "kind": "BILL",
        "loss": "nan",
    }


MASKS = {
    "loguru": """
        def mask(record):
            if "@" in record["extra"].get("contact", ""): record["extra"]["contact"] = "***"
        own.configure(patcher=mask)
    """,
    "structlog": """
        def mask(_, __, event):
            return event | {"contact": "***"} if "@" in event.get("contact", "") else event
        structlog.configure(processors=[
            structlog.contextvars.merge_contextvars, mask, structlog.processors.JSONRenderer()
        ])
    """,
}
MASKS["formatter"] = """
        def mask(_, __, event):
            return event | {"contact": "***"} if "@" in event.get("contact", "") else event
        formatter = structlog.stdlib.ProcessorFormatter
        structlog.configure(
            processors=[structlog.contextvars.merge_contextvars, formatter.wrap_for_formatter],
            logger_factory=structlog.stdlib.LoggerFactory(),
        )
        logging.basicConfig(level=logging.INFO)
        processors = [formatter.remove_processors_meta, mask, structlog.processors.JSONRenderer()]
        logging.root.handlers[0].setFormatter(formatter(processors=processors))
"""


@pytest.mark.long
@pytest.mark.parametrize("place", MASKS)
def test_mark_that_the_program_masks_is_not_stored(tmp_path, place):
    program = """
        def run(name, contact, work):
            try:
                with job(task=name, contact=contact):
                    work()
                    raise ValueError(name)
            except ValueError: log.exception("given up")
        run("shown", "Zoë", lambda: own.info("started"))
        run("silent", "ada@shop.example", lambda: None)
        run("masked", "ada@shop.example", lambda: own.info("started"))
        with job(task="inside", contact="ada@shop.example"): own.error("inside")
    """
    found = report_jobs(tmp_path, place.replace("formatter", "structlog"), MASKS[place] + program)
    assert "ada" not in str(found)
    assert found["shown"][1] == {"task": "shown", "contact": "Zoë"}
    assert found["silent"][1] == {}  # No line has shown what the program does to these values.
    assert found["masked"][1] == {"task": "masked"}
    assert found["inside"][1]["task"] == "inside"


@pytest.mark.long
def test_marks_without_a_block_reach_errors_of_threads_tasks_and_a_finally_clause(tmp_path):
    program = """
        import asyncio, concurrent.futures, gc, threading
        from structlog.contextvars import bind_contextvars, clear_contextvars
        aggregator.client.api.uninstall()
        aggregator.install("shop")
        def fail(name):
            bind_contextvars(task=name)
            raise ValueError(name)
        async def fail_later(name): fail(name)
        try:
            try: fail("cleared")
            finally: clear_contextvars()
        except ValueError: log.exception("given up")
        thread = threading.Thread(target=fail, args=["thread"]); thread.start(); thread.join()
        with concurrent.futures.ThreadPoolExecutor() as pool: pool.submit(fail, "future")
        async def main():
            task = asyncio.create_task(fail_later("unawaited"))
            await asyncio.sleep(0)
            bind_contextvars(task="main", bystander=1)
            del task
            gc.collect()
            clear_contextvars()
            fail("main")
        asyncio.run(main())
    """
    found = report_jobs(tmp_path, "structlog", program)
    names = ("cleared", "thread", "future", "unawaited", "main")
    assert {name: fields for name, (_, fields) in found.items()} == {
        name: {"task": name} for name in names
    }


@pytest.mark.long
def test_marks_neither_name_the_error_nor_pass_for_a_task_of_rq(tmp_path):
    program = """
        for number in (1, 2):
            with job(job_id=number): own.error("no invoice")
    """
    first, second = report(tmp_path, LIBRARIES["loguru"] + textwrap.dedent(program))
    assert (first["fingerprint"], first["message"]) == (second["fingerprint"], second["message"])
    assert "task" not in first["context"]


@pytest.mark.long
def test_program_that_sends_no_log_lines_sends_no_marks(tmp_path):
    found = report_jobs(tmp_path, "loguru", "with job(task='lamps'): weigh()", ", log_lines=0")
    assert found == {"'grams'": ([], {})}
