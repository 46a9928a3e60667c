"""Neither a handler's helper nor the moment at which a timer fires decides the name of an error."""

import pytest

from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign


def own(function, source=""):
    return Frame(function, "jobs", "/srv/shop/jobs.py", source=source)


def of_library(module, function):
    return Frame(function, module, f"/srv/venv/lib/site-packages/{module.replace('.', '/')}.py")


def wrap(statement, kind, function):
    caught = ExceptionInfo("KeyError", frames=[own("handle"), own(function)], link="context")
    raised = ExceptionInfo(kind, frames=[own("handle", statement)])
    return ErrorRecord(message="it has failed", messages=["'net'"], exceptions=[raised, caught])


@pytest.mark.parametrize(
    "statement",
    ["raise make_error()", "raise self._fail(order)", "raise errors.internal(", "raise FAILED"],
)
def test_exception_from_a_helper_is_named_like_one_that_the_handler_builds(statement):
    names = [sign(wrap(statement, "ApiError", each)).name for each in ("total", "postage")]
    assert names == [
        sign(wrap("raise ApiError()", "ApiError", each)).name for each in ("total", "postage")
    ]
    assert names[0] != names[1]


@pytest.mark.parametrize(
    ("statement", "kind"),
    [("raise make_error(e.reason)", "AttributeError"), ("raise ApiError(int(text))", "ValueError")],
)
def test_crash_of_the_raise_statement_is_one_bug(statement, kind):
    assert sign(wrap(statement, kind, "total")).name == sign(wrap(statement, kind, "postage")).name


CELERY = "SoftTimeLimitExceeded", [of_library("celery.app.trace", "__protected_call__")]
RQ = "JobTimeoutException", [own("Worker.perform_job"), of_library("rq.job", "Job._execute")]
WRAPPERS = [own("ContextTask.__call__"), own("timed", "return function(*args, **kwargs)")]


def reach_limit(queue, *frames, **fields):
    kind, runner = queue
    frames = [*runner, *frames, of_library("billiard.pool", "soft_timeout_sighandler")]
    return ErrorRecord(
        message="after 2 seconds", exceptions=[ExceptionInfo(kind, frames=frames)], **fields
    )


@pytest.mark.parametrize("queue", [CELERY, RQ])
@pytest.mark.parametrize("wrappers", [[], WRAPPERS])
def test_time_limit_is_one_error_for_each_task(queue, wrappers):
    steps = [], [own("fetch")], [own("store"), of_library("requests.api", "get")]
    (export,) = {sign(reach_limit(queue, *wrappers, own("export"), *each)) for each in steps}
    assert export.title == f"{queue[0]}: the task reached its time limit in jobs.export"
    assert export.name != sign(reach_limit(queue, *wrappers, own("refresh"), own("fetch"))).name


def test_title_has_the_name_of_a_task_that_is_not_named_after_its_function():
    plain, named, alike = (
        sign(reach_limit(CELERY, own("export"), context={"task": {"name": name}}))
        for name in ("", "reports.nightly", "shop.jobs.export")
    )
    assert named.title == "SoftTimeLimitExceeded: reports.nightly reached its time limit in jobs.export"
    assert (named.name, alike) == (plain.name, plain)


@pytest.mark.parametrize(
    ("source", "link", "is_same"),
    [
        ("raise Failed()", "context", True),
        ("clean_up()", "cause", True),
        ("clean_up()", "context", False),
    ],
)
def test_wrapped_time_limit_is_the_same_error_but_a_crash_of_its_handler_is_not(source, link, is_same):
    caught = ExceptionInfo(CELERY[0], frames=[own("export"), own("fetch")], link=link)
    raised = ExceptionInfo("Failed", frames=[*CELERY[1], own("export", source)])
    wrapped = ErrorRecord(message="too slow", messages=[""], exceptions=[raised, caught])
    assert (sign(wrapped).name == sign(reach_limit(CELERY, own("export"))).name) is is_same


def test_title_of_a_failure_of_dagster_names_the_step():
    raised = ExceptionInfo("TypeError", frames=[of_library("dagster._core.storage", "dump_to_path")])
    record = ErrorRecord(
        message="no pickle", exceptions=[raised], fingerprint=["{{ default }}", "dagster", "load"]
    )
    assert sign(record).title == "TypeError: no pickle in step.load"
