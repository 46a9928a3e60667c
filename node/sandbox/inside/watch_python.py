# pyright: basic
"""Every Python of a check loads this file. It writes the results of pytest and unittest into `results` beside it.

A red test neither stops the run nor sets the exit status. So the later steps of a check run, and the status is theirs.
Without the folder `results` it does nothing. It must work with Python 3.6.
"""

import contextlib
import glob
import json
import os
import re
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
RESULTS = os.path.join(HERE, "results")
REPOSITORY = os.path.join(os.path.dirname(HERE), "repository")
BUSY = "AGGREGATOR_TESTING"  # workers, and runners that a test starts, must stay as they are
VARIABLES = dict(os.environ)  # before tests change them
RED = ("failed", "error", "unloaded")
MESSAGE_CHARS = 400  # of one exception
BELOW_STACK = re.compile(r'(?m)^((?: +\| )?)  File ".*\n(?:\1    .*\n)*\1(\w.*)')


def save(tests: dict) -> None:
    rows = [[name, *result] for name, result in tests.items()]
    is_environment = sys.prefix != sys.base_prefix or os.path.isdir(
        os.path.join(sys.prefix, "conda-meta")
    )
    folders = [os.path.dirname(sys.executable)] if is_environment else []
    with open(os.path.join(RESULTS, f"{time.time():.6f}-{os.getpid()}"), "w", encoding="utf-8") as file:
        json.dump({"tests": rows, "path": [*folders, *os.get_exec_path()], "variables": VARIABLES}, file)


def classify(message: str) -> str:
    return "failed" if message.startswith(("assert", "AssertionError", "Failed")) else "error"


def add_causes(message: str, trace: str) -> str:
    """Append the line below each stack in `trace`. It names a cause, or a member of a group."""
    causes = [line[:MESSAGE_CHARS] for _, line in BELOW_STACK.findall(trace)]
    return "\n".join(dict.fromkeys([message[:MESSAGE_CHARS], *causes]))


class PytestPlugin:
    def __init__(self) -> None:
        self.tests, self.failures, self.folder = {}, 0, ""

    def pytest_configure(self, config) -> None:
        os.environ[BUSY] = "1"
        config.option.maxfail, config.option.continue_on_collection_errors = 0, True
        root = str(getattr(config, "rootpath", None) or config.rootdir)
        self.folder = (root + "/").partition(REPOSITORY + "/")[2]

    def pytest_unconfigure(self) -> None:
        os.environ.pop(BUSY, None)

    def pytest_collectreport(self, report) -> None:
        if report.failed:
            self.add_failure(report, "unloaded")

    def pytest_runtest_logreport(self, report) -> None:
        name = self.folder + report.nodeid
        if report.failed:
            self.add_failure(report)
        elif self.tests.get(name, [""])[0] in RED:
            return
        elif report.skipped or hasattr(report, "wasxfail"):
            self.tests[name] = "skipped", ""
        elif report.passed and report.when == "call":
            self.tests[name] = "passed", ""

    def add_failure(self, report, outcome: str = "") -> None:
        lines = str(report.longrepr).splitlines() or [""]
        marked = [line[1:].strip() for line in lines if line.startswith("E ")]
        crash = getattr(report.longrepr, "reprcrash", None)
        message = crash.message if crash else (marked or lines)[-1]
        chain = getattr(report.longrepr, "chain", ())[:-1]
        causes = [cause.message[:MESSAGE_CHARS] for _, cause, _ in chain if cause]
        message = "\n".join([add_causes(message, "\n".join(lines)), *causes])
        self.tests[self.folder + report.nodeid] = outcome or classify(message), message
        self.failures += 1

    def pytest_sessionfinish(self, session) -> None:
        save(self.tests)
        # A plugin counts a further failure if the coverage is too low.
        if session.exitstatus == 1 and 0 < session.testsfailed <= self.failures:
            session.exitstatus = 0


class WorkerPlugin:
    def pytest_configure(self, config) -> None:
        if hasattr(config, "workerinput"):  # a worker of xdist reads `-x` for itself
            config.option.maxfail = 0


def watch_pytest(module) -> None:
    create = module.PytestPluginManager.__init__

    def create_with_plugin(self, *args, **options) -> None:
        create(self, *args, **options)
        if BUSY not in os.environ:
            self.register(PytestPlugin())
        elif "PYTEST_XDIST_WORKER" in os.environ:
            self.register(WorkerPlugin())

    module.PytestPluginManager.__init__ = create_with_plugin


