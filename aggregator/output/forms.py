"""The forms of the lines in which test runners, compilers, linters and build tools report a failure."""

import re
from collections.abc import Callable
from typing import NamedTuple

# How well a line explains a failure. A failed test comes first, because tests also print the errors that they expect.
OWN, TEST, DIAGNOSTIC, FATAL, ERROR, SUMMARY, LAST_WORDS = 1_000, 100, 80, 70, 60, 40, 20
FALLBACK = ERROR - 5  # a form above this weight is a recognised failure


class Form(NamedTuple):
    weight: int
    category: str
    line: re.Pattern[str]  # without its indentation; the first group names a test
    detail: re.Pattern[str] | None = None  # a line below it that says more
    runner: str = ""  # `runners` words the failed test in this runner's way
    is_general: bool = False  # any program may print it
    search: Callable[[str], object] | None = None  # a user's pattern, in place of `line`
    layout: str = ""  # `failed_tests` chooses its reader by it

    @property
    def is_test(self) -> bool:
        return self.category == "test_failure" and not self.search

    @property
    def has_message_first(self) -> bool:
        """Whether the message follows the name at once, also if `detail` does not know its words."""
        return bool(self.detail and _WHY in self.detail.pattern)

    def name_test(self, line: str) -> str:
        """Empty if lines of this form name no test."""
        return found[1].strip() if self.line.groups and (found := self.line.match(line)) else ""


def _form(weight: int, category: str, line: str, detail: str = "") -> Form:
    return Form(
        weight, category, re.compile(f"^(?:{line})"), re.compile(f"^(?:{detail})") if detail else None
    )


def _test(line: str, detail: str = "", weight: int = TEST, runner: str = "", layout: str = "") -> Form:
    return _form(weight, "test_failure", line, detail)._replace(runner=runner, layout=layout or runner)


def _general(weight: int, line: str, detail: str = "") -> Form:
    return _form(weight, "", line, detail)._replace(is_general=True)


def _anywhere(weight: int, words: str) -> Form:
    return Form(weight, "", re.compile(words), is_general=True)


_FILE = r"(?:[A-Z]:)?[^\s:(]{1,255}+(?<=[A-Za-z>])"
_PLACE = rf"{_FILE}:\d++(?::\d++)?"
_RAISED = r"(?>(?:\w++(?:\.|::|\$))*)\w*(?:Error|Exception|Failure)(?: \[\w+\])?(?::|$)"
_WHY = rf"{_RAISED}|(?i:expected|received|assert|thrown:|failed asserting|cannot |timed? ?out|error:)"
_ANY = r".*\w"
EXCEPTION = re.compile(f"^(?:{_RAISED})")

COUNT = _form(
    SUMMARY,
    "",
    r"(?:=+ |Tests:? +|Errors +|Found |✖ )?[1-9]\d* (?:failed|errors?|problems?|vulnerabilit)"
    r"|=+ \d+ passed.*, \d+ errors? in |Executed \d+ out of |Errors while running CTest"
    r"|test result: FAILED|FAILED \(",
)
PYTEST = _test(
    r"(?:FAILED|ERROR) ([^\s:]++(?:::[^\s\[]++(?:\[.*?\])?|(?<=\.py)))(?: - .*)?$", runner="pytest"
)
UNITTEST = _test(r"(?:FAIL|ERROR): (\w+ \([\w.]+\))", _RAISED, layout="unittest")
RSPEC = _test(r"Failure/Error: ", _WHY, TEST + 5, runner="rspec")
GO_TEST = _test(
    r"(?:--- FAIL:|=== FAIL: \S+) (\S+)(?: \(|$)", r"\S+\.go:\d+: \S|Error: |panic: ", runner="go"
)
MOCHA = _test(r"[1-9]\d* failing$", _WHY, TEST - 5, layout="mocha")  # the failed tests follow
ALL_PASSED = _form(
    LAST_WORDS, "", r"=+ \d+ passed|Test(?:s| Suites):? +(?:\d+ skipped, )?\d+ passed|test result: ok"
)
WARNING = _form(
    SUMMARY - 5, "lint", rf"(?:{_PLACE}|{_FILE}): (?i:warning)|\d+:\d+ +warning |WARNING +- "
)
# After such a line, the warnings are the reason.
STRICT = _form(
    SUMMARY,
    "",
    r"build finished with problems, \d+ warning|Aborted with \d+ warning|ESLint found too many warn"
    r"|error: warnings found and -Werror",
)
SIGNALS = (COUNT, ALL_PASSED, STRICT)  # they change the rank of other lines
# A test that passed, was skipped or has only begun. Its name may have any words.
PASSED = re.compile(
    r"^(?:[✓✔√○↓]|ok\b|\((?:pass|skip)\)|=== (?:RUN|CONT|PAUSE|NAME)|\[ +(?:OK|RUN) +\]|# Subtest: |Start +\d+: "
    r"|\S+\.py(?:::\S++$| [.sx]++(?: |$))|[\d.]+s (?:call|setup|teardown) |\[INFO\] Running |\[info\] +- )"
    r"|\b(?:X?PASS(?:ED)?|Passed|SKIP(?:PED)?|XFAIL|OK)\b|\.\.\. ?(?:ok|skipped|ignored|expected failure)\b"
    r"|Failures: 0, Errors: 0|\"Action\":\"(?:run|pass|skip)\"|' passed \("
)

