"""Both wire formats are equivalent, and the node understands the records that the client builds."""

import json
import sys
from typing import Any

import pytest

from aggregator.base import limits
from aggregator.client.build import Builder
from aggregator.client.capture import Capture, LogLine
from aggregator.client.connection import Codec, JsonLines, MessagePack, encode_record
from aggregator.client.settings import Settings
from aggregator.records import record
from tests.unit.factories import taken

CODECS: list[Codec] = [MessagePack(), JsonLines()]
SETTINGS = Settings(service="shop", release="1.2", environ={})


@pytest.fixture(params=CODECS, ids=["msgpack", "json"])
def codec(request: pytest.FixtureRequest) -> Codec:
    return request.param


def body(codec: Codec, frame: bytes) -> bytes:
    return frame[4:] if isinstance(codec, MessagePack) else frame


def built(exc: BaseException, **given: Any) -> dict[str, Any]:
    chain = taken(exc)
    capture = Capture("id-1", 1_700_000_000.25, "MainThread", chain[0].message, type(exc).__qualname__)
    capture.chain = chain
    for name, value in given.items():
        setattr(capture, name, value)
    return Builder(SETTINGS).record(capture)


def raised() -> ValueError:
    try:
        raise ValueError("no such user: password=hunter2hunter2")
    except ValueError as exc:
        exc.__cause__ = KeyError("u")
        return exc


def test_messages_in_pieces_are_decoded_in_both_formats(codec: Codec) -> None:
    messages: list[dict[str, Any]] = [{"ack": n, "refused": [], "text": "é"} for n in range(5)]
    stream = b"".join(codec.frame(message) for message in messages)
    buffer, got = bytearray(), list[dict[str, Any]]()
    for start in range(0, len(stream), 7):
        buffer += stream[start : start + 7]
        got += codec.split(buffer)
    assert got == messages


def test_invalid_messages_are_an_error(codec: Codec) -> None:
    for garbage in (
        b"\xff\xff\xff\xff\n",
        b"\x00\x00\x00\x01\xc1\n",
        b"\xff" * (limits.FRAME_BYTES + 5),
    ):
        with pytest.raises(ValueError):  # noqa: PT011 - the kind depends on the library
            codec.split(bytearray(garbage))


def test_text_that_is_no_unicode_can_be_sent(codec: Codec) -> None:
    assert codec.load(codec.frame({"message": "a\udcff"})) == {"message": "a?"}


def test_the_node_reads_what_the_client_builds(codec: Codec) -> None:
    frame = encode_record(
        codec, {"seq": 1, **built(raised(), severity="high", fingerprint=["a"], count=3, handled=True)}
    )
    got = record.decode(body(codec, frame), json=isinstance(codec, JsonLines))
    assert (got.type, got.service, got.release, got.count, got.severity) == (
        "ValueError",
        "shop",
        "1.2",
        3,
        "high",
    )
    assert [one.type for one in got.exceptions] == ["ValueError", "KeyError"]
    assert got.exceptions[0].frames[-1].function == "raised"
    assert got.messages == ["'u'"]
    assert got.time == 1_700_000_000.25
    assert "hunter2" not in str(got)


def test_an_exception_without_text_has_a_type() -> None:
    assert (
        record.decode(body(CODECS[0], CODECS[0].frame(built(AssertionError())))).type_name
        == "AssertionError"
    )


@pytest.mark.long
def test_oversized_record_loses_its_least_important_parts(codec: Codec) -> None:
    huge = {str(n): "x" * 4_000 for n in range(150)}
    frame = encode_record(codec, {"seq": 1, **built(raised(), context=huge, logs=["y" * 1_900] * 1_000)})
    assert len(frame) <= limits.FRAME_BYTES
    got = record.decode(body(codec, frame), json=isinstance(codec, JsonLines))
    assert got.exceptions[0].frames
    assert 0 < len(got.logs) <= 20
    assert got.context["python"]


