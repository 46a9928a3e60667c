"""Exceptions that only carry another one: groups, wrappers of frameworks, and answers of worker processes."""

import re

from msgspec.structs import replace

from aggregator.base import limits
from aggregator.output import ray
from aggregator.output.dask import read_repr
from aggregator.output.line_ends import ESCAPES
from aggregator.output.vllm import DEAD_ENGINE
from aggregator.records.record import ErrorRecord, bare_name, parse_traceback
from aggregator.signature.handlers import find_link, is_raised_for
from aggregator.signature.title import READ, is_cut_before

RAY_MESSAGES = 4  # Only this many messages of a record are parsed, so that it costs little.

_TRACEBACK = "Traceback (most recent call last):\n"
# PyTorch puts the traceback of a worker into the message.
_FROM_WORKER = re.compile(
    r"\A\s{0,4}(?:Caught \w{1,99} in [^\n]{1,99}\nOriginal |-- Process \d{1,9} terminated with the following error:\n)"
)
_WRAPPERS = frozenset(
    """
    AggregateException CompletionException ExceptionInInitializerError ExecutionException InvocationTargetException
    NestedServletException PrivilegedActionException ProcessRaisedException RetryError TargetInvocationException
    TypeInitializationException UncheckedExecutionException UndeclaredThrowableException UserCodeException
    """.split()  # noqa: SIM905
)
_CANCELLATIONS = ("CancelledError", "Cancelled")
# Such a type is itself the reason: `ReadTimeout: timed out` says more than its cause `TimeoutError: timed out`.
_NETWORK_FAILURE = re.compile(r"Connect|Timeout|SSL|Proxy")
_LETTER = re.compile(r"[^\W\d_]")
_NOTEBOOK_RUNNERS = ("PapermillExecutionError", "CellExecutionError")
# IPython writes the type above each traceback. A syntax error has no traceback.
_CELL_TYPE = re.compile(r"^(\w{1,99}+)(?= {1,99}+Traceback \(most|(?<=Error):)", re.MULTILINE)
_FIXED_TEXT = re.compile(
    r"(?i)\A(?:unhandled errors in a TaskGroup|Exceptions from Trio nursery|multiple (?:errors|exceptions)"
    r"|All promises were rejected|One or more errors occurred|(?:Request processing|Handler dispatch) failed"
    r"|Failed to execute \w{1,20}Runner|Caught \w{1,99} in |An error occurred while generating the dataset"
    r"|.{0,200}See (?:the )?inner exception|(?:fetch failed|null| ?\(\d{1,9} sub-exceptions?\))\Z)"
)


def with_worker_frames(record: ErrorRecord) -> ErrorRecord:
    """`record` with the exception of a worker process as a cause. A pool hands over its traceback only as text."""
    record = _without_waiting_request(_with_ray_worker(record))
    for index, exception in enumerate(record.exceptions):
        message = record.message_of(index)
        if message.startswith("Caught KeyError in ", 1):  # a KeyError shows the `repr` of its text
            message = read_repr(message)
        if _TRACEBACK not in message:
            continue
        if index and exception.type.endswith("RemoteTraceback"):
            return _add_cause(record, index, message.strip().strip('"'), None)
        if found := _FROM_WORKER.match(message):
            return _add_cause(record, index, message[found.end() :], found[0].removesuffix("Original "))
    return record


def _with_ray_worker(record: ErrorRecord) -> ErrorRecord:
    """The worker's exception replaces Ray's, so the name does not depend on who waited for the task."""
    quoting = [n for n in range(len(record.exceptions)) if ray.has_header(record.message_of(n))]
    for index in quoting[:RAY_MESSAGES]:
        lines = ray.restore_traceback(record.message_of(index))
        record = _add_cause(record, index, "\n".join(lines), None)
    return record


def _without_waiting_request(record: ErrorRecord) -> ErrorRecord:
    """vLLM raises one exception in all requests when its engine dies. Only a cause says more than its type."""
    chain: list[int] = []
    for index, exception in enumerate(record.exceptions):
        is_dead = bare_name(exception.type) in DEAD_ENGINE and exception.module.startswith("vllm")
        if (not chain and is_dead and exception.link != "context") or (
            chain and exception.link == "cause" and exception.parent == chain[-1]
        ):
            chain.append(index)
        elif exception.link == "member" and not is_dead and not exception.type.endswith("Group"):
            return record
    if not chain:
        return record
    dead, *causes = (record.exceptions[index] for index in chain)
    exceptions = [replace(dead, link="", parent=0, frames=[])]
    exceptions += [replace(cause, parent=parent) for parent, cause in enumerate(causes)]
    messages = [record.message_of(index) for index in chain[1:]]
    return replace(
        record,
        type=dead.type,
        message="vLLM's engine has died",
        messages=messages,
        exceptions=exceptions,
    )