# A tool says that a command of its own failed. That command has said why, unless it was silent.
_STATUS = r"exit (?:code:|status) \d+$"
DOCKER = _form(
    FATAL, "docker_build", rf"(?:(?:ERROR|error): )?(?:target \S+ )?failed to (?:solve|build).*{_STATUS}"
)
GRADLE = _form(FATAL, "", r"Execution failed for task |A problem occurred \w+ing ", r"> ")
WRAPPERS = (
    DOCKER,
    GRADLE,
    _form(
        FATAL,
        "",
        r"\[ERROR\] Failed to execute goal .*(?:Compilation failure|are test failures|Process exited with an error)",
    ),
    _form(
        ERROR + 4,
        "",
        rf"Error: (?:error )?building at STEP .*{_STATUS}|E: Sub-process \S+ returned an error"
        r"|dpkg: error processing package |error: could not document "
        r"|ERROR: (?:Failed building wheel|Could not build wheels|Failed to build (?:'|installable|one or more))"
        r"|\u00d7 (?:.* did not run successfully|Failed to build |Encountered error while generating)"
        r"|Failed: +\S+#\S+$|Script .* returned with error code"
        r"|ERROR:? +(?:run failed: command|command finished with error)",
    ),
)
# The output of the wrapped command begins below such a line.
BUILD_STEP = re.compile(r"^(?:(?:#\d+|>) \[[^\]]*\d\] [A-Z]|(?i:step) \d+/\d+ ?: [A-Z]{3})")
STEP_DONE = re.compile(r"^(#\d+ )(?:DONE [\d.]+s|CANCELED)$")
NPM = _form(
    ERROR, "", r"npm (?:ERR!|error) (?!syscall )(?=\S)"
)  # the first line says why, and advice follows

MARKED = (
    _general(
        ERROR + 4,
        r"(?!ERROR: usage)(?:[\w./-]++: |│ )?(?i:error|fatal)(?:\(\w+\))?: +\S",
        r"Caused by: \S|╰─▶",
    ),
    _general(
        ERROR - 4,
        r"(?i:\[(?:error|fatal)\]) +\w|(?:ERROR|FATAL|error|E:) +\w|[❌✖✗✘\u00d7] +(?!\d+ problem)\S",
    ),
)

