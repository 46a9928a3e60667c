"""The source line tells values, which never split an error, from reasons, which always do."""

import pytest

from aggregator.base.steps import finish
from aggregator.publishing.titles import publish_title
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from aggregator.signature.reasons import lift_sentence
from aggregator.signature.source import find_formats

NAMES = (
    "amber",
    "amber-homework-2",
    "school/birch-7f3a9c1e",
    "2026-cedar",
    "ORD-17",
    "#general-2",
    "17",
)
COLUMNS = (
    "price, weight",
    "weight, price",
    "colour",
    "size2, weight",
    "Unit price, zip code",
    "zip code",
    ", ".join(["weight"] * 20),
)
CODES = ("wrong_credentials", "too_many", "103", "114", "E1001", "E1002", "auth/user-disabled", "-32601")
SENTENCES = ("The credentials are wrong", "Too many attempts were made", "Access Denied")


def raise_error(message, source="raise error", kind="ApiError", file="/srv/shop/client.py"):
    frame = Frame("call", "client", file, source=source)
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=[frame])])


def count(source, text, values, **options):
    return len({sign(raise_error(text.format(each), source, **options)).name for each in values})


@pytest.mark.parametrize(
    ("source", "text", "values"),
    [
        ('raise Gone(f"no client for {repository}")', "no client for {}", NAMES),
        ('raise Gone("no client for %s here" % name)', "no client for {} here", NAMES),
        ('raise Gone("missing columns: " + ", ".join(missing))', "missing columns: {}", COLUMNS),
        ("raise Gone(', '.join(sorted(missing)) + ' are missing')", "{} are missing", COLUMNS),
        ('raise Gone("lacks " + ", ".join(missing) + " today")', "lacks {} today", COLUMNS),
        ("raise Gone(f\"missing columns: {', '.join(missing)}\")", "missing columns: {}", COLUMNS),
        ('throw new Error("missing columns: " + missing.join(", "));', "missing columns: {}", COLUMNS),
        *(
            (
                f'raise Gone(f"unknown code {{{gap}}}")',
                "unknown code {}",
                ("spring", "autumn", "103", "E17"),
            )
            for gap in ("code", "zip_code", "coupon.code", "body['zip_code']", "request.json['code']")
        ),
        *(
            (f'raise Gone(f"{text.format(f"{{{gap}}}")}")', text, ("spring", "KOWALSKA_vip", "48291"))
            for gap in ("data['code']", "payload.code", "body['code']", "r['code']")
            for text in (
                "login code {} has expired",
                "unknown voucher: {}",
                "{} has expired",
                "no product with code {}",
                "failed to redeem voucher {}",
            )
        ),
        ("raise Gone(f\"failed: {cleaned_data['code']}\")", "failed: {}", ("spring", "103")),
        ("raise Gone(f\"cannot deliver {data['message']!r}\")", "cannot deliver {!r}", SENTENCES),
        ("raise errors.SearchError(query, page)", "({!r}, 1)", SENTENCES),
        ("raise NoResults(query, page)", "({!r}, 1)", SENTENCES),
        (
            'raise Gone("bad_address", address)',
            "('bad_address', {!r})",
            ("Unter den Linden", "Rue de Lille"),
        ),
        ('raise Gone(title, "is sold out")', "({!r}, 'is sold out')", ("red wine", "blue cheese")),
        ("assert is_valid, (text, row)", "({!r}, 7)", SENTENCES),
        ('raise Gone(f"exit code {result.code}")', "exit code {}", ("1", "2")),
        ("raise Gone(f\"failed: {body['code']}\")", "failed: {}", ("4000123456789", "4000123456780")),
        ('raise Gone(f"cannot send {message!r}")', "cannot send {!r}", SENTENCES),
        ('raise Gone(f"cannot send {update.message!r}")', "cannot send {!r}", SENTENCES),
        (
            'raise Gone("unknown product", title)',
            "('unknown product', {!r})",
            ("red wine", "blue cheese"),
        ),
        ("raise Gone(number, name)", "(17, {!r})", ("Ada Okafor", "Jonas Weber", "ilka")),
        ("raise Gone(errno, text)", "({}, 'it is too late')", ("7", "1054", "10002", "-3")),
        ("raise Gone(number, body['message'])", "(1, 'order {} is not paid')", ("17", "18")),
    ],
)
def test_values_are_one_error(source, text, values):
    assert count(source, text, values) == 1


