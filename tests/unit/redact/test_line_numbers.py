"""A source file with a name such as `tokens.py` keeps its line numbers in text that leaves the fleet."""

import pytest

from aggregator.redact import redact_strictly, redact_text


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        "till/tokens.py:2 in cents",
        "test_auth.py:12: AssertionError",
        "at read (/app/auth.js:12:5)",
        "keys.rb:2:in 'read'",
        "\t/app/token.go:42 +0x1d",
        "at a.B.c(TokenStore.java:12)",
    ],
)
def test_position_stays_for_readers_but_not_where_it_could_rename_an_error(text):
    assert redact_strictly(text) == text
    assert "[redacted]" in redact_text(text)


@pytest.mark.parametrize("text", ["secrets.py:3:Zebra7Horse", "token.py:84712093", "db.password:84712"])
def test_secret_after_such_a_name_is_still_hidden(text):
    assert redact_strictly(text) == text.partition(":")[0] + ":[redacted]"