# The first form that matches counts.
FORMS = (
    # pytest, unittest
    _test(
        rf"E {{3,}}(?:{_RAISED}|assert |Failed: |fixture '|(?>(?:\w++\.)*)[A-Z]\w+: )",
        weight=TEST + 12,
        runner="pytest",
    ),
    PYTEST,
    _test(r"([^\s:]++::\S++) (?:FAILED|ERROR)\b", weight=TEST - 15, layout="pytest"),
    _test(r"\[gw\d+\] \[[ \d%/]+\] (?:FAILED|ERROR) (\S+)", weight=TEST - 15, layout="pytest"),
    UNITTEST,
    # Jest, Vitest, Playwright, Mocha, Bun, TAP, Node.js
    _test(r"● Test suite failed to run", _ANY, runner="jest"),
    _test(
        r"● (?!Console|[ (/]|\S+\.service|\w+ Warning|Validation Error|Cannot log)(.+)",
        _WHY,
        runner="jest",
    ),
    _test(r"FAIL  +((?:\S+ +){1,3}> .+|\S+(?= \[ ))", _WHY, runner="vitest"),
    _test(r"\d+\) ((?:\[[^\]]+\] \u203a )?\S+:\d+:\d+ \u203a [^─]+)", _WHY),
    MOCHA,
    _test(r"\(fail\) (.+?)(?: \[[\d.]+m?s\])?$"),
    _test(r"not ok \d+ (?:- )?([^#]++)$", rf"(?:error|message): [^|>]|{_RAISED}", runner="tap"),
    _test(r"[✖✕\u00d7✗✘] (.+?) \(?[\d.]+ ?m?s\)?$", _RAISED, TEST - 12),
    # Go, Ginkgo, Rust
    GO_TEST,
    _test(r'\{"Time":"[^"]+","Action":"fail","Package":"[^"]+","Test":"([^"]+)"', layout="go"),
    _test(r"\[(?:FAIL|PANICKED!|TIMEDOUT)\] (.*\[(?:It|\w+Each|\w+Suite)\].*)", weight=TEST + 4),
    _test(r"\[(?:FAIL|FAILED|PANICKED)\] \w", weight=TEST - 8),
    _test(r"thread '(?!main')[^']+' (?:\(\d+\) )?panicked at ", _ANY, layout="cargo"),
    _test(r"test (\S+(?: - .+)?) \.\.\. FAILED", weight=TEST - 6, layout="cargo"),
    _test(
        r"(?:FAIL|TIMEOUT|SIG[A-Z]+) \[ *[\d.]+s\] (?:\([ \d/]+\) )?\S+ (\S+)",
        weight=TEST - 6,
        layout="cargo",
    ),
    # Surefire, Gradle, .NET, RSpec, Minitest, PHPUnit, ExUnit, GoogleTest, CTest, Bazel, Automake and lit
    _test(r"(?:\[ERROR\] )?(\S++) +(?:-- )?Time elapsed: .*<<< (?:FAILURE|ERROR)!", _ANY),
    _test(r"(\w[^>]{0,200}> .+) FAILED$", _ANY),
    _test(r"Failed (\S++|[^\s(]++\(.*\)) \[[<\d]", r"(?!Error Message)\w"),
    RSPEC,
    _test(r"rspec \S+ # (.+)", runner="rspec"),
    _test(r"([A-Z][\w:]*+#test_.{1,255}?)(?: \[\S+\])?:$", _ANY, runner="minitest"),
    _test(r"\d+\) ([\w\\]+::\w+|test .+ \([\w.]+\)$)", r"(?!\S+:\d+$).*\w"),
    _test(r"\[  FAILED  \] ([\w/]+\.[\w/]+)"),
    _test(r"\d+ - (\S+) \((?:Failed|Timeout|SEGFAULT|Subprocess aborted)\)", weight=TEST - 12),
    _test(r"(//\S+) +(?:FAILED|TIMEOUT) in ", weight=TEST - 12),
    _test(r"FAIL: (\S+(?: :: \S+)?)(?:$| \()", weight=TEST - 15),
    # Karma, ScalaTest, Meson, Perl, Dart, XCTest
    _test(r"(?:Chrom|Firefox|Safari|Edge)[\w .]+\([^)]+\) (.+) FAILED$", _ANY),
    _test(r"(?:\[info\] +)?- (.+) \*\*\* FAILED \*\*\*", _ANY),
    _test(r"\d+/\d+ (\S++(?: [/-] \S++)?) +(?:FAIL|TIMEOUT|ERROR) ", weight=TEST - 12),
    _test(r"# +Failed test '(.+)'"),
    _test(r"\d\d:\d\d \+[\d ~-]+: (.+) \[E\]$", _ANY),
    _test(r"Test [Cc]ase '(.+)' failed "),
    _form(
        DIAGNOSTIC + 5,
        "coverage",
        r"FAIL Required test coverage|(?:ERROR: )?Coverage (?:failure: |for .* does not meet)"
        r"|Jest: .* threshold .*(?:not met|exceeded)",
    ),
    _test(r"No tests? (?:files )?(?:were )?found|=* ?no tests ran", weight=DIAGNOSTIC + 5),
    # Formatters
    _form(
        DIAGNOSTIC, "formatting", r"[Ww]ould reformat:? \S|reformatted \S|\[warn\] \S+\.\w+$|Diff in \S+"
    ),
    _form(DIAGNOSTIC, "formatting", r"unformatted: ", r"--> "),
    _form(
        DIAGNOSTIC, "formatting", r"ERROR: \S+ Imports are incorrectly|\S++ format ━|Fixing \S+\.\w+$"
    ),
    # Type checkers, compilers and linters
    _form(DIAGNOSTIC, "type_error", rf"{_FILE}(?:(?<=\.py)|(?<=\.pyi)):[\d:]+ error: "),
    _form(DIAGNOSTIC, "type_error", rf"(?:\S++ (?:- )?)?error TS\d+: |{_PLACE} - error: |Type error: "),
    _form(DIAGNOSTIC, "compile_error", r"error\[[\w-]+\]: ", r"--> "),
    _form(
        DIAGNOSTIC, "compile_error", rf"(?:{_PLACE}|{_FILE}\([\d,]+\)) ?: (?:fatal )?(?:error|ERROR)\b"
    ),
    _form(DIAGNOSTIC, "compile_error", rf"\[(?:ERROR|error)\] {_FILE}:\[?\d|e: \S+\.kts?:"),
    _form(
        DIAGNOSTIC,
        "compile_error",
        r"(?:\S++ ){1,3}undefined (?:reference to|symbol:)|Undefined symbols ",
    ),
    _form(DIAGNOSTIC, "compile_error", rf"(?:vet: )?{_FILE}(?<=\.go):\d+:\d+: "),
    _form(DIAGNOSTIC, "", r"CMake Error|ERROR in \S|Module not found: |error during build:", _ANY),
    _form(DIAGNOSTIC, "lint", rf"{_PLACE}:? (?:[A-Z]{{1,5}}\d{{3,4}}\b|[CEF]: |lint/|error |\S+ ==> )"),
    _form(DIAGNOSTIC, "lint", r"\d+:\d+ +(?:error|✖) |\^[-^]* SC\d{4}"),
    _form(FATAL - 5, "lint", rf"{_FILE}:\d+:\d+: (?!warning|note|info| )"),
    # Package managers and build tools
    _form(
        DIAGNOSTIC,
        "dependency_missing",
        r"ERROR: (?:Could not find a version|Cannot install |Package '.*requires)",
    ),
    _form(
        DIAGNOSTIC,
        "dependency_missing",
        r"\S No solution found|E: (?:Unable to locate|Package ')",
        r"╰─▶",
    ),
    _form(
        DIAGNOSTIC,
        "dependency_missing",
        r"npm (?:ERR!|error) (?:notarget No|404 Not|ERESOLVE |Missing: |Invalid: )",
    ),
    _form(
        FATAL,
        "vulnerability",
        r"│ (?:critical|high|moderate|low) +│|Severity: \w+$|Vulnerability #\d",
        r".*[a-z]",
    ),
    _form(
        FATAL + 5,
        "outdated_files",
        r"go: (?:updates to go\.mod needed|inconsistent vendoring)|\[?ERR_PNPM_OUTDATED_LOCKFILE"
        r"|(?:➤ YN0028: \W*|error:? )?(?:[Tt]he|Your) lock ?file .*(?:needs to be updated|been modified)"
        r"|pyproject\.toml changed significantly",
    ),
    *WRAPPERS,
    _form(FATAL, "", r"\[ERROR\] (?:Failed to execute goal|Plugin \S+ or one|Non-\w+ )"),
    _form(FATAL, "configuration_error", r"\[(?:ERROR|FATAL)\] .* line \d+, column \d+$"),
    _form(
        FATAL, "", r"\S++ \*\*\* (?!\[|Waiting)\w.*Stop\.$|\[?ERR_PNPM_(?!RECURSIVE)|configure: error: "
    ),
    _form(FATAL, "docker_build", r"(?:ERROR|error): failed to (?:solve|build)"),
    _form(FATAL - 4, "lint", r"[^.].{0,120}?\.{3}Failed$", r"(?!- (?:hook id|duration|exit code))\S"),
    _form(ERROR, "outdated_files", r"diff --git |modified: +\S", r"[-+](?![-+])"),
    NPM,
    STRICT,
    # Any program
    _form(FATAL + 10, "killed", r"The runner has received a shutdown signal"),
    _form(FATAL + 5, "timeout", r"The operation was canceled\.$"),
    _form(
        TEST + 5,
        "timeout",
        r"panic: test timed out|The (?:action|job) .*(?:has timed out|maximum execution time)",
    ),
    _form(
        DIAGNOSTIC + 5,
        "",
        r"panic: |fatal error: |Fatal Python error|==\d+==ERROR: |WARNING: DATA RACE|FATAL ERROR"
        r"|\S++ \S++(?<=\d:) .*Assertion .* failed\.$|terminate called after ",
    ),
    _form(FATAL + 5, "", r"thread 'main' .*panicked at ", _ANY),
    _general(FATAL + 3, rf"(?:Caused by: |Exception in thread \S+ |Uncaught )?(?!Error:){_RAISED}"),
    *MARKED,
    # Lines that only count or name what failed
    _form(
        SUMMARY + 10, "", r"FAIL\s+\S|FAILED: |> Task \S+ FAILED|_{3,} \S.* _{3,}$|\S*Dockerfile\S*:\d+$"
    ),
    COUNT,
    ALL_PASSED,
    WARNING,
)

