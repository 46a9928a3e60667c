"""Kinds of errors that are easily split, merged or badly titled."""

import json
import random
import string
import unicodedata
from pathlib import PurePosixPath

import pytest

from aggregator.records.record import BadRecord, ErrorRecord, ExceptionInfo, Frame, decode, encode
from aggregator.records.sentry import read_event
from aggregator.records.severity import severity_of
from aggregator.records.traceback_text import trace
from aggregator.signature import sign
from aggregator.signature.generated import find_bundle_hash

MAIN = Frame("load", "shop.orders")


def error(message="it broke", *frames, kind="ValueError"):
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=list(frames or [MAIN]))])


def count(records):
    return len({sign(record).name for record in records})


def event(*frames, exception=None, **more):
    raised = {
        "type": "Fault",
        "value": "it broke",
        "stacktrace": {"frames": list(frames)},
        **(exception or {}),
    }
    return read_event({"exception": [raised], **more})


@pytest.mark.long
@pytest.mark.parametrize(
    "source",
    [
        'raise Gone(f"the depot {depot} is shut")',
        "raise Gone(f\"the depot {row['name']} is shut\") from None",
        'raise Gone(f"the depot {row["name"]} is shut")',
        'raise Gone("the depot %s is shut" % depot)',
        "raise Gone('the depot {} is shut'.format(depot))",
        'raise Gone("the depot " + str(depot) + " is shut")',
        'raise Gone("the depot " + row["name"] + " is shut")',
        'raise Gone("the " f"depot {depot} " "is shut")',
        'raise HTTPException(status_code=404, detail=f"the depot {depot} is shut")',
        'if kind == "x": raise Gone(f"the depot {depot} is shut")',
        "throw new Error(`the depot ${depot.name} is shut`);",
        'raise Gone, "the depot #{depot} is shut"',
        'throw new Gone("the depot $depot is shut");',
        "throw new Gone('the depot ' . $depot . ' is shut');",
        'panic(fmt.Sprintf("the depot %v is shut", depot))',
    ],
)
def test_word_that_the_source_line_fills_in_is_a_value(source):
    frame = Frame("load", "shop.orders", source=source)
    values = ("north", "Upper Harbour", "süd", "west-end", "north2", "17")
    records = [error(f"the depot {value} is shut", frame) for value in values]
    assert count([*records, error("the depot 17 is shut")]) == 1
    assert sign(records[0]).title == "ValueError: the depot … is shut in orders.load"


@pytest.mark.parametrize(
    ("source", "text", "values", "errors"),
    [
        ("raise Gone(reason)", "{}", ("shut", "full"), 2),
        ('raise Gone(f"{what}")', "{}", ("shut", "full"), 2),
        ('raise Gone(f"no delivery: {error}")', "no delivery: {}", ("shut", "full"), 2),
        ('raise Gone("no delivery: %s" % e)', "no delivery: {}", ("shut", "full"), 2),
        ('raise Gone(f"no delivery: {x}")', "no delivery: {}", ("gate is shut", "van is full"), 2),
        ('raise Gone(f"{name} is not set")', "{} is not set", ("DB_URL", "API_URL"), 2),
        ('raise Gone(name + " is shut")', "{} is shut", ("north", "south"), 1),
        ('raise Gone("unknown depot: " + name)', "unknown depot: {}", ("north", "south"), 1),
        ('raise Gone(f"no depot ({name})")', "no depot ({})", ("north", "south"), 1),
        ('raise KeyError(f"depot {name} burned")', "'depot {} burned'", ("north", "south"), 1),
    ],
)
def test_reason_in_a_variable_tells_errors_apart(source, text, values, errors):
    assert count(error(text.format(value), Frame("load", source=source)) for value in values) == errors


@pytest.mark.long
@pytest.mark.parametrize(
    ("module", "function", "first", "second"),
    [
        ("shop.Till$$EnhancerBySpringCGLIB$${}", "pay", "1a2b3c4d", "ffeeddcc"),
        ("shop.Till..FastClassByCGLIB..{}", "pay", "1a2b3c4d", "ffeeddcc"),
        ("shop.Till$ByteBuddy${}", "pay", "AbCdEfGh", "zY1xWvUt"),
        ("shop.Till$$Lambda${}", "run", "14/0x0000000800c0", "93/0x00007f11"),
        ("jdk.proxy{}", "pay", "2.$Proxy81", "3.$Proxy107"),
        ("shop.Till_$$_jvst{}", "pay", "a1f_3", "77b_12"),
        ("shop.Till", "lambda$pay${}", "0", "3"),
        ("shop.core$fn__{}", "invoke", "4711", "5022"),
        ("Shop.Till+<>c__DisplayClass{}", "<Pay>b__{}", "4_0", "7_1"),
        ("", "lambda_method{}", "12", "340"),
        ("", "block in _app_views_till_html_erb__{}", "11223344556677_8100", "_998877665544_70"),
        ("", "__TwigTemplate_{}::doDisplay", "0a1b" * 8, "f9e8" * 8),
        ("", "shop::pay::h{}", "0a1b" * 4, "f9e8" * 4),
        ("", "__inference_train_step_{}", "1804", "22907"),
    ],
)
def test_generated_names_do_not_split_an_error(module, function, first, second):
    frames = [Frame(function.format(part), module.format(part), in_app=True) for part in (first, second)]
    assert count(error("it broke", frame) for frame in frames) == 1