@pytest.mark.long
def test_a_chain_with_thousands_of_long_frames_is_still_sent(codec: Codec) -> None:
    names = {"function": "f" * 200, "module": "m" * 200, "file": "é" * 200}
    variables = {f"name {number}": "v" * limits.NAME_CHARS for number in range(limits.VARIABLES)}
    frames = [{**names, "line": number, "variables": variables} for number in range(200)]
    chain = [{"type": "ValueError", "module": "", "frames": frames}] * limits.EXCEPTIONS
    frame = encode_record(codec, {"seq": 1, "message": "m", "exceptions": chain, "messages": ["m"] * 31})
    got = record.decode(body(codec, frame), json=isinstance(codec, JsonLines))
    assert (got.message, len(got.exceptions), len(got.exceptions[0].frames)) == ("m", 1, 20)


def test_names_that_are_no_text_lose_no_error() -> None:
    settings = Settings({}, service=7, release=1.4)
    got = Builder(settings).record(Capture("id-1", 0.0, "t", "m", "ValueError"))
    assert (got["service"], got["release"]) == ("7", "1.4")


@pytest.mark.parametrize("release", ["7.1.0\n", b"7.1.0\n", b"\xef\xbb\xbf7.1.0\r\n", " 7.1.0 "])
def test_a_release_from_a_file_or_a_command_is_trimmed(release) -> None:
    got = Builder(Settings({}, release=release)).record(Capture("id-1", 0.0, "t", "m", "ValueError"))
    assert got["release"] == "7.1.0"


def test_record_that_cannot_be_shortened_enough_is_an_error(codec: Codec) -> None:
    with pytest.raises(ValueError, match="does not fit"):
        encode_record(
            codec, {"message": "m", "exceptions": [{"frames": [{"file": "x" * limits.FRAME_BYTES}]}]}
        )


def test_record_contains_own_frames_and_selected_library_frames() -> None:
    frames = built(raised())["exceptions"][0]["frames"]
    assert "in_app" not in frames[0]
    with pytest.raises(json.JSONDecodeError) as caught:
        json.loads("{")
    assert built(caught.value)["exceptions"][0]["frames"][-1]["in_app"] is False


def test_repeated_error_has_the_same_stack() -> None:
    builder = Builder(SETTINGS)
    captures: list[Capture] = []
    for number in (1, 2):
        capture = Capture(f"id-{number}", 0.0, "t", "m", "ValueError")
        capture.chain = taken(raised())
        captures.append(capture)
    first, second = (builder.record(capture)["exceptions"] for capture in captures)
    assert first == second


def test_secrets_are_removed_from_every_part_of_a_record() -> None:
    token = "ghp_" + "aB3" * 12
    exc = RuntimeError(f"bad {token}")
    exc.add_note(token)
    context = {
        "deep": [{"text": token}],
        "api_key": "k" * 20,
        token: 1,
        "env": {"MY_TOKEN": "abcdefgh"},
    }
    got = built(exc, context=context, logs=[f"log {token}"], fingerprint=[token], type=f"T{token}")
    assert token not in str(got)
    assert "k" * 20 not in str(got)
    assert "abcdefgh" not in str(got)


def test_key_over_several_log_lines_is_removed() -> None:
    lines = [
        "-----BEGIN PRIVATE KEY-----",
        "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIB",
        "-----END PRIVATE KEY-----",
    ]
    assert "MIIE" not in str(built(raised(), logs=lines)["logs"])


def test_secret_of_the_environment_leaves_the_process_in_no_field(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    builder = Builder(SETTINGS)
    monkeypatch.setenv("DB_PASSWORD", "Summer2026!")  # as `load_dotenv()` does after `install()`
    capture = Capture("id-1", 0.0, "MainThread", "cannot log in with Summer2026!", "LoginError")
    continued = [
        LogLine(0.0, "INFO", "shop", each, None, sys._getframe())
        for each in ("curl \\", "-d Summer2026! -u a:b")
    ]
    capture.logs = continued
    capture.stack_trace = ["connect('app', 'Summer2026!')"]
    capture.context = {"arguments": ["app", "Summer2026!"]}
    sent = builder.record(capture)
    assert sent["message"] == "cannot log in with [redacted]"
    assert "Summer" not in json.dumps(sent)
