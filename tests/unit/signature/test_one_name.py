"""A bug keeps one name in each job of a loop, in each build for browsers, and with each value of an enum."""

import pytest

from aggregator.records.record import ErrorRecord, complete
from aggregator.records.sentry import read_event
from aggregator.signature import explain, sign

# ruff: noqa: E501 - a stack trace reads better on one line than in pieces

COMMONJS = "Module._compile (node:internal/modules/cjs/loader:1521:14)"
MODULE = "ModuleJob.run (node:internal/modules/esm/module_job:325:25)"
TICKS = "process.processTicksAndRejections (node:internal/process/task_queues:95:5)"
TIMERS = "listOnTimeout (node:internal/timers:581:17)"
WEIGH = "weigh (/srv/mill/mill.js:2:30)"
GRIND = (WEIGH, "grind (/srv/mill/mill.js:5:11)")
MAIN = (WEIGH, "main (/srv/mill/mill.js:5:11)")
STREET = "TypeError: Cannot read properties of undefined (reading 'street')"


def printed(head, *frames):
    """The frames are in the printed order, the innermost first."""
    text = "\n".join([head, *(f"    at {frame}" for frame in frames)])
    return complete(ErrorRecord(message="failed", stack_trace=text))


def sent(head, *frames):
    kind, _, message = head.partition(": ")
    raised = {"type": kind, "value": message, "stacktrace": {"frames": list(frames[::-1])}}
    return read_event({"platform": "javascript", "exception": {"values": [raised]}})


def count(records):
    return len({sign(record).name for record in records})


@pytest.mark.long
@pytest.mark.parametrize(
    ("first", "later"),
    [
        ((*GRIND, "Object.<anonymous> (/srv/mill/mill.js:9:8)", COMMONJS), GRIND),
        ((*GRIND, "Object.<anonymous> (/srv/mill/mill.js:9:1)", COMMONJS, "Object.<anonymous> (/srv/mill/cli.js:1:1)", COMMONJS), (*GRIND, TICKS)),
        ((*GRIND, "file:///srv/mill/mill.js:9:1", MODULE), GRIND),
        ((*MAIN, "file:///srv/mill/mill.js:9:3", MODULE), MAIN),
        ((*MAIN, "file:///srv/mill/mill.js:9:7", MODULE), (*MAIN, TICKS, "async file:///srv/mill/mill.js:9:1")),
        ((*GRIND, "file:///srv/mill/mill.js:9:7", MODULE), (*GRIND, "async file:///srv/mill/mill.js:9:1")),
        ((*GRIND, "file:///srv/mill/mill.js:9:5", MODULE), (*GRIND, "file:///srv/mill/mill.js:9:5", TICKS)),
        ((WEIGH, "/srv/mill/mill.js:5:11", "Object.<anonymous> (/srv/mill/mill.js:9:3)", COMMONJS), (WEIGH, "/srv/mill/mill.js:5:11")),
        ((*MAIN, "/srv/mill/mill.js:8:9", "Object.<anonymous> (/srv/mill/mill.js:9:3)", COMMONJS), (*MAIN, "async /srv/mill/mill.js:8:3")),
    ],
)  # fmt: skip
def test_the_first_job_of_a_loop_has_the_name_of_the_later_jobs(first, later):
    assert count([printed(STREET, *first), printed(STREET, *later)]) == 1


def test_the_source_line_of_an_sdk_shows_that_a_module_starts_a_loop():
    def frame(function, source):
        return {"filename": "/srv/mill.mjs", "function": function, "colno": 8, "context_line": source}

    job = frame("weigh", "return sack.owner.street;"), frame("Mill.grind", "weigh(sack);")
    first = sent(STREET, *job, frame("?", "  mill.grind().catch(report);"))
    assert count([first, sent(STREET, *job)]) == 1
    assert ("frame", "mill.?: only starts the program") in explain(first).steps


