"""The words from which a pattern is learned, and the messages that a typed pattern matches."""

import pytest
from msgspec.msgpack import encode

from aggregator.base.steps import finish
from aggregator.cluster.replica import DECISION_BYTES
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.index import StatementIndex
from aggregator.grouping.patterns.learning import learn
from aggregator.grouping.patterns.members import record_pattern
from aggregator.grouping.patterns.statement import read_statement
from aggregator.grouping.patterns.words import BadPattern, generalise, match_whole, read_text
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.state.patterns import Pattern

RIVERS = "amur congo danube ebro ganges indus jordan lena mekong nile oder po".split()  # noqa: SIM905


def state(message, service="shop", **fields):
    return finish(read_statement(ErrorRecord(message=message, **fields), service))[1]


def learn_from(statements):
    index = StatementIndex()
    for each in statements:
        index.add(each)
        if learned := learn(each, index, lambda _: True, 0):
            return learned[0]
    return None


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "text"),
    [
        ("no gauge for river {}", "no gauge for river *"),
        ("river {} has flooded", "river * has flooded"),
        ("gauge 17 of {}, left bank: no answer.", "gauge <n> of *, left bank: no answer."),
        ("the gauge is silent ({})", "the gauge is silent (*)"),
        ("gauge:north:no answer from {}.", "gauge:north:no answer from *."),
        ("river: {} has no gauge", "river: * has no gauge"),
        ("cannot read {0}, because {0} is dry", "cannot read *, because * is dry"),
        ("SELECT * failed for river {}", "SELECT \u2217 failed for river *"),
    ],
)
def test_ten_values_make_a_pattern_that_matches_any_further_one(message, text):
    statements = [state(message.format(each)) for each in RIVERS]
    assert learn_from(statements[:9]) is None
    pattern = learn_from(statements[:10])
    assert pattern.text == text
    assert not any(each in pattern.title for each in RIVERS)
    for value in (
        "Rhône",
        "syr-darya",
        "O'Hara",
        "McCoy",
        "rio_negro",
        "st.john",
        "长江",
        "गंगा",
        "arm7",
    ):
        assert find_value(pattern, state(message.format(value))), value
    for value in ("EPIPE", "TimeoutError", "AccessDenied", "NoSuchKey", "blue nile"):
        assert find_value(pattern, state(message.format(value))) is None, value
    assert find_value(pattern, state(message.format("po") + " since the disk is full")) is None
    assert find_value(pattern, state(message.format("po"), "other")) is None


@pytest.mark.long
@pytest.mark.parametrize(
    "make",
    [
        lambda word: state(f"{word} failed for the last time"),
        lambda word: state(f"jobs:{word} failed for the last time"),
        lambda word: state(f"the object has no attribute '{word}' here"),
        lambda word: state(f"the call ended with {word.upper()}_7 today"),
        lambda word: state(f"the call ended with {word.title()}Error today"),
        lambda word: state(f"the call ended with net.{word.title()}Refused today"),
        lambda word: state(f"the call has ended: {word}"),
        lambda word: state(f"the call has ended: {word}."),
        lambda word: state(f"cannot read {word}"),
        lambda word: state(f"no gauge for river {word} near {word}ville"),
        lambda word: state(f"no gauge for river {word}", service=word),
        lambda word: state(f"no gauge for river {word}", type=word),
        lambda word: state(
            f"no gauge for river {word}", exceptions=[ExceptionInfo("Dry", frames=[Frame(word, "app")])]
        ),
        lambda word: state(f"no gauge for river {word}", fingerprint=["{{ default }}"]),
        lambda word: state(f"No module named {word}", type="ImportError"),
        lambda word: state(f"bash: line 3: {word}: command not found"),
    ],
)
def test_word_that_may_tell_bugs_apart_makes_no_pattern(make):
    statements = list(map(make, RIVERS))
    assert len({each.signature for each in statements}) == len(RIVERS)
    assert learn_from(statements) is None