def test_numbers_that_people_chose_stay():
    names = ("step1", "step2", "migrate_20240101120000", "migrate_20250101120000", "on_404", "on_500")
    assert count(error("it broke", Frame(name)) for name in names) == len(names)


@pytest.mark.long
def test_hash_of_a_bundle_does_not_split_an_error():
    chance = random.Random(1)
    hashes = [
        "".join(chance.choices(string.ascii_letters + string.digits + "-_", k=8)) for _ in range(300)
    ]
    for path in ("https://shop.example/assets/till-{}.js?v=1", "/srv/build/chunks/index.{}.mjs"):
        assert count(error("x", Frame("pay", file=path.format(each))) for each in hashes) == 1
    assert sum(not find_bundle_hash(f"/srv/dist/till-{each}.js") for each in hashes) < 9
    for name in (
        "user-settings",
        "order.controller",
        "use-myWidget",
        "Checkout",
        "auth-oauth2cb",
        "db-getByKey",
    ):
        assert not find_bundle_hash(f"/srv/shop/{name}.js")
    assert not find_bundle_hash("/assets/user-settings.js")


@pytest.mark.parametrize(
    "text",
    [
        "failed (SQL: update `vans` set `city` = {}, `load` = 3 where `id` = 7)",
        'failed (Connection: pgsql, SQL: select * from "vans" where "city" = {} limit 1)',
        "failed (SQL: insert into `vans` (`city`, `load`) values ({}, 3), (x, ?))",
        "cannot save Van(id=3, city={}, depot=Depot(open=true))",
        "cannot save Van {{ Id = 3, City = {} }}",
        "cannot save {{Id:3 City:{} Load:4}}",
        "cannot save Van[city={}, load=3]",
        "undefined method for #<Van id: 3, city: {}>",
        "The duplicate key value is ({}, 3).",
    ],
)
def test_values_of_a_printed_row_do_not_count(text):
    assert count(error(text.format(value)) for value in ("Oslo", "San Remo", "null")) == 1


def test_code_in_a_printed_object_counts():
    assert count(error(f"Status{{code={code}, id=3}}") for code in ("UNAVAILABLE", "ABORTED")) == 2


@pytest.mark.long
@pytest.mark.parametrize(
    "texts",
    [
        (
            "Cannot read properties of undefined (reading 'id')",
            "Cannot read property 'id' of undefined",
            'can\'t access property "id", vans[0] is undefined',
            "undefined is not an object (evaluating 'vans[0].id')",
        ),
        (
            "van.go is not a function",
            "van.go is not a function. (In 'van.go(1)', 'van.go' is undefined)",
        ),
        ("van is not defined", "Can't find variable: van"),
        ("Failed to fetch", "Load failed", "NetworkError when attempting to fetch resource."),
        ("Größe fehlt", unicodedata.normalize("NFD", "Größe fehlt")),
        tuple(
            "GPU 0 has a total capacity of 8 GiB of which 2 MiB is free. "
            + "Process 17 has 1.50 GiB memory in use. " * processes
            + "Of the allocated memory"
            for processes in (0, 1, 9)
        ),
    ],
)
def test_wordings_of_one_error_have_one_name(texts):
    assert count(error(text, kind="TypeError") for text in texts) == 1


def test_failed_commands_differ_by_program_and_not_by_arguments():
    programs = [
        ("['git', 'push', 'a']", "['/usr/bin/git', '-C', 'shop', 'push']", "cd shop && git push b"),
        ("['git', 'fetch']",),
        ("('tar', 'xf', PosixPath('a'))", "sudo -u web tar xf b", "['sh', '-c', 'LANG=C tar cf c']"),
        ("['python3.11', 'a.py', '1']", "['python', '-u', '/srv/a.py']"),
        ("['python3', '-m', 'b']",),
    ]
    groups = [
        [error(f"Command '{each}' returned non-zero exit status 1.") for each in same]
        for same in programs
    ]
    assert [count(group) for group in groups] == [1] * len(groups)
    assert count(group[0] for group in groups) == len(groups)