def test_unnamed_callers_that_are_no_top_level_still_count():
    route = "Layer.handle (/srv/mill/node_modules/express/lib/layer.js:95:5)"
    stacks = [
        (WEIGH,),
        (WEIGH, "/srv/mill/orders.js:7:3", route),
        (WEIGH, "/srv/mill/stock.js:7:3", TICKS),
        (WEIGH, "Object.<anonymous> (/srv/mill/hooks.js:7:3)", route),
        (WEIGH, "Timeout._onTimeout (/srv/mill/clock.js:7:3)", TIMERS),
        ("Object.<anonymous> (/srv/mill/import.js:7:3)", COMMONJS),
        ("Object.<anonymous> (/srv/mill/export.js:7:3)", COMMONJS),
    ]
    assert count(printed(STREET, *stack) for stack in stacks) == len(stacks)


def in_bundle(entrance, head, functions, file="https://mill.example/assets/main-Bq7xT2kZ.js", shift=0):
    places = [(function, 3, 400 + shift + 90 * number) for number, function in enumerate(functions)]
    if entrance is printed:
        return printed(head, *(f"{name} ({file}:{line}:{column})" for name, line, column in places))
    keys = ("function", "lineno", "colno")
    return sent(head, *({"filename": file, **dict(zip(keys, place, strict=True))} for place in places))


@pytest.mark.long
@pytest.mark.parametrize("entrance", [printed, sent])
@pytest.mark.parametrize(
    "file", ["https://mill.example/assets/main-{}.js", "https://mill.example/main.min.js?v={}"]
)
@pytest.mark.parametrize(
    ("head", "function"),
    [
        (STREET, "@"),
        (STREET, "@.total"),
        (STREET, "new @"),
        (STREET, "HTMLButtonElement.@"),
        (STREET, "Object.@ [as render]"),
        ("@: no price", "@"),
        ("TypeError: @.pay is not a function", "@"),
        ("TypeError: @.owner is undefined", "@"),
        ("RangeError: Maximum call stack size exceeded", "@"),
    ],
)
def test_each_build_for_browsers_gives_a_bug_the_same_name(entrance, file, head, function):
    builds = [("Bq7xT2kZ", "n", "Ka"), ("C9wLm4Pd", "on", "$t"), ("Dz3Hv8Rn", "Xbe", "_")]
    records = [
        in_bundle(
            entrance,
            head.replace("@", name),
            [function.replace("@", name), caller, "onClick"],
            file.format(hash),
            37 * number,
        )
        for number, (hash, name, caller) in enumerate(builds)
    ]
    assert count(records) == 1


@pytest.mark.parametrize("entrance", [printed, sent])
def test_bugs_in_one_bundle_differ_by_message_remaining_names_and_depth(entrance):
    records = [
        in_bundle(entrance, STREET, ["n", "Ka"]),
        in_bundle(entrance, STREET.replace("street", "price"), ["n", "Ka"]),
        in_bundle(entrance, STREET, ["n", "Ka", "t"]),
        in_bundle(entrance, STREET, ["n", "Ka.total"]),
        in_bundle(entrance, STREET, ["n", "Ka.get"]),
        in_bundle(entrance, "TypeError: e.pay is not a function", ["n", "Ka"]),
        in_bundle(entrance, "TypeError: e.ship is not a function", ["n", "Ka"]),
    ]
    assert count(records) == len(records)


def test_short_names_count_in_a_script_that_is_not_minified():
    assert count(printed(STREET, f"{name} (https://mill.example/js/till.js:12:5)") for name in "fg") == 2


def no_constant(name, before=""):
    head = f"java.lang.IllegalArgumentException: {before}No enum constant {name}"
    return printed(head, "java.base/java.lang.Enum.valueOf(Enum.java:273)", "mill.Sack.read(Sack.kt:9)")


@pytest.mark.long
@pytest.mark.parametrize("before", ["", "Cannot read the sack: "])
@pytest.mark.parametrize("enum", ["mill.Grain", "mill.Sack.Grain", "Grain", "a.b.c"])
def test_the_value_that_an_enum_lacks_does_not_count(enum, before):
    values = ("RYE", "Spelt", "winter wheat", "baker's", "OAT_2", "17", "")
    records = [no_constant(f"{enum}.{value}", before) for value in values]
    assert count(records) == 1
    assert "RYE" not in sign(records[0]).title


def test_different_enums_stay_apart():
    enums = ("mill.Grain", "mill.Sack.Grain", "mill.Sack.Size", "shop.Grain")
    assert count(no_constant(f"{enum}.RYE") for enum in enums) == len(enums)
