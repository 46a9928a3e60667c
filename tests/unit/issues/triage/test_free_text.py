"""The patterns with an open end that a node learns from messages that quote free text."""

import pytest
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.index import StatementIndex
from aggregator.grouping.patterns.learning import learn
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.state.patterns import Pattern
from tests.free_text import make_phrases

PHRASES = make_phrases(60)
PARSER = ExceptionInfo("ParserError", frames=[Frame("read_date", "crawler")])
CHAIN = [
    ExceptionInfo("HTTPException", frames=[Frame("get", "views")]),
    ExceptionInfo("ParserError", frames=PARSER.frames, parent=0, link="cause"),
]


def state(message, *causes, service="shop", **fields):
    record = ErrorRecord(
        message=message, messages=list(causes), exceptions=CHAIN if causes else [PARSER], **fields
    )
    return finish(read_statement(record, service))[1]


def learn_from(statements):
    index = StatementIndex()
    for each in statements:
        index.add(each)
        if learned := learn(each, index, lambda _: True, 0):
            return learned[0]
    return None


def matches(pattern, statement):
    return find_value(pattern, statement) is not None


def test_fifty_errors_make_a_pattern_that_matches_any_continuation():
    statements = [state(f"Unknown string format: {each}") for each in PHRASES[:50]]
    assert learn_from(statements[:49]) is None
    pattern = learn_from(statements)
    assert (pattern.text, pattern.values) == ("Unknown string format: ⋯", ())
    assert pattern.title == "ParserError: Unknown string format: … in crawler.read_date"
    for text in ("", "'a b' c", "17 May", "N/A", "?!", "{x", "one\n\ntwo", "长江", "* *", "long " * 500):
        assert find_value(pattern, state(f"Unknown string format: {text}")) == "", text
    for other in (
        state("Unknown string formats are refused"),
        state("Unknown string format: soon", service="other"),
        state("Unknown string format: soon", type="OtherError"),
        state("Unknown string format: soon", fingerprint=["dates"]),
    ):
        assert not matches(pattern, other)


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "text"),
    [
        ("Could not parse {}", "Could not parse ⋯"),
        ("Could not parse ({})", "Could not parse ⋯"),
        ("Could not parse text={}", "Could not parse text= ⋯"),
        ("Could not parse: 17 {}", "Could not parse: ⋯"),
        ("Could not parse:\n{}\nSee the guide.", "Could not parse: ⋯"),
        ("Could not parse: {} " + "and so on " * 300, "Could not parse: ⋯"),
        ("Row 17 of 'a b' is no date: {}", "Row <n> of <q> is no date: ⋯"),
    ],
)
def test_pattern_ends_after_the_last_fixed_word(message, text):
    pattern = learn_from(state(message.format(each)) for each in PHRASES)
    assert pattern.text == text
    assert matches(pattern, state(message.format("next week")))


@pytest.mark.parametrize(
    ("others", "text"), [(10, "Failed to parse the answer: ⋯"), (11, "Failed to parse ⋯")]
)
def test_pattern_keeps_the_longest_beginning_that_forty_errors_share(others, text):
    messages = [f"Failed to parse the answer: {each}" for each in PHRASES[others:50]]
    messages += [f"Failed to parse {each}" for each in PHRASES[:others]]
    pattern = learn_from(map(state, ["Failed to connect", *messages]))
    assert pattern.text == text
    assert not matches(pattern, state("Failed to connect"))
    assert not matches(pattern, state("Failed to parsec"))


@pytest.mark.long
@pytest.mark.parametrize(
    "make",
    [
        lambda text: state(text),
        lambda text: state(f"Bad date: {text}"),
        lambda text: state(f"17 'a b' /var/lib/x 10.0.0.1: {text}"),
        lambda text: state(f"'NoneType' object has no attribute '{text.replace(' ', '_')}'"),
        lambda text: state(f"Unknown string format: {text}", fingerprint=["{{ default }}"]),
        lambda text: state("Internal server error", text),
    ],
)
def test_errors_without_three_fixed_words_or_with_different_names_stay_apart(make):
    statements = list(map(make, PHRASES))
    assert len({each.signature for each in statements}) == len(PHRASES)
    assert learn_from(statements) is None


