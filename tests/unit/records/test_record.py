"""A record is cut to its limits, so that it stays cheap and no cache keeps a long text."""

import re
import tracemalloc
from itertools import product
from types import SimpleNamespace
from typing import Any, cast

import msgspec
import pytest

from aggregator.base import limits
from aggregator.records.record import BadRecord, ErrorRecord, ExceptionInfo, Frame, decode, encode
from node.ingest import messages
from node.ingest.known_errors import KnownErrors

LONG = "x" * 200_000


def texts(value: object) -> list[str]:
    """All texts in plain data, without quotes."""
    return re.findall(r'"([^"]*)"', msgspec.json.encode(value).decode())


def test_names_in_a_record_are_cut_and_not_refused() -> None:
    frame = Frame(function=LONG, module=LONG, file=LONG, source=LONG)
    record = ErrorRecord(
        message="a", exceptions=[ExceptionInfo(LONG, LONG, frames=[frame])], id=LONG, time=LONG
    )
    kept = decode(encode(record))
    assert {len(text) for text in texts(msgspec.to_builtins(kept))} >= {limits.NAME_CHARS}
    assert max(len(text) for text in texts(msgspec.to_builtins(kept))) == limits.NAME_CHARS


def test_messages_and_log_lines_are_bounded() -> None:
    record = decode(encode(ErrorRecord(message="a", messages=[LONG, LONG, "root cause"], logs=[LONG])))
    assert sum(map(len, record.messages)) <= limits.MESSAGES_CHARS
    assert record.messages[2] == "root cause"
    assert len(record.logs[0]) == limits.LOG_LINE_CHARS


def test_too_many_frames_keep_the_innermost_of_each_exception() -> None:
    frames = [Frame(function=f"f{n}") for n in range(limits.FRAMES)]
    record = ErrorRecord(message="a", exceptions=[ExceptionInfo("A", frames=frames)] * limits.EXCEPTIONS)
    kept = decode(encode(record)).exceptions
    assert len(kept) == limits.EXCEPTIONS
    assert sum(len(each.frames) for each in kept) <= limits.ALL_FRAMES
    assert {each.frames[-1].function for each in kept} == {f"f{limits.FRAMES - 1}"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("exceptions", "frames", "reason"),
    [(1, 200_000, "frames: at most 200"), (1_000, 200, "exceptions: at most 32")],
)
def test_a_huge_stack_is_refused_before_it_is_built(exceptions: int, frames: int, reason: str) -> None:
    # with this word, the node also decodes the stack to look for a repeat
    stack = [ExceptionInfo("variables", frames=[Frame()] * frames)] * exceptions
    data = memoryview(encode(ErrorRecord(message="a", exceptions=stack)))
    tracemalloc.start()
    try:
        with pytest.raises(BadRecord, match=reason):
            KnownErrors().find(messages.decode(data), data, json=False, user=0)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 20 * len(data)


def test_earlier_copies_of_a_field_in_a_large_record_are_not_read() -> None:
    """Reading them would refuse the record, because they have the wrong type."""
    frames, times = '"frames":[5],' * 4_000, '"time":[],' * 1_000
    stack = f'[{{"type":"E",{frames}"frames":[{{"variables":{{"a":"%d"}}}}]}}]'
    known, found = KnownErrors(), list[object]()
    for number in (1, 2):
        data = memoryview(f'{{"message":"a",{times}"time":7.5,"exceptions":{stack % number}}}'.encode())
        sent = messages.decode_json(data)
        assert (sent.time, sent.count, len(sent.messages)) == (7.5, 1, 0)
        found.append(known.find(sent, data, json=True, user=0))
    assert found[0] is found[1]


@pytest.mark.long
def test_local_variables_are_bounded_in_number_and_length() -> None:
    frame = Frame(variables={f"{n}{LONG}": LONG for n in range(limits.VARIABLES + 1)})
    record = ErrorRecord(message="a", exceptions=[ExceptionInfo("A", frames=[frame])])
    kept = decode(encode(record)).exceptions[0].frames[0].variables
    assert len(kept) == limits.VARIABLES
    assert {len(text) for text in (*kept, *kept.values())} == {limits.NAME_CHARS}


def test_long_names_of_environment_and_user_are_refused() -> None:
    for name, most in {"environment": limits.NAME_CHARS, "user": limits.USER_CHARS}.items():
        sent = {"message": "a", name: "x" * most}
        assert msgspec.to_builtins(decode(msgspec.msgpack.encode(sent))) == sent
        with pytest.raises(BadRecord, match=f"{name} has {most + 1} characters: at most {most}"):
            decode(msgspec.msgpack.encode(sent | {name: "x" * (most + 1)}))