# rustc, Clippy and Ruff put the place below the message.
ABOVE_PLACE = _form(DIAGNOSTIC, "lint", r"(?!warning|note|help|info)[\w-]+[: ]", r"--> ")
ANNOTATION = _form(FATAL + 2, "", _ANY)  # a line that the step itself marked as an error
# Python ends a traceback with the exception, whatever its name is.
BELOW_FRAME = _general(FATAL + 3, r"(?>(?:\w++\.)*)[A-Z][a-z]\w+: \S")
RAISED = _general(ERROR + 4, _ANY)  # the exception of any other stack trace
GRADLE_CAUSE = _form(FATAL + 1, "", r"> \S")  # below its summary; each one is the cause of the one above
UNKNOWN = _general(LAST_WORDS, "")
# The verdict of a test runner that we do not know. It is searched anywhere in a line.
VERDICT = _anywhere(
    ERROR - 4, r"(?<!\d )(?<!BUILD )(?<![\w'\"=/-])FAIL(?:ED)?\b(?!\W*\d+\b(?!\.)| code)"
)
# This form is searched anywhere in a line, in small letters.
CAUSE = _anywhere(
    FATAL,
    r"command not found|: not found$|no such file or dir|permission denied|no space left|out of memory"
    r"|not accessible by|connection (?:refused|reset|timed out)|could not resolve |rate limit exceeded"
    r"|segmentation fault|no module named |cannot find module |returned error: |bad gateway|service unavailable"
    r"|is not recognized as |unbound variable|bad credentials|denied to |too ?many ?requests"
    r"|timed out (?:after|waiting)",
)

# Formatters and linters name the files that they can repair. The fixer for code style reads these lines.
STYLE = re.compile(
    r"^(?:[Ww]ould reformat|reformatted |unformatted: |--> |\[warn\] |\S++ [A-Z]+\d+ \[\*\]|- hook id: "
    r"|\d+ .*(?:reformatted|`--fix`)|\[\*\] \d)"
)
NAMES_FILE = re.compile(
    r"^(?:/\S+\.\w+$|diff --git |--- \S+\.pyi?$)"
)  # so do these, but they may be data

_ALL = re.compile(
    "^(?:{})".format(
        "|".join(f"(?P<f{index}>{form.line.pattern[1:]})" for index, form in enumerate(FORMS))
    )
)


def find_form(line: str) -> Form | None:
    found = _ALL.match(line)
    return FORMS[int(found.lastgroup[1:])] if found and found.lastgroup else None


def is_wrapper(line: str) -> bool:
    return any(form.line.match(line) for form in WRAPPERS)
