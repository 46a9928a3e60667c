"""Which texts show a crash, which handlers hide one, and which keys are variables."""

import pytest

from aggregator.pulls.causes.classify import classify
from aggregator.pulls.checks.comparison import CheckRun, Result, shows_reported
from aggregator.pulls.checks.crash import count_crash, list_crashes
from aggregator.pulls.checks.handlers import find_silencing
from aggregator.pulls.checks.proof import Runs, weigh_old_tests, weigh_proof
from aggregator.pulls.fix import Change, Checked, Comparison, Crash, Reported
from aggregator.pulls.fixers.engine import describe, engine_fix
from aggregator.pulls.proposing.restraint import why_manual
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from node.pulls.classifier import load_model


@pytest.mark.long
@pytest.mark.parametrize(
    ("reported", "text", "is_same"),
    [
        ("KeyError: 'a'", "KeyError: 7", True),
        ("KeyError: 'a'", "    except KeyError:", False),
        ("Bad: can't read 'a' at 1.5", "shop.Bad: can't read \"it's\" at -20", True),
        ("Bad: no row", "Bad: no row or column", False),
        ("Bad: no row", "TooBad: no row", False),
        ("Bad: no row", "FAIL rows: Bad: no row", True),
        ("Bad: no row", "a.rb:1:in `b': no row (Bad)", True),
        ("Bad: no user [email] here", "Bad: no user a@example.org here", True),
        ("Bad: cannot open /srv/a.txt", "Bad: cannot open tmp/b.txt", True),
        ("NameError: name 'a' is unknown. Did you mean: 'b'?", "NameError: name 'a' is unknown", True),
        ("Bad: 'A' has no attribute 'name'", "Bad: 'B' has no attribute 'name'", True),
        ("Bad: 'A' has no attribute 'name'", "Bad: 'A' has no attribute 'length'", False),
        ("StopIteration", "StopIteration", True),
        ("Error", "Error\nError: 1", False),
        ("Error: no row", "  error: 'no row'\n  code: 'ERR_TEST_FAILURE'\n  stack: |-", True),
        ("TypeError: no row", "  error: 'no row'\n  code: 'A'\n  name: 'RangeError'", False),
        ("panic: no row 3", "panic: no row 4 [recovered]", True),
        ("panic: no row", "thread 'a' panicked at src/a.rs:1:2:\nno row", True),
    ],
)
def test_type_and_message_must_match_apart_from_values(reported, text, is_same):
    name, _, message = reported.partition(": ")
    assert bool(count_crash(Crash(name, message), text, any_runner=True)) is is_same


def test_causes_count_and_a_class_of_javascript_may_lose_its_name():
    chain = [ExceptionInfo(name, frames=[Frame(file="a.js")]) for name in ("CartError", "TypeError")]
    record = ErrorRecord(message="a\nmore", messages=["b"], exceptions=chain)
    assert list_crashes([record]) == (
        Crash("CartError", "a"),
        Crash("Error", "a"),
        Crash("TypeError", "b"),
    )
    assert not list_crashes([ErrorRecord(message="no stack trace")])


def test_bare_word_error_is_no_sign():
    assert not shows_reported(CheckRun(False, "make: *** [test] Error 1"), Reported(("Error",)))


@pytest.mark.parametrize(("name", "is_doubted"), [("total", False), ("safe_total", True)])
def test_call_of_a_new_method_is_not_the_reported_attribute_error(name, is_doubted):
    message = "'Cart' object has no attribute '%s'"
    before = CheckRun(True, tests={"a": Result("error", f"AttributeError: {message % name}")})
    changes = (Change("cart.py", f"def {name}(): pass".encode()),)
    checked = Checked(True, True, changes, "", comparison=Comparison(repaired=("a",)))
    reported = Reported(crashes=(Crash("AttributeError", message % "total"),))
    weighed = weigh_proof(checked, Runs(CheckRun(True), before, CheckRun(True)), reported, {})
    assert bool(weighed.doubts) is is_doubted


@pytest.mark.parametrize(
    ("path", "code", "is_silent"),
    [
        ("a.py", "except: pass", True),
        (
            "a.py",
            "  except (\n    A,\n  ):\r\n    # why\n\n    self._log.info(a)\n    return []\n  b()",
            True,
        ),
        ("a.py", "except A:\n  try: b()\n  except B: continue", True),
        ("a.py", "with contextlib.suppress(KeyError):", True),
        ("a.py", "except A:\n  log.info(a)\n\n  raise B", False),
        ("a.py", "except A: return parse_old(text)", False),
        ("a.py", "except A: return LABELS.get(key)", False),
        ("a.py", "except A: return CLIENT.reconnect()", False),
        ("a.py", "except A: login()", False),
        ("a.py", "except A as e: print(e); found = None", True),
        ("a.py", "except A: found = load(key)", False),
        ("a.js", "catch (e) { found = null }", True),
        ("a.js", "catch (e) { if (e instanceof A) return undefined; throw e }", True),
        ("a.js", "catch (e) { if (!(e instanceof A)) { throw e } }", True),
        ("a.js", "catch (e) { if (e instanceof A) return load(key); throw e }", False),
        ("a.js", "catch (e) { if (e instanceof A) console.log(e); throw e }", False),
        ("test_a.py", "except: pass", False),
        ("a.js", "try { a() } catch { /* } */ }", True),
        ("a.ts", "catch (e: any) { console.warn(`a ${b(e)})`); return { items: [] }; }", True),
        ("a.js", "a().catch(() => null)", True),
        ("a.js", "a().catch(console.error)", True),
        ("a.js", "a().catch(next)", False),
        ("a.js", "catch (e) { console.error(e); throw e }", False),
        ("a.js", "catch (e) { return res.status(400).end() }", False),
        ("a.js", "// catch {}", False),
    ],
)
def test_only_an_added_handler_without_work_hides_an_error(path, code, is_silent):
    changes = [Change(path, f"\n{code}".encode())]
    assert bool(find_silencing(changes, {})) is is_silent
    assert not find_silencing(changes, {path: code})