def watch_unittest(module) -> None:
    run, start = module.TextTestRunner.run, module.TestResult.startTest

    def start_and_note(self, test) -> None:
        if isinstance(test, module.TestCase):
            vars(self).setdefault("_started_tests", []).append(name_test(test))
        start(self, test)

    def run_and_save(self, test):
        if BUSY in os.environ:
            return run(self, test)
        os.environ[BUSY], module.TestResult.startTest = "1", start_and_note
        self.failfast = False
        if hasattr(test, "failfast"):  # the parallel suite of Django
            test.failfast = False
        try:
            result = run(self, test)
        finally:
            os.environ.pop(BUSY, None)
            module.TestResult.startTest = start
        save(read_result(result))
        result.failures, result.errors, result.unexpectedSuccesses = [], [], []
        return result

    module.TextTestRunner.run = run_and_save


def name_test(test) -> str:
    name = test.id().replace("unittest.loader._FailedTest.", "")
    if name.startswith(("setUpClass (", "setUpModule (")):
        name = name.partition("(")[2][:-1]
    script = os.path.basename(getattr(sys.modules["__main__"], "__file__", "__main__"))
    return name.replace("__main__", os.path.splitext(script)[0], 1)


def read_result(result) -> dict:
    tests: dict = dict.fromkeys(getattr(result, "_started_tests", ()), ("passed", ""))
    for test, _ in result.skipped + result.expectedFailures:
        tests[name_test(test)] = "skipped", ""
    for test in result.unexpectedSuccesses:
        tests[name_test(test)] = "failed", "unexpected success"
    for test, trace, *_ in result.failures + result.errors:
        lines = trace.rpartition('\n  File "')[2].splitlines()[1:]
        message = next((line for line in lines if line[:1].strip()), trace)
        message = add_causes(message, trace)
        is_group = type(test).__name__ in ("_FailedTest", "_ErrorHolder")
        for each in (test, test.test_case) if type(test).__name__ == "_SubTest" else (test,):
            tests[name_test(each)] = "unloaded" if is_group else classify(message), message
    return tests


def plant(site_packages: str, folder: str = HERE) -> None:
    """Let a Python load this file even if the check replaces PYTHONPATH."""
    path = os.path.join(site_packages, "watch_python.pth")
    with contextlib.suppress(OSError), open(path, "w", encoding="utf-8") as file:
        file.write(f"{folder}\nimport watch_python\n")


def plant_beside(program: str) -> None:
    prefix = os.path.dirname(os.path.dirname(program))
    if BUSY not in os.environ and os.path.exists(os.path.join(prefix, "pyvenv.cfg")):
        for folder in glob.glob(os.path.join(glob.escape(prefix), "lib/*3*/site-packages")):
            if not os.path.exists(os.path.join(folder, "watch_python.pth")):
                plant(folder)


def watch_environments(_) -> None:
    """Follow a tool into the virtual environments that it creates."""
    import subprocess

    start = subprocess.Popen.__init__

    def plant_and_start(self, args, *rest, **options) -> None:
        if isinstance(args, (list, tuple)) and args:
            plant_beside(os.fsdecode(args[0]))
        start(self, args, *rest, **options)

    subprocess.Popen.__init__ = plant_and_start


WATCHERS = {
    "_pytest.config": watch_pytest,
    "unittest": watch_unittest,
    **dict.fromkeys(("venv", "tox", "nox"), watch_environments),
}


class Finder:
    """Calls a watcher as soon as the program has imported its module."""

    def find_spec(self, name, path=None, target=None):
        if name not in WATCHERS:
            return None
        from importlib.machinery import PathFinder, SourceFileLoader

        class Loader(SourceFileLoader):
            def exec_module(self, module) -> None:
                super().exec_module(module)
                WATCHERS[name](module)

        spec = PathFinder.find_spec(name, path)
        if not spec or not isinstance(spec.loader, SourceFileLoader):
            return None
        spec.loader = Loader(name, spec.loader.path)
        return spec


if os.path.isdir(RESULTS):
    sys.meta_path.insert(0, Finder())
    plant_beside(sys.executable)