@pytest.mark.parametrize(
    "command",
    [
        ["git", "push", "a"],
        ("tar", "xf", PurePosixPath("a")),
        [b"rsync", b"a"],
        PurePosixPath("/srv/backup.sh"),
        "cd shop && git push b",
        "grep 'no flour' orders",
        "\n    ffmpeg -i a.mp4\n",
        b"make all",
    ],
)
def test_failed_command_has_one_name_in_the_words_of_python_3_14_and_3_15(command):
    texts = f"'{command}'", repr(command)
    assert count(error(f"Command {each} returned non-zero exit status 1.") for each in texts) == 1


def test_stack_overflow_may_begin_and_end_anywhere():
    cycle = [Frame(name, file="/srv/tree.js") for name in ("walk", "visit", "enter")] * 5
    stacks = [cycle[:10], cycle[1:11], [*cycle[2:11], Frame("leaf", file="/srv/tree.js")]]
    assert (
        count(error("Maximum call stack size exceeded", *each, kind="RangeError") for each in stacks)
        == 1
    )


def test_syntax_errors_differ_by_file_and_bare_panics_by_line():
    broken = [
        error(f"bad indent ({place})", kind="TabError")
        for place in ("a.py, line 1", "a.py, line 9", "b.py, line 1")
    ]
    assert (count(broken), sign(broken[0]).title) == (2, "TabError: bad indent in a.py")
    assert count(error("x", Frame(file="src/a.rs", line=line), kind="panic") for line in (3, 3, 4)) == 2


TRACEBACK = (
    'Traceback (most recent call last):\n  File "/srv/w.py", line 2, in weigh\nOSError: no scale\n'
)


def test_function_of_a_worker_process_is_blamed():
    exceptions = [
        ExceptionInfo("OSError", frames=[MAIN]),
        ExceptionInfo("RemoteTraceback", link="cause"),
    ]
    pool = ErrorRecord(message="no scale", messages=[f'\n"""\n{TRACEBACK}"""'], exceptions=exceptions)
    loader = error(
        f"Caught OSError in DataLoader worker process 3.\nOriginal {TRACEBACK}", kind="OSError"
    )
    assert sign(pool).title == sign(loader).title == "OSError: no scale in w.weigh"


@pytest.mark.parametrize(
    ("kind", "message", "link", "title"),
    [
        ("ExceptionGroup", "jobs (1 sub-exception)", "member", "IOException: no scale"),
        ("RuntimeException", "java.io.IOException: no scale", "cause", "IOException: no scale"),
        ("RetryError", "RetryError[<Future>]", "cause", "IOException: no scale"),
        ("RuntimeError", "cannot weigh", "cause", "RuntimeError: cannot weigh"),
    ],
)
def test_title_passes_over_a_wrapper(kind, message, link, title):
    exceptions = [ExceptionInfo(kind), ExceptionInfo("IOException", link=link)]
    assert (
        sign(ErrorRecord(message=message, messages=["no scale"], exceptions=exceptions)).title == title
    )


@pytest.mark.parametrize(
    ("message", "words"),
    [
        (json.dumps({"code": "E1", "error": {"message": "Van is full"}}, indent=2), "Van is full"),
        (
            "[{'type': 'missing', 'loc': ('body', 'city'), 'msg': 'Field required'}]",
            "city: Field required",
        ),
        ("{'city': [ErrorDetail(string='Enter a city.', code='blank')]}", "city: Enter a city"),
        ("rejected: {\n  status: 7,\n  message: 'Van is full'\n}", "rejected: Van is full"),
        ('{"error"=>"Van is full"}', "Van is full"),
        ('[\n  "Van is full",\n  "Gate is shut"\n]', "Van is full"),
        ("forbidden by robots.txt", "forbidden by robots.txt"),
        ("cannot print letter.pdf", "cannot print <path>"),
    ],
)
def test_title_has_the_words_of_a_message(message, words):
    assert sign(ErrorRecord(message=message)).title == f"Error: {words}"


@pytest.mark.parametrize(
    "function",
    [
        "Shop\\Delivery\\Planning\\Vehicles\\Electric\\Van::load",
        "shop::delivery::planning::Van<std::vector<int>>::load(std::string const&) const",
        "<shop::delivery::planning::Van as shop::Vehicle>::load",
    ],
)
def test_long_function_keeps_its_end(function):
    assert sign(error("x", Frame(function))).where == "Van::load"


