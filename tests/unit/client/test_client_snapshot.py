"""The client reads frames, causes and messages from an exception."""

from aggregator.base import limits
from aggregator.client.capture import ExceptionSnapshot, follow_chain, hash_places, read_message
from tests.unit.factories import taken


def caught(function: object, *args: object) -> BaseException:
    assert callable(function)
    try:
        function(*args)
    except BaseException as exc:
        return exc
    raise AssertionError("nothing was raised")


def fail(message: str = "boom") -> None:
    raise ValueError(message)


def links(chain: list[ExceptionSnapshot]) -> list[tuple[str, str, int]]:
    return [(taken.type.__name__, taken.link, taken.parent) for taken in chain]


def test_frames_run_from_the_outermost_to_the_one_that_raised() -> None:
    (one,) = taken(caught(fail))
    assert [code.co_name for code, *_ in one.frames] == ["caught", "fail"]
    assert one.frames[1][2] == __name__
    assert one.frames[1][1] == fail.__code__.co_firstlineno + 1


def test_a_cause_hides_the_context() -> None:
    def main() -> None:
        try:
            fail()
        except ValueError:
            try:
                raise KeyError("k")
            except KeyError as cause:
                raise TypeError("t") from cause

    assert links(taken(caught(main))) == [
        ("TypeError", "", 0),
        ("KeyError", "cause", 0),
        ("ValueError", "context", 1),
    ]


def test_a_suppressed_context_is_left_out() -> None:
    def main() -> None:
        try:
            fail()
        except ValueError:
            raise TypeError("t") from None

    assert links(taken(caught(main))) == [("TypeError", "", 0)]


def test_groups_keep_the_order_of_their_members() -> None:
    inner = ExceptionGroup("inner", [KeyError("k"), OSError("o")])
    group = ExceptionGroup("outer", [ValueError("v"), inner])
    group.__cause__ = TypeError("t")
    assert links(taken(group)) == [
        ("ExceptionGroup", "", 0), ("ValueError", "member", 0), ("ExceptionGroup", "member", 0),
        ("KeyError", "member", 2), ("OSError", "member", 2), ("TypeError", "cause", 0),
    ]  # fmt: skip


def test_a_cycle_of_causes_is_followed_once() -> None:
    first, second = ValueError("1"), ValueError("2")
    first.__cause__, second.__cause__ = second, first
    assert len(taken(first)) == 2


def test_a_long_chain_and_a_wide_group_are_bounded() -> None:
    exc = ValueError("0")
    for number in range(100):
        following = ValueError(str(number))
        following.__cause__ = exc
        exc = following
    assert len(taken(exc)) == limits.EXCEPTIONS
    assert (
        len(taken(ExceptionGroup("g", [ValueError(str(n)) for n in range(1000)]))) == limits.EXCEPTIONS
    )


def test_a_recursion_a_thousand_deep_keeps_both_ends() -> None:
    def recurse(depth: int) -> None:
        if depth == 0:
            fail()
        recurse(depth - 1)

    (one,) = taken(caught(recurse, 800))
    names = [code.co_name for code, *_ in one.frames]
    assert len(names) == limits.FRAMES
    assert (names[0], names[1], names[-2], names[-1]) == ("caught", "recurse", "recurse", "fail")
    assert one.left_out == 803 - limits.FRAMES


def test_frames_are_omitted_if_stack_traces_are_disabled() -> None:
    assert taken(caught(fail), frames=False)[0].frames == []


def test_errors_from_the_same_lines_have_the_same_hash() -> None:
    def first(message: str) -> None:
        raise ValueError(message)

    def second(kind: type[Exception]) -> None:
        try:
            fail()
        except ValueError as cause:
            raise kind("x") from cause

    def recurse(depth: int) -> None:
        if depth == 0:
            fail()
        recurse(depth - 1)

    def places(function: object, *args: object) -> int:
        return hash_places(follow_chain(caught(function, *args)))

    assert places(first, "a") == places(first, "b")
    assert places(recurse, 50) == places(recurse, 300)
    assert (
        len({places(first, "a"), places(fail), places(second, KeyError), places(second, OSError)}) == 4
    )


class Raises(Exception):
    def __str__(self) -> str:
        raise RuntimeError("no text for you")


class BadRepr:
    def __repr__(self) -> str:
        raise RuntimeError("no repr")


def test_message_is_the_text_of_the_exception_or_a_placeholder() -> None:
    messages: dict[Exception, str] = {
        Raises(): "<Raises whose text cannot be shown>",
        ValueError(BadRepr()): "<ValueError whose text cannot be shown>",
        ValueError(): "",
        KeyError("id"): "'id'",
        FileNotFoundError(2, "No such file", "x"): "[Errno 2] No such file: 'x'",
    }
    assert [read_message(exception) for exception in messages] == list(messages.values())


def test_notes_of_an_exception_are_recorded() -> None:
    exception = ValueError("v")
    exception.add_note("look here")
    assert taken(exception)[0].notes == ["look here"]
