"""Reads the end of a failed command: its reason, its stack trace, and the lines that may be shown.

Standard output may be data, as in `pg_dump > file`. So only stack traces and failure messages are taken from it.
"""

import re
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from aggregator.output import forms, launchers, rust, vllm
from aggregator.output.clue import FORM_CHARS, ROUTINE, Clue
from aggregator.output.javascript import find_thrown
from aggregator.output.log_line import read_log_line
from aggregator.output.noise import (
    is_progress,
    is_prose,
    is_statement,
    says_error,
    says_problem,
)
from aggregator.output.ranking import Ranking, find_trace, rank_lines
from aggregator.output.reason import ERROR, PLAIN, WARNING, Reason, is_own_sentence, weigh
from aggregator.output.runners import describe_test
from aggregator.output.traces import (
    LATER_LINES,
    Trace,
    find_engine_failure,
    find_last_trace,
    find_traces,
)
from aggregator.output.wrappers import remove_prefix

OUTPUT_LINES = 200  # at the end of standard output, in which a line that is marked as an error counts
LAST_LINES = 3  # in which any sentence about an error counts

_OF_CODE = ("compile_error", "type_error", "lint")
# Such a line of standard output is a message, wherever it stands.
_MESSAGE = re.compile(
    r"^(?:[A-Z]{1,4}\d{3,4} (?:\[\*\] )?[A-Z`]|[\w.]{1,99}(?:Error|Exception): |(?:PHP )?Parse error: "
    r"|npm (?:ERR!|error) \w"
    r"|\S{1,255}[\d)](?::| -) (?:fatal )?error\b|(?:Failed to|Unable to|Could not|Cannot) [^\t,;|]++$)"
)
# Trainers separate their figures with bars or commas, as data does.
_TRAINING_STEP = re.compile(r"(?i)^ {0,9}\[?(?:step|epoch|iter|iteration|batch)[ :]{1,12}\d")
_VERDICT = re.compile(r"^FAIL(?:ED|URE)?\b")
_FIRST_COLUMN = re.compile(r"^\S++(?<![._\-]\d)(?<![._\-]\d\d) ++\| ")  # unlike `web-1 | `
_DATA = re.compile(
    r"""^(?:[{(<"']|\[[\[{"]|-- |INSERT |COPY |CREATE |\s{1,99}")|[\x00-\x1f]|[^\s\d][,;|]\S|\d[,;|][^\s\d]| \| """
)


class Failure(NamedTuple):
    reason: str  # empty if the command gave none
    trace: Trace | None
    logs: list[str]

    @property
    def is_abort(self) -> bool:
        return self.trace is not None and self.trace.is_abort


def read_failure(errors: Sequence[str], output: Sequence[str] = ()) -> Failure:
    """`errors` and `output` are the last clean lines of standard error and standard output."""
    return _read_ranked(rank_lines(errors), errors, output)


def _read_ranked(ranking: Ranking, errors: Sequence[str], output: Sequence[str]) -> Failure:
    reason, trace = _word(ranking), _choose_trace(ranking, ranking.trace)
    test, _ = _find_test(ranking, trace)
    if test and not (
        trace and trace.raised.frames and trace.raised.message and _is_last(trace, ranking)
    ):
        return Failure(test, None, list(errors))
    if trace and trace.is_secondary and trace.raised.type != "ChildFailedError":
        # The program ended with a message, and Python complained afterwards.
        lines = [line.content for line in ranking.lines]
        above = lines[: trace.numbers[0]]
        if above and above[-1].startswith("Exception ignored"):
            first = next(n for n, line in enumerate(above) if line.startswith("Exception ignored"))
            earlier = read_failure(above[:first], output)
            if earlier.reason:
                return earlier._replace(logs=[*earlier.logs, *lines[first:]])
    if failure := _read_dead_engine(trace, errors, output) or _read_killed_rank(trace, errors, output):
        return failure
    if trace:
        return Failure(_describe(trace) if trace.is_abort else reason.text, trace, list(errors))
    return _read_output(output, _complete_chain(reason, ranking), errors)