def test_runtimes_and_frameworks_are_not_blamed():
    for inner in (
        Frame("__rustc::rust_begin_unwind", in_app=True),
        Frame("abort"),
        Frame("__pthread_kill_implementation", file="pthread_kill.c"),
        Frame("gopanic", "runtime", "panic.go", in_app=True),
        Frame("readValue", "com.fasterxml.jackson.databind.ObjectMapper", "ObjectMapper.java"),
    ):
        assert sign(error("x", MAIN, inner)) == sign(error("x", MAIN))
    assert sign(error("x", MAIN, Frame("abort", "shop.till"))).where == "till.abort"


def test_native_crash_is_named_by_library_and_offset():
    def crash(library, start, offset=0x40):
        images = [{"image_addr": hex(start), "image_size": 4096, "code_file": library}]
        frames = (
            {"instruction_addr": hex(start + offset)},
            {"function": "memcpy", "package": "/lib/libc.so.6"},
        )
        return event(*frames, debug_meta={"images": images})

    first = crash("/opt/libmap.so.1", 0x7000)
    assert count([first, crash("/usr/lib/libmap.so.2", 0x9000)]) == 1
    assert count([first, crash("/opt/libgps.so", 0x7000), crash("/opt/libmap.so.1", 0x7000, 0x80)]) == 3
    assert "0x7040 /opt/libmap.so.1" in trace(first)


def test_stack_beside_a_message_is_shown_and_renames_nothing():
    stack = {"stacktrace": {"frames": [{"function": "weigh", "module": "scale"}]}}
    for beside in (stack, {"threads": [{"id": 1}, {"current": True, **stack}]}, {"exception": [stack]}):
        record = read_event({"message": "too heavy", **beside})
        assert "weigh" in trace(record)
        assert sign(record) == sign(ErrorRecord(message="too heavy"))
    assert (
        sign(event(exception={"thread_id": 2}, threads=[{"id": 1}, {"id": 2, **stack}])).where
        == "scale.weigh"
    )


def test_parameters_of_a_log_call_are_filled_in():
    def log(format, parameters):
        return decode(encode(read_event({"logentry": {"message": format, "params": parameters}})))

    for format in ("van %d is %s", "van {} is {}", "van {0} is {1}", "van {Id} is {State}"):
        assert log(format, [3, "full"]).message == "van 3 is full"
    assert log("van is %(state)999999s", {"state": "full"}).message == "van is full"
    for format in ("%s", "Unexpected error: %s"):
        assert count(log(format, [text]) for text in ("van is full", "gate is shut")) == 2
    assert sign(log("cannot deliver: %s", [TRACEBACK])).title == "OSError: no scale in w.weigh"


def test_variables_of_a_fingerprint_are_filled_in():
    frames = {"function": "pay", "in_app": True}, {"function": "send"}
    parts = [
        "{{ error.type }}",
        "{{transaction}}",
        "{{ function }}",
        "{{ tags.city }}",
        "{{ logger }}",
        "{{ default }}",
    ]
    record = event(*frames, fingerprint=parts, transaction="/till", tags={"city": "Oslo"})
    assert record.fingerprint == ["Fault", "/till", "pay", "Oslo", "<no logger>", "{{ default }}"]
    assert sign(event(fingerprint=["till", "{{ moon }}"])) == sign(event())


def test_fatal_is_never_low_and_a_crash_is_high():
    def severity(level, **mechanism):
        return severity_of(event(exception={"mechanism": mechanism}, level=level))

    assert severity("fatal", handled=True) == severity("error", handled=False, type="django") == "medium"
    assert (
        severity("fatal", handled=False, type="new")
        == severity("error", handled=False, type="panic")
        == "high"
    )
    assert severity_of(event(exception={"type": "SystemExit"}, level="fatal")) == "medium"


def test_exception_needs_no_type_and_loses_its_assembly():
    assert sign(event(exception={"type": None})).title == "Error: it broke"
    assert (
        trace(event(exception={"type": "Shop.Fault", "module": "Shop, Version=1.0"}))
        == "Shop.Fault: it broke"
    )


def test_json_as_people_write_it_gives_the_clean_record():
    typed = b'\xef\xbb\xbf {"message":"x","user":null,"severity":"HIGH","count":2.0,"exceptions":[%s]}'
    record = decode(typed % b'{"type":"E","module":null,"frames":[{"line":3.0,"file":null}]}', json=True)
    exceptions = [ExceptionInfo("E", frames=[Frame(line=3)])]
    assert record == ErrorRecord(message="x", severity="high", count=2, exceptions=exceptions)
    for count in (b"2.5", b'"2.0"', b"2.0e400"):
        with pytest.raises(BadRecord, match="count"):
            decode(b'{"message":"x","count":%s}' % count, json=True)