@pytest.mark.parametrize(
    ("file", "source", "is_variable"),
    [("a.py", "LABELS[state]", False), ("a.py", "os.environ[name]", True), ("<frozen os>", "", True)],
)
def test_key_is_a_variable_only_if_the_stack_reads_the_environment(file, source, is_variable):
    text = f"File \"{file}\", line 1, in read\n{source}\nKeyError: 'ON_HOLD'"
    assert bool(why_manual(classify(text, load_model()))) is is_variable


def test_task_gives_release_and_route():
    record = ErrorRecord(message="a", release="2.4.1", context={"request": {"route": "/orders/<id>"}})
    task = describe(record, ("true",))
    assert "2.4.1" in task
    assert "/orders/<id>" in task


def test_old_test_inside_a_new_comment_counts_as_removed():
    old, green = "test('b', () => {})\n", CheckRun(True)
    tests = (Change("a.test.js", f"/*\n{old}*/\n".encode()),)
    weighed = weigh_old_tests(
        Checked(True, True, tests, ""), tests, Runs(green, green, green), green, {"a.test.js": old}
    )
    assert weighed.doubts == ("it skips or removes the test `b`",)


READING = "Cannot read properties of undefined (reading '%s')"


def weigh_failures(message, before, line="", source="", file="/app/src/mail.js"):
    """Weigh a change that repairs everything in `before`, for a crash in this line of the repository."""
    frames = [Frame(file=file, line=2, source=source)]
    record = ErrorRecord(message=message, exceptions=[ExceptionInfo("TypeError", frames=frames)])
    files = {"src/mail.js": f"user.zip1;\n{line}\n"}
    reported = engine_fix(("true",), ("true",), record, files=files).reported
    checked = Checked(True, True, (), "", comparison=Comparison(repaired=tuple(before.red)))
    return weigh_proof(checked, Runs(CheckRun(True), before, CheckRun(True)), reported, files)


def fail_with(*messages):
    return CheckRun(True, tests={each: Result("error", f"TypeError: {each}") for each in messages})


@pytest.mark.parametrize(
    ("message", "line", "is_code"),
    [
        (READING, "return user.home.zip1;", True),
        (READING, "  .zip1()", True),
        (READING, "return homes[key];", False),
        (READING, "return homes[zip1].zip10;", False),
        (READING, "return [...zip1, homes[key]];", False),
        ("Cannot set properties of null (setting '%s')", "home.zip1 = 1;", True),
        ("Cannot read property '%s' of undefined", "home.zip1", True),
        ("Cannot destructure property '%s' of 'home' as it is null.", "const { zip1 } = home;", True),
        ("undefined is not an object (evaluating 'user.home.%s')", "user.home.zip1", True),
        ("undefined method `%s' for nil", "home.zip1", True),
        ("unknown field '%s'", "throw unknown(home.zip1);", False),
    ],
)
def test_property_must_match_if_the_failing_line_names_it(message, line, is_code):
    for place in ({"line": line}, {"source": line}):
        assert not weigh_failures(message % "zip1", fail_with(message % "zip1"), **place).doubts
        assert (
            bool(weigh_failures(message % "zip1", fail_with(message % "zip2"), **place).doubts)
            is is_code
        )


@pytest.mark.parametrize("place", [{"line": "// moved"}, {"line": "a[b]", "file": "/app/dist/mail.js"}])
def test_whole_file_counts_if_the_line_has_moved_or_is_compiled(place):
    (doubt,) = weigh_failures(READING % "zip1", fail_with(READING % "zip2"), **place).doubts
    assert doubt.endswith("(the crash is about `zip1`)")
    assert not weigh_failures(READING % "ann", fail_with(READING % "bob"), **place).doubts


def test_failure_with_the_exact_message_is_quoted():
    messages = ["no row 12", "no row 1", "no row 3"]
    assert weigh_failures("no row 1", fail_with(*messages)).proof.failure == "TypeError: no row 1"
    assert weigh_failures("no row 9", fail_with(*messages)).proof.failure == "TypeError: no row 12"
    for form in ("  error: '%s'\n  name: 'TypeError'\n", "  TypeError [Error]: %s\n"):
        output = "".join(form % each + "    at run\n" * 10 for each in messages)
        assert form % "no row 1" in weigh_failures("no row 1", CheckRun(False, output)).proof.failure