def _add_cause(record: ErrorRecord, index: int, text: str, words: str | None) -> ErrorRecord:
    """The exception at `index` keeps `words` as its message. Without any, the cause takes its place."""
    trace = parse_traceback(text)
    if trace is None:
        return record
    exceptions = list(record.exceptions)
    messages = [record.message_of(number) for number in range(len(exceptions))]
    first, *others = trace.exceptions
    if words is None:
        carrier = exceptions[index]
        link = "cause" if carrier.type.endswith("RemoteTraceback") else carrier.link
        exceptions[index] = replace(first, link=link, parent=carrier.parent)
        if index == 0 and bare_name(record.type_name) == bare_name(carrier.type):
            record = replace(record, type=first.type)
        messages[index] = trace.messages[0]
    else:
        exceptions.append(replace(first, link="cause", parent=index))
        messages[index] = words.strip()
        messages.append(trace.messages[0])
        index = len(exceptions) - 1
    shift = len(exceptions) - 1
    exceptions += [
        replace(each, parent=each.parent + shift if each.parent else index) for each in others
    ]
    message, *messages = (messages + trace.messages[1:])[: limits.EXCEPTIONS]
    return replace(
        record, message=message, messages=messages, exceptions=exceptions[: limits.EXCEPTIONS]
    ).cut()


def unwrap_celery(record: ErrorRecord) -> ErrorRecord:
    """The exception whose traceback Celery quotes for a lost worker or a time limit. Only the title uses it."""
    if bare_name(record.type_name) != "ExceptionWithTraceback":
        return record
    trace = parse_traceback(record.message.strip().removeprefix('"""').partition('\n"""')[0])
    if trace is None:
        return record
    message, *messages = trace.messages
    type = trace.exceptions[0].type
    return replace(record, type=type, message=message, messages=messages, exceptions=trace.exceptions)


def unwrap_notebook(record: ErrorRecord) -> ErrorRecord:
    """The exception of the cell whose traceback papermill or nbclient quotes. Only the title uses it."""
    if not record.exceptions or bare_name(record.type_name) not in _NOTEBOOK_RUNNERS:
        return record
    text = ESCAPES.sub("", record.message)
    if not (kinds := _CELL_TYPE.findall(text)):
        return record
    _, found, message = text.rpartition(f"\n{kinds[-1]}:")  # A very long traceback has lost this line.
    exception = replace(record.exceptions[0], type=kinds[-1])
    return replace(
        record, type=kinds[-1], message=message.strip() if found else "", exceptions=[exception]
    )


def find_telling(record: ErrorRecord, where: str = "") -> int:
    """The index of the outermost exception that says what failed. `where` is the place that ends its title."""
    exceptions, index = record.exceptions, 0
    while inner := [
        each for each in range(index + 1, len(exceptions)) if exceptions[each].parent == index
    ]:
        # A group that was raised in a handler has a context beside its members.
        inner = [each for each in inner if find_link(exceptions, each) != "context"] or inner
        if not _gives_way(record, index, inner, where):
            break
        index = inner[0]
    return index


def _gives_way(record: ErrorRecord, index: int, inner: list[int], where: str) -> bool:
    """Whether the first of the `inner` exceptions gives a better title than the exception at `index`."""
    outer, first = record.exceptions[index], record.exceptions[inner[0]]
    message, reason = record.message_of(index), record.message_of(inner[0])
    if find_link(record.exceptions, inner[0]) == "context":
        return is_raised_for(outer, first) and _buries_reason(
            outer.type, message, first.type, reason, where
        )
    if first.link == "member" and (len(inner) == 1 or not message):
        return True
    # A time limit says more than the cancellation that it causes.
    if bare_name(first.type) in _CANCELLATIONS:
        return False
    repeats_type = bare_name(message.partition(": ")[0]) == bare_name(first.type)
    is_wrapper = bare_name(outer.type) in _WRAPPERS or _FIXED_TEXT.match(message)
    is_silent = not message and reason
    if repeats_type or is_wrapper or is_silent:
        return True
    return first.link != "member" and _buries_reason(outer.type, message, first.type, reason, where)


def _buries_reason(kind: str, message: str, inner_kind: str, reason: str, where: str) -> bool:
    """Whether a message only repeats the `reason` of an inner exception, or has it where a title cannot show it."""
    reason = reason.strip()
    before, found, after = message.partition(reason) if _LETTER.search(reason) else ("", "", "")
    if not found:
        return False
    if not _LETTER.search((before + after).replace(bare_name(inner_kind), "")):
        return not _NETWORK_FAILURE.search(kind)
    # A sentence may have one or two words of the reason by chance, unless they follow a colon or the like.
    is_quoted = len(reason.split()) > 2 or before.rstrip(" ").endswith((":", "-", "(", "[", "\n"))
    return is_quoted and is_cut_before(kind, message[: len(before) + 2 * READ], reason[:READ], where)
