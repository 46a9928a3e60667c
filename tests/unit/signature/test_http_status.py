"""An HTTP status tells errors apart. Other numbers do not."""

from http import HTTPStatus

import pytest

from aggregator.base.steps import finish
from aggregator.grouping.patterns.book import PatternBook
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from aggregator.signature.templates import describe_codes
from aggregator.state.patterns import Pattern

STATUSES = (401, 404, 503)


def fill(text, status):
    return ErrorRecord(message=text.replace("@", str(status)).replace("$", HTTPStatus(status).phrase))


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        "shard 500: the store answered HTTP @",
        "got HTTP/1.1 @.",
        "Request failed with status code @",
        "upload failed (status_code=@)",
        'the store said {"statusCode": @}',
        "Server returned HTTP response code: @ for URL: https://store.example/a",
        "Client error '@ $' for url 'https://store.example/a'",
        "@, message='$', url='https://store.example/a'",
        '<HttpError @ when requesting https://store.example/a returned "no">',
        "the upload of the nightly archive to the store in the north " * 3 + "gave status @",
    ],
)
def test_status_counts_in_name_and_title(text):
    signed = {status: sign(fill(text, status)) for status in STATUSES}
    assert len({each.name for each in signed.values()}) == 3
    assert all(str(status) in each.title for status, each in signed.items()), signed


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        "HTTP Error @: $",
        "@ Client Error: $ for url: https://store.example/a",
        "exit status @",
        "the tool exited with status @",
        "Command 'x' returned non-zero exit status @.",
        "order @ not found",
        "cannot read https://store.example/status/@?status=@",
        "HTTP @ ms",
        "status @0",
    ],
)
def test_other_numbers_and_messages_with_the_phrase_keep_their_names(text):
    assert [describe_codes(fill(text, status), 0) for status in STATUSES] == [[]] * 3


@pytest.mark.parametrize("values", [STATUSES, ("KeyError('a')", "OSError(5, 'a')", "OSError(28, 'a')")])
def test_status_or_exception_splits_a_log_call_of_an_sdk(values):
    calls = [[name, value] for name in ("ann", "bob") for value in values]
    events = [{"logentry": {"message": "upload for %s: HTTP %s", "params": each}} for each in calls]
    assert len({sign(read_event(each)).name for each in events}) == 3


def test_earlier_pattern_matches_any_status_and_a_new_one_only_its_own():
    def read(status):
        return finish(read_statement(fill("upload for ann gave HTTP @", status), "mill"))[1]

    for learned_from, matches in ((200, [401, 404, 503]), (404, [404])):
        pattern = Pattern("upload for * gave HTTP <n>", "", "mill", "Error", read(learned_from).frames)
        assert [each for each in STATUSES if PatternBook([pattern]).find(read(each))] == matches