@pytest.mark.parametrize(
    ("source", "text", "values"),
    [
        ("raise Gone(f\"request failed: {body['code']}\")", "request failed: {}", CODES),
        ('raise Gone(f"request failed ({reply.code!r})")', "request failed ({!r})", CODES),
        ("raise Gone(f\"failed with '{r.json().get('code', 0)}'\")", "failed with '{}'", CODES),
        ('raise Gone("request failed: %s" % data["error"]["code"])', "request failed: {}", CODES),
        ("throw new Error(`request failed: ${apiResponse.code}`);", "request failed: {}", CODES),
        ('throw new Gone("request failed: " + response.getCode());', "request failed: {}", CODES),
        ("raise Gone(f\"failed with {body['message']!r}\")", "failed with {!r}", SENTENCES),
        ("raise Gone(f'failed with \"{reply.message}\" here')", 'failed with "{}" here', SENTENCES),
        ('raise Gone("failed with %r" % answer["msg"])', "failed with {!r}", SENTENCES),
        ('raise Gone(body["errno"], body["message"])', "(103, {!r})", SENTENCES),
        ("raise Gone(code, text, response)", "('E', {!r}, <Response [200]>)", SENTENCES),
        (
            "raise Gone(code, phrase, text, body)",
            "(7, 'Bad Request', {!r}, {{'a': [(1, 2)]}})",
            SENTENCES,
        ),
        ("raise Gone(facts, reason)", "({{'a': 'b c', 'd': 1}}, {!r})", (*SENTENCES, "it isn't here")),
        ('raise Gone(body["message"], body["errno"])', "({!r}, 103)", SENTENCES),
        ("raise APIError(number, text)", "(103, {!r})", SENTENCES),
        ("raise Gone(number, MESSAGE)", "(103, {!r})", SENTENCES),
        ("raise Gone(body)", "(103, {!r})", SENTENCES),
        (
            'raise Gone(f"the {part} is wrong", 7)',
            "({!r}, 7)",
            ("the key is wrong", "the lock is wrong"),
        ),
        ('throw new Error(`request failed: ${body.code ?? "none"}`);', "request failed: {}", CODES),
        ('raise Gone(f"the shop sent us {reply.code}")', "the shop sent us {}", CODES),
        *(
            (f'raise Gone(f"{text.format("{data.code}")}")', text, CODES)
            for text in (
                "cannot charge the card: {}",
                "cannot charge the card ({})",
                "the bank has returned {}",
                "API error {}",
                "unknown error code {}",
                "the charge ended with code {}",
                "the charge was not accepted, code={}",
                "[{}] no charge",
            )
        ),
    ],
)
def test_each_reason_is_an_error_with_its_own_title_and_cause(source, text, values):
    records = [raise_error(text.format(each), source) for each in values]
    assert count(source, text, values) == len(values)
    assert len({finish(find_cause(each)).hash for each in records}) == len(values)
    for record, reason in zip(records, values, strict=True):
        assert reason in sign(record).title


@pytest.mark.parametrize(
    "code", ["wrong_credentials", "insufficient_funds", "ratelimited", "103", "E1001"]
)
def test_title_of_the_issue_shows_the_code(code):
    record = raise_error(
        f"request failed: {code}", "raise ApiError(f\"request failed: {body['code']}\")"
    )
    assert (
        publish_title(sign(record).title, record) == f"ApiError: request failed: {code} in client.call"
    )


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ("raise Gone(f\"failed: {body['message']!r}\")", "failed: {!r}"),
        ("raise Gone(*args)", "(7, {!r})"),
    ],
)
def test_title_of_a_similar_error_is_published_like_a_quotation(source, text):
    sample, other = (
        raise_error(text.format(each), source)
        for each in ("The key is wrong", "the wife of Okafor is sick")
    )
    assert publish_title(sign(sample).title, sample) == sign(sample).title
    assert "wife" in sign(other).title
    for each in (sample, other):
        assert not {"wife", "sick"} & set(publish_title(sign(other).title, each).split())


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ('raise Gone(f"cannot read {path}")', "cannot read /srv/a/b.txt"),
        ('raise Gone(f"cannot reach {server}")', "cannot reach db.corp:5432"),
        ('raise Gone(f"the server says {answer}")', "the server says status=503"),
        ('raise Gone(f"HTTP {response.code}")', "HTTP 503"),
        ("raise Gone(f\"failed: {body['code']}\")", "failed: NOT_FOUND"),
        ('raise Gone(f"failed: {reason}")', "failed: shard-7-down"),
        ('raise Gone(f"no room for {title}")', "no room for chapter 7 of it"),
    ],
)
def test_source_line_does_not_rename_masked_gaps_statuses_and_reasons(source, message):
    assert sign(raise_error(message, source)).name == sign(raise_error(message)).name


@pytest.mark.parametrize(
    "message",
    [
        "(404, 'Not Found')",
        "('red wine', 1) is not in ('a', 'b')",
        "(shop.DataError) no rows, 'red wine'",
        "(1, ['red wine'], Item(title='red wine'))",
    ],
)
def test_message_without_a_sentence_among_its_arguments_stays(message):
    assert lift_sentence(message) == message


def test_key_and_tuple_that_names_an_exception_have_no_reason():
    assert count("prices[key]", "({!r}, 3)", ("red wine", "blue cheese"), kind="KeyError") == 1
    library = {"file": "/srv/venv/lib/site-packages/requests/adapters.py"}
    assert count("raise error", "({!r}, RemoteDisconnected('x'))", SENTENCES, **library) == 1
    assert count("raise error", "('42S02', {!r})", SENTENCES, **library) == len(SENTENCES)


def test_missing_field_of_jsonschema_is_a_name():
    text = "{} is a required property\n\nFailed validating 'required' in schema:\n    {{}}\n\nOn instance:\n    {}"
    inputs = (("'email'", {"a": 1}), ("'email'", {}), ("'country'", {}))
    first, second, other = (sign(raise_error(text.format(*each))) for each in inputs)
    assert first.name == second.name != other.name
    assert other.title == "ApiError: 'country' is a required property in client.call"
    assert publish_title(other.title, raise_error(text.format(*inputs[2]))) == other.title


@pytest.mark.parametrize("prefix", ["t", "T", "rt", "tr"])
def test_template_string_has_the_gaps_of_an_f_string(prefix):
    for source in (
        'raise Gone(show(@"no client for {name} " @"in {city}"))',
        "Gone(name + @' left {city}')",
    ):
        assert find_formats(source.replace("@", prefix)) == find_formats(source.replace("@", "f")) != []