def test_a_record_of_ordinary_size_is_not_changed() -> None:
    frames = [Frame("main", "app", "/srv/app.py", 3, True, "run()", {"order": "None"})] * limits.FRAMES
    record = ErrorRecord(
        message="a", messages=["b"], exceptions=[ExceptionInfo("A", frames=frames)], logs=["c"]
    )
    assert decode(encode(record)) == record


@pytest.mark.parametrize("json", [False, True])
def test_only_a_context_with_too_many_lists_is_left_out(json: bool) -> None:
    codec = msgspec.json if json else msgspec.msgpack
    crowded = decode(codec.encode({"message": "a", "context": {"a": [[]] * 80_000}}), json=json)
    assert (crowded.message, list(crowded.context)) == ("a", ["[cut]"])
    logs = ["[一" * 1_000] * 50  # these bytes could start lists
    kept = decode(codec.encode({"message": "a", "logs": logs, "context": {"a": [1]}}), json=json)
    assert (kept.logs, kept.context) == (logs, {"a": [1]})


def test_large_map_with_keys_that_may_collide_is_left_out() -> None:
    colliding = dict.fromkeys(product((-1, -2), repeat=8), 0)  # these keys have the same hash
    kept = {"small": {404: 1}, "names": {str(n): [n] for n in range(500)}, "text": "x" * 1_000}
    context = {**kept, "a": [{"b": colliding}], "numbers": dict.fromkeys(range(500), 0)}
    record = decode(encode(ErrorRecord(message="a", context=context)))
    assert record.context == {**kept, "a": [{"b": "[cut]"}], "numbers": "[cut]"}


def test_large_context_keeps_fewer_levels_because_each_level_is_read_again() -> None:
    def decode_context(text: str) -> object:
        context = {"a": [[[[[text]]]]], "b": dict.fromkeys("abcdefghijklmnop", 0)}
        return decode(encode(ErrorRecord(message="a", context=context))).context["a"]

    assert decode_context(LONG[:30_000]) == [[[[[LONG[:30_000]]]]]]
    assert decode_context(LONG) == [[[["[cut]"]]]]


@pytest.mark.long
def test_large_stack_is_signed_in_several_steps() -> None:
    frames = [Frame(file=f"/a/{'1.' * 118}{number}") for number in range(limits.FRAMES)]
    data = memoryview(encode(ErrorRecord(message="a", exceptions=[ExceptionInfo("E", frames=frames)])))
    known, one_step = KnownErrors(), cast("Any", SimpleNamespace(take=next))
    steps = 1
    while not known.prepare(messages.decode(data), data, False, 0, one_step):
        steps += 1
    assert steps > limits.FRAMES // 32


@pytest.mark.parametrize("fields", [{"message": LONG[:8_000]}, {"message": "a", "context": {"a": LONG}}])
def test_long_message_or_context_is_signed_in_several_steps(fields: dict[str, Any]) -> None:
    data, one_step = memoryview(encode(ErrorRecord(**fields))), cast("Any", SimpleNamespace(take=next))
    assert not KnownErrors().prepare(messages.decode(data), data, False, 0, one_step)


@pytest.mark.long
@pytest.mark.parametrize("users", [1, 100])
def test_many_large_stacks_that_take_turns_are_all_signed(users: int) -> None:
    stack = [ExceptionInfo("E", frames=[Frame(file="x" * 250)] * limits.FRAMES)]
    waiting = {n: memoryview(encode(ErrorRecord(message=str(n), exceptions=stack))) for n in range(100)}
    known, one_step = KnownErrors(), cast("Any", SimpleNamespace(take=next))
    for _ in range(200):
        for number, data in list(waiting.items()):
            if known.prepare(messages.decode(data), data, False, number % users, one_step):
                del waiting[number]
    assert len(waiting) == 0


def test_stack_traces_keep_errors_apart_beside_an_empty_list_of_exceptions() -> None:
    known, signatures = KnownErrors(), set[str]()
    for kind in ("KeyError", "OSError"):
        trace = f'Traceback (most recent call last):\n  File "a.py", line 1, in pay\n{kind}: gone\n'
        data = memoryview(
            msgspec.msgpack.encode({"message": "a", "exceptions": [], "stack_trace": trace})
        )
        signatures.add(known.find(messages.decode(data), data, json=False, user=0).template.signature)
    assert len(signatures) == 2