def _complete_chain(reason: Reason, ranking: Ranking) -> Reason:
    """If the reason is one line of an error of anyhow, return the error's message with its innermost cause.

    Alone, `1: Permission denied` does not say what failed, and `Error: cannot load the settings` does not say why.
    """
    lines = [line.content for line in ranking.lines[-OUTPUT_LINES:]]
    completed, start = reason, 0
    while reason.text and start < len(lines):
        cause, end = rust.read_cause(lines, start + 1)
        has_reason = end > start + 1 and any(reason.text in line for line in lines[start:end])
        if has_reason and (message := weigh(lines[start]).text):
            completed = Reason(rust.join_cause(message, cause), ERROR)
        start = end
    return completed


def _read_dead_engine(
    trace: Trace | None, errors: Sequence[str], output: Sequence[str]
) -> Failure | None:
    """vLLM logs the cause to standard output, so standard error may have only the consequences."""
    if not trace or not vllm.is_consequence(trace.raised):
        return None
    logged = find_traces([line.prefixed for line in rank_lines(output).lines], is_running=True)
    if cause := find_engine_failure(logged):
        return Failure(_describe(cause), cause, [*errors, *cause.lines])
    death = vllm.find_death([*errors, *output])
    return Failure(death, None, list(errors)) if death else None


def _read_killed_rank(
    trace: Trace | None, errors: Sequence[str], output: Sequence[str]
) -> Failure | None:
    """DeepSpeed's last line explains the failure, unless a rank has printed a reason of its own."""
    lines = [*errors[-LATER_LINES:], *output[-LATER_LINES:]]
    kill = next((text for line in lines if (text := launchers.describe_deepspeed_kill(line))), "")
    if not kill or (trace and trace.is_abort and kill.endswith("SIGABRT")):
        return None
    if trace and not (trace.is_secondary or launchers.is_cut_off(trace.raised)):
        return None
    return Failure(kill, None, list(errors))


def _describe(trace: Trace) -> str:
    return ": ".join(filter(None, (trace.raised.type, trace.raised.message.partition("\n")[0])))


def read_mixed(lines: Sequence[str]) -> Failure:
    """The same for a command whose two outputs are one stream. Any line may be standard output."""
    ranking = rank_lines(lines)
    failure = _read_ranked(ranking, lines, ())
    test, shown = _find_test(ranking, failure.trace, may_be_data=True)
    if failure.trace or test:
        return failure._replace(logs=failure.trace.lines if failure.trace else shown)
    if failure.reason and failure.reason == find_thrown(lines):
        return failure._replace(logs=[failure.reason])
    report = _find_report(ranking)
    words = [line for line in lines[-OUTPUT_LINES:] if line in report or not _is_data(line)]
    words = [*(line for line in report if line not in words), *words]
    is_shown = failure.reason and any(failure.reason in line for line in report)
    reason, style = failure.reason if is_shown else read_failure(words).reason, _find_style_report(words)
    logs = [
        line
        for line in words
        if line in style
        or says_error(line)
        or weigh(line).weight == WARNING
        or (reason and reason in line)
    ]
    return Failure(reason, None, logs)


def choose_messages(output: Sequence[str]) -> list[str]:
    """Return the lines of standard output that show what a running command has done last, without its data."""
    lines = [line for line in output[-OUTPUT_LINES:] if line.strip()]
    words = [line for line in lines if _TRAINING_STEP.match(line) or not _is_data(line)]
    last_words = words[-LAST_LINES:] if len(words) == len(lines) else []
    return [line for line in words if line in last_words or _shows_activity(line)]


def _shows_activity(line: str) -> bool:
    if (logged := read_log_line(line)) and logged.level:
        return not logged.has_data
    return bool(_TRAINING_STEP.match(line)) or is_progress(line) or says_error(line)