@pytest.mark.parametrize(
    ("wrapper", "cause", "text"),
    [
        ("Internal server error", "No such date: {}", "Internal server error\nNo such date: ⋯"),
        pytest.param(
            "Invalid json output: {}",
            "Extra data",
            "Invalid json output: ⋯\nExtra data",
            marks=pytest.mark.long,
        ),
        pytest.param(
            "No such date: {}",
            "No such date: {}",
            "No such date: ⋯\nNo such date: ⋯",
            marks=pytest.mark.long,
        ),
    ],
)
def test_chain_makes_one_pattern_that_leaves_other_causes_alone(wrapper, cause, text):
    *statements, later = (state(wrapper.format(each), cause.format(each)) for each in PHRASES[:51])
    pattern = learn_from(statements)
    assert pattern.text == text
    assert pattern.title.endswith(" in crawler.read_date")
    assert matches(pattern, later)
    assert not matches(pattern, state(wrapper.format("soon"), "The year is out of range"))
    assert not matches(pattern, state("The gateway is down", cause.format("soon")))


def test_open_end_of_an_earlier_release_still_needs_a_word_for_its_star():
    pattern = Pattern("Unknown string format: *⋯", service="shop", frames=state("").frames)
    assert find_value(pattern, state("Unknown string format: next week")) == "next"
    assert not matches(pattern, state("Unknown string format: EPIPE again"))


@pytest.mark.parametrize("message", ["17", "the cart is empty"])
def test_errors_with_equal_statements_make_no_pattern(message):
    same = state(message)
    assert learn_from(replace(same, signature=f"s1-{n}", group=f"s1-{n}") for n in range(60)) is None


ADDRESSES = (
    "Ada Okafor, 14 Lindenweg, Graz",
    "Quayside Ltd, 3 Thornbury Lane, Leeds LS1 4AP",
    "Jan van Dijk, Keizersgracht 221, 1016 DV Amsterdam",
)


@pytest.mark.parametrize("start", ["Cannot ship to", "The address is not valid:"])
def test_three_addresses_make_a_pattern_that_matches_only_addresses(start):
    statements = [state(f"{start} {each}") for each in ADDRESSES]
    assert learn_from(statements[:2]) is None
    pattern = learn_from(statements)
    assert pattern.text == f"{start} <address>"
    assert pattern.title == f"ParserError: {start} … in crawler.read_date"
    for address in (
        "Zoë O'Brien & Müller GmbH, 7/2 Rue Verte, Lyon",
        "123 Main Street, Springfield, IL 62704, United States",
        "45 Oak Avenue, New York, NY 10001",
        "Global Freight Services, 12 High Street",
        "Hauptstraße 5, 10117 Berlin, GERMANY",
    ):
        assert matches(pattern, state(f"{start} {address}")), address
    for reason in (
        "the carrier, because the key has expired",
        "Ada Okafor, 14 Lindenweg, Graz: the key has expired",
        "Ada Okafor, 14 Lindenweg, Graz (Schlüssel abgelaufen)",
        "Ada Okafor, 14 Lindenweg, Graz, Zugang seit 3 Tagen gesperrt",
        "Ada Okafor, 14 Lindenweg, Graz, Maintenance Mode",
        "Ada Okafor, 14 Lindenweg, Graz Forbidden",
        "Ada Okafor, 14 Lindenweg, Graz ZORB_KEY",
        "Okafor 503 Service Unavailable",
        "Antarctica",
        "DHL API 503",
        "Papierstau in Fach 2",
        "Ada Okafor, 14 Lindenweg, Graz, Printer Jammed",
        "Zorb, Server Busy 2",
    ):
        assert not matches(pattern, state(f"{start} {reason}")), reason


def test_address_may_be_repeated_by_a_wrapper():
    pattern = learn_from(
        state(f"label has failed for {each}", f"no route to {each}") for each in ADDRESSES
    )
    assert pattern.text.split("\n") == ["label has failed for <address>", "no route to <address>"]


@pytest.mark.parametrize(
    "messages",
    [
        [
            f"Cannot ship the order: {each}"
            for each in ("Key Expired 401", "Rate Limit 429", "Server Busy 503")
        ],
        [f"Cannot ship the order: 3 items are {each}" for each in ("fragile", "frozen", "flammable")],
        [f"Cannot ship to {each}" for each in ("Iceland", "Peru", "Ghana")],
        [f"Refused: {each}" for each in ADDRESSES],
    ],
)
def test_three_reasons_teach_nothing(messages):
    assert learn_from(map(state, messages)) is None