def test_value_may_stand_in_each_message_of_a_chain():
    chain = [
        ExceptionInfo("Late", frames=[Frame("read", "gauges")]),
        ExceptionInfo("Dry", parent=0, link="cause"),
    ]
    pattern = learn_from(
        state(f"status 502 for river {each}", messages=[f"the {each} is dry"], exceptions=chain)
        for each in RIVERS
    )
    assert pattern.text == "status <n> for river *\nthe * is dry"
    assert pattern.title == "Late: status 502 for river * in gauges.read"


def test_long_message_has_one_pattern_for_values_of_any_length():
    message = "no gauge for river {} " + "and the report goes on " * 30
    pattern = learn_from(state(message.format(each)) for each in RIVERS)
    assert find_value(pattern, state(message.format("brahmaputra"))) == "brahmaputra"


@pytest.mark.long
def test_no_pattern_is_too_large_for_other_nodes():
    def learn_wide(length):
        chain = [ExceptionInfo(wide * 100), ExceptionInfo("Dry", parent=0, link="cause")]
        messages = [f"no gauge for {each}{wide * 34} {wide * 330}" for each in RIVERS]
        return learn_from(state(each, messages=[wide * length], exceptions=chain) for each in messages)

    wide = "\U00020000"
    sizes = [len(encode(record_pattern(each))) for each in map(learn_wide, range(0, 400, 20)) if each]
    assert 3_000 < max(sizes) < DECISION_BYTES - 100


def test_full_index_forgets_its_oldest_statement_and_still_learns(monkeypatch):
    monkeypatch.setattr("aggregator.grouping.patterns.index.STATEMENTS", 10)
    others = [state(f"{each} is dry", type=each) for each in RIVERS]
    alike = [state(f"no gauge for river {each}") for each in RIVERS]
    assert learn_from([*alike[:9], *others, *alike[9:]]) is None
    assert learn_from([*others, *alike])


@pytest.mark.long
@pytest.mark.parametrize(
    ("typed", "message", "value"),
    [
        ("for river *", "gauges:no gauge for river po, again", "po"),
        ("\ufeff for\u00a0 river\t* \r\n", "no gauge for river po", "po"),
        ("\u2018for river *\u2019", "no gauge for river po", "po"),
        ("Rho\u0302ne at *", "flood of Rhône at lyon", "lyon"),
        ("gauge 12 of * is late by <n>ms", "gauge 7 of po is late by 30ms", "po"),
        ("gauge <id> at <host> of *", "gauge 0x7f3a9c at 10.0.0.1 of po", "po"),
        ("connect to <host> failed for *", "connect to 10.0.0.1:80 failed for po", "po"),
        ("gauges missing at *", "3 gauges missing at po", "po"),
        ("Error: no gauge for *", "no gauge for po", "po"),
        ("no attribute '*'", "it has no attribute 'depth'", "'depth'"),
        ("queue river-* is full", "queue river-po is full", "po"),
        ("dry river=* at *", "dry river=po at turin", "po turin"),
        ("* flows into *", "the po flows into adria", "po adria"),
        ("*gauge for*", "no gauge for river po", ""),
        ("no gauge", "no gauge for river po", ""),
        ("gauge (a+)+ [of] *", "gauge (a+)+ [of] po", "po"),
        ("river * is dry", "river blue nile is dry", None),
        ("river * is dry", "driver po is dry", None),
        ("river * is dry", "river po is drying", None),
        ("for river *", "no gauge for river", None),
    ],
)
def test_typed_pattern_matches_anywhere(typed, message, value):
    assert find_value(Pattern(read_text(typed)), state(message)) == value


@pytest.mark.parametrize("typed", ["", " * ", "* *", "12 *", "river a*b*c", "river " * 100])
def test_useless_pattern_is_refused(typed):
    with pytest.raises(BadPattern):
        read_text(typed)


@pytest.mark.parametrize("label", ["reason=", "Error: ", "exit_code ", "statusCode=", "status ("])
def test_learning_spares_a_reason_but_an_existing_pattern_still_matches(label):
    message = f"job for zipcode ann ended with {label}evicted on the main queue"
    assert generalise(message).keys() & {"ann", "evicted"} == {"ann"}
    assert match_whole(message.replace("evicted", "*"), message) == "evicted"
