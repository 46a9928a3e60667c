"""Records as people and their tools write them, on the socket and in `explain`."""

import io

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


def test_line_that_is_too_long_gets_one_answer_with_its_size(monkeypatch):
    size = 3 * preview.LINE_BYTES
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"x" * size + b"\n" + b"".join(LINES))))
    refusal, *records = preview.read_records()
    assert str(refusal) == f"line has {size} bytes: at most {preview.LINE_BYTES}"
    assert [record.message for record in records] == ["no paper"] * 3
