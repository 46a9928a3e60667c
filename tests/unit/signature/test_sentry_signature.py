"""The same exception has the same signature, whether `sentry-sdk` or our own library reports it."""

import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import idna
import msgspec
import pytest
import sentry_sdk
from sentry_sdk.envelope import Envelope
from sentry_sdk.transport import Transport
from starlette.exceptions import HTTPException

from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from tests.unit.client.test_client_wire import built

ORDER = {"id": 17}


def plain() -> None:
    raise ValueError("order 17 was not paid")


def without_message() -> None:
    raise ValueError


def cause() -> None:
    try:
        plain()
    except ValueError as error:
        raise RuntimeError("cannot deliver order 17") from error


def cause_on_several_lines() -> None:
    try:
        plain()
    except ValueError as error:
        raise RuntimeError(
            "cannot deliver an order that was not paid, because nobody knows where it is (order 17)"
        ) from error


def causes_of_causes() -> None:
    try:
        cause()
    except RuntimeError as error:
        raise OSError("the shop is closed") from error


def context() -> None:
    try:
        plain()
    except ValueError:
        raise RuntimeError("no answer from server")  # noqa: B904


def without_context() -> None:
    try:
        plain()
    except ValueError:
        raise RuntimeError("cannot deliver order 17") from None


def group() -> None:
    errors: list[Exception] = []
    for raises in (plain, cause, key_in_source):
        try:
            raises()
        except Exception as error:
            errors.append(error)
    raise ExceptionGroup("two of three failed", [errors[0], ExceptionGroup("more", errors[1:])])


def key_in_source() -> None:
    print(ORDER["price"])


def key_in_variable() -> None:
    name = "price"
    print(ORDER[name])


class Cart:
    def total(self) -> float:
        return self.price(17)

    def price(self, number: int) -> float:
        raise LookupError(f"product {number} has no price")

    @classmethod
    def load(cls) -> None:
        raise LookupError("there is no cart")


@dataclass
class Product:
    number: int

    def show(self) -> str:
        return f"{self.number:x y}"


def missing_module() -> None:
    import nothing.there  # type: ignore  # noqa: F401


def missing_command() -> None:
    subprocess.run(["no-such-command", "17"], check=True)


def frames_of_standard_library() -> None:
    json.loads("{]")


def frames_of_a_library() -> None:
    idna.encode("")


def recursion() -> None:
    recursion()


def comprehension() -> list[float]:
    return [17 / each for each in (1, 0)]


def generator() -> float:
    return sum(17 / each for each in (1, 0))


def inner_function() -> None:
    def deliver() -> None:
        raise ValueError("order 17 is too heavy")

    deliver()


class ShopError(Exception):
    """Its type belongs to this module."""


def own_type() -> None:
    raise ShopError("order 17")


def answer_of_starlette() -> None:
    raise HTTPException(503, "the shop is busy")


CASES: tuple[Callable[[], object], ...] = (
    plain,
    without_message,
    cause,
    cause_on_several_lines,
    causes_of_causes,
    context,
    without_context,
    group,
    key_in_source,
    key_in_variable,
    Cart().total,
    Cart.load,
    Product(17).show,
    missing_module,
    missing_command,
    frames_of_standard_library,
    frames_of_a_library,
    recursion,
    comprehension,
    generator,
    inner_function,
    own_type,
    answer_of_starlette,
)


class Recorder(Transport):
    """Keeps the last envelope."""

    def capture_envelope(self, envelope: Envelope) -> None:
        (item,) = envelope.items
        self.event = json.loads(item.get_bytes())


def sent_by_sentry(error: BaseException, **options: Any) -> dict[str, Any]:
    """The event that `sentry-sdk` sends."""
    recorder = Recorder()
    client = sentry_sdk.Client(
        dsn="http://key@localhost/1", transport=recorder, default_integrations=False, **options
    )
    with sentry_sdk.new_scope() as scope:
        scope.set_client(client)
        sentry_sdk.capture_exception(error)
    return recorder.event


def catch(raises: Callable[[], object]) -> BaseException:
    with pytest.raises(BaseException) as caught:  # noqa: PT011 - any exception
        raises()
    return caught.value


def names(error: BaseException) -> list[tuple[str, str]]:
    """Signature and group, first by our library and then by Sentry's."""
    records = (msgspec.convert(built(error), ErrorRecord), read_event(sent_by_sentry(error)))
    return [(signed.name, signed.group) for signed in map(sign, records)]


@pytest.mark.long
@pytest.mark.parametrize("raises", CASES, ids=lambda each: each.__qualname__)
def test_both_libraries_give_an_exception_the_same_signature(raises: Callable[[], object]) -> None:
    ours, theirs = names(catch(raises))
    assert theirs == ours


@pytest.mark.long
@pytest.mark.parametrize("raises", [frames_of_standard_library, frames_of_a_library])
def test_signatures_are_the_same_without_frames_of_the_program(raises: Callable[[], object]) -> None:
    error = catch(raises)
    while error.__traceback__ and error.__traceback__.tb_frame.f_globals["__name__"] == __name__:
        error = error.with_traceback(error.__traceback__.tb_next)
    assert error.__traceback__
    ours, theirs = names(error)
    assert theirs == ours
    assert ours != names(catch(raises))[0]