def _word(ranking: Ranking) -> Reason:
    """The reason of a command is the last line of the best report, as the key line in CI is the first one."""
    best, last = ranking.clues[0] if ranking.clues else None, ranking.last_words
    if not best or not (best.form.weight > forms.FALLBACK or _is_strict(ranking)):
        return ranking.said
    if best.form.category == "formatting" or (last and _ends_report(last, ranking.said, best)):
        return ranking.said
    line = best.line
    if best.form.is_test or " panicked at " in line.bare:
        line = best.find_detail() or line
    elif best.form.category in _OF_CODE:
        line = next((each for each in ranking.lines if each.number == ranking.end), line)
    return Reason(weigh(line.bare).text or line.bare, ERROR)


def _is_strict(ranking: Ranking) -> bool:
    return ranking.clues[0].form is forms.WARNING and any(
        each.form is forms.STRICT for each in ranking.clues
    )


def _ends_report(last: Clue, said: Reason, best: Clue) -> bool:
    """Whether the last words belong to the best report or go beyond it. Its advice, code and summary do neither."""
    if last.line is best.line or best.form in (*forms.WRAPPERS, forms.GRADLE_CAUSE):
        return True
    if forms.NPM.line.match(last.line.bare):
        return False
    if best.form.is_general and best.form is not forms.VERDICT:
        return not (last.is_routine and last.line.source != best.line.source)
    if last.form is best.form:
        return True
    # A difference between files, or a place in one, need not be an error.
    if best.form.category and forms.ERROR <= best.form.weight <= forms.FATAL - 5:
        return said.weight >= PLAIN and not last.line.content.startswith(("+", "-", "@", " ", "\t"))
    if last.line.number < best.line.number or not last.is_telling:
        return False
    if last.form.weight > forms.FALLBACK or last.line is best.find_detail():
        return True
    if not is_own_sentence(last.line.content, said.text.lstrip("/.[")) or is_progress(
        said.text.partition(": ")[2]
    ):
        return False
    went_on = any(
        is_progress(each.bare)
        for each in last.around
        if best.line.number < each.number < last.line.number
    )
    return is_prose(said.text) if went_on else is_statement(said.text)


def _find_test(
    ranking: Ranking, trace: Trace | None, may_be_data: bool = False
) -> tuple[str, list[str]]:
    """With most runners, a stack trace says more than the name of the test. A script may imitate their lines."""
    if not (clue := ranking.test):
        return "", []
    test, shown = describe_test(ranking)
    if clue.form.runner:
        return test, shown
    last = ranking.last_words
    if trace or (last and last.line.content in shown) or clue.line.bare.startswith("FAIL: "):
        return "", []
    if clue.form.weight <= forms.TEST - 12 and last and _ends_report(last, ranking.said, clue):
        return "", []
    return ("", []) if may_be_data and any(_is_data(line.strip()) for line in shown) else (test, shown)


def _find_report(ranking: Ranking) -> list[str]:
    """The lines of a known tool that rank first. They are messages, even in standard output."""
    form = ranking.clues[0].form if ranking.clues else forms.UNKNOWN
    if form.is_general or not (form.weight > forms.ERROR or form is forms.NPM or _is_strict(ranking)):
        return []
    # `Fixing a.csv` and `Severity: low` may be data.
    if form.category in ("formatting", "vulnerability"):
        return []
    found = {clue.line for clue in ranking.clues if clue.form is form}
    found |= {line for line in ranking.lines if line.number == ranking.end}
    if form is forms.MOCHA and (detail := ranking.clues[0].find_detail()):
        found.add(detail)
    return [line.text for line in sorted(found) if _is_diagnostic(line.text) or not _is_data(line.text)]


