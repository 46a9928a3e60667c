"""Without a confirmation, the library ignores only those values that never change the name of an error."""

import json
import re
from pathlib import Path
from random import Random

import pytest

from aggregator.client.likeness import strip_numbers
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign

REAL_MESSAGES = Path(__file__).parents[2] / "causes/blind.jsonl"
NUMBERS = ("0", "1", "8", "28", "256", "404", "503", "1054", "98765432")


@pytest.mark.long
def test_real_messages_that_are_alike_have_one_name():
    random, compared = Random(1), 0
    for line in REAL_MESSAGES.read_text().splitlines():
        message = json.loads(line)["text"]
        for number in list(re.finditer(r"\d+", message))[:8]:
            for other in random.sample(NUMBERS, 3):
                changed = message[: number.start()] + other + message[number.end() :]
                if strip_numbers(changed) == strip_numbers(message):
                    compared += 1
                    names = {sign(ErrorRecord(message=each)).name for each in (message, changed)}
                    assert len(names) == 1, (message, changed)
    assert compared > 100


@pytest.mark.parametrize(
    "message",
    ["sha-{}", "column 'a {}'", "[WinError {}] no", "got 40{}", "HTTP/1.{} failed", "with base {}: 'x'"],
)
def test_numbers_that_may_name_an_error_stay(message):
    assert strip_numbers(message.format(1)) != strip_numbers(message.format(4))


@pytest.mark.parametrize(
    "message",
    [
        "order {}.",
        "can't get /orders/{}/lines",
        "after 1.{} s",
        "id=4000000{}-0000-4000-8000-000000000000",
    ],
)
def test_other_numbers_are_removed(message):
    assert strip_numbers(message.format(1)) == strip_numbers(message.format(4))
