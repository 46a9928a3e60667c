"""Records as people and their tools write them, on the socket and in `explain`."""

import io

import pytest

from node.cli.errors import preview
from tests.integration.kit import ingesting

LINES = (
    b'\xef\xbb\xbf{"message":"no paper"}\r\n',
    b'\n  {"message":"no paper","release":null}\n',
    b'{"message":"no paper","severity":"Low","count":2.0}\n',
)


async def test_socket_accepts_them(tmp_path):
    async with ingesting(tmp_path) as node:
        for line in LINES:
            talker = await node.talk()
            await talker.stream.send_all(line)
            assert (await talker.line())["ack"] == 1
        assert node.counts() == {"Error: no paper": 4}


def give_input(monkeypatch, data):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BufferedReader(io.BytesIO(data))))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_explain_reads_a_file_with_a_byte_order_mark(monkeypatch, encoding):
    give_input(monkeypatch, '\ufeff\r\n{"message":"Größe"}\r\n{"message":"上"}'.encode(encoding))
    assert [record.message for record in preview.read_records()] == ["Größe", "上"]


def test_explain_refuses_only_the_record_that_is_not_utf8(monkeypatch):
    give_input(monkeypatch, b'{"message":"Gr\xf6\xdfe"}\n' + LINES[2])
    refusal, record = preview.read_records()
    assert str(refusal).startswith("not a record")
    assert record.message == "no paper"


def test_line_that_is_too_long_gets_one_answer_with_its_size(monkeypatch):
    size = 3 * preview.LINE_BYTES
    give_input(monkeypatch, b"x" * size + b"\n" + b"".join(LINES))
    refusal, *records = preview.read_records()
    assert str(refusal) == f"line has {size} bytes: at most {preview.LINE_BYTES}"
    assert [record.message for record in records] == ["no paper"] * 3