def _read_output(output: Sequence[str], said: Reason, errors: Sequence[str]) -> Failure:
    """`said` is the best that standard error has."""
    ranking = rank_lines(output)
    trace = _choose_trace(ranking, find_trace(ranking.lines, is_running=True))
    test, shown = _find_test(ranking, trace, may_be_data=True)
    if ranking.test and test and (said.weight < ERROR or ranking.test.form.weight >= forms.TEST):
        return Failure(test, None, [*errors, *shown])
    if said.weight == ERROR:
        return Failure(said.text, None, list(errors))
    if trace and (trace.raised.frames or trace.is_abort):
        return Failure(said.text or trace.raised.type, trace, [*errors, *trace.lines])
    # A command that explains itself on standard error is overruled only by its very last words.
    is_explained = said.weight == PLAIN
    last = [line for line in output if line.strip()][-(LATER_LINES if is_explained else OUTPUT_LINES) :]
    report = [line for line in _find_report(ranking) if line in last or not is_explained]
    last = [*(line for line in report if line not in last), *last]
    messages = [
        line
        for index, line in enumerate(last)
        if line in report or _is_message(line, not is_explained and len(last) - index <= LAST_LINES)
    ]
    reason = _word(ranking)
    if not (report and reason.text and any(reason.text in line for line in messages)):
        reason = _word(rank_lines(messages))
    kept = {*messages, *_find_style_report(last)}
    is_better = reason.weight > said.weight or (reason.weight == PLAIN and not is_explained)
    return Failure(
        reason.text if is_better else said.text, None, [*errors, *filter(kept.__contains__, last)]
    )


def _find_style_report(lines: Sequence[str]) -> set[str]:
    """ESLint names a file in the line above its findings."""
    files = {line for line, below in pairwise(lines) if line.startswith("/") and _is_diagnostic(below)}
    return files | {
        line
        for line in lines
        if forms.STYLE.match(line.lstrip()) or (_is_diagnostic(line) and not _is_data(line))
    }


def _choose_trace(ranking: Ranking, trace: Trace | None) -> Trace | None:
    """`trace`, unless passing tests have printed it. A structured log has one in a field of its last error."""
    if trace and ranking.clues:
        form = ranking.clues[0].form
        times = Counter(line.content for line in ranking.lines)
        is_routine = min(times[line] for line in trace.lines) >= ROUTINE
        detail = ranking.clues[0].find_detail()
        is_other = form.is_test and is_routine and detail and detail.content not in trace.lines
        return None if form.category == "coverage" or is_other else trace
    for line in reversed(ranking.lines[-LATER_LINES:]):
        if (logged := read_log_line(line.content)) and logged.is_error:
            return find_last_trace(logged.stack.split("\n"))
    return trace


def _is_last(trace: Trace, ranking: Ranking) -> bool:
    """Whether no summary of a test runner follows."""
    return not any(
        line.bare.startswith(("=", "FAIL", "# fail", "Tests"))
        for line in ranking.lines[trace.numbers[0] :]
    )


def _is_data(line: str) -> bool:
    logged = read_log_line(line)
    return bool(_DATA.search(line)) and not (
        logged and logged.level and not line.partition("\t")[0].isdecimal()
    )


def _is_diagnostic(line: str) -> bool:
    """Compilers and linters quote code, which looks like data."""
    is_clock = line.partition(":")[0].isdecimal()  # ESLint indents its `12:30  error`
    form = None if is_clock else forms.find_form(line.strip()[:FORM_CHARS])
    return bool(
        _MESSAGE.match(line) or (form and form.weight == forms.DIAGNOSTIC and form.category in _OF_CODE)
    )


def _is_message(line: str, is_last: bool) -> bool:
    line = line if _FIRST_COLUMN.match(line) else remove_prefix(line)
    if _is_diagnostic(line):
        return True
    if _is_data(line):
        return False
    if logged := read_log_line(line):
        return logged.is_error
    return bool(_VERDICT.match(line)) or (is_last and " " in line and says_problem(line))
