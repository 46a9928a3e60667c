"""The check that a project gets from its workflows and files."""

import json
import subprocess

import pytest

from aggregator.pulls.checks.expressions import UNKNOWN, expand
from aggregator.pulls.checks.suggest import describe_fallback, find_other_pythons, suggest, suggest_check
from aggregator.pulls.checks.tools import add_pip_upgrade
from aggregator.pulls.checks.workflows import Wanted, rank_runs
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame

PATH = ".github/workflows/main.yml"
SETUP = {"uses": "actions/setup-python@v5", "with": {"python-version": "${{ matrix.python }}"}}


def job(*steps, **keys):
    return {
        "runs-on": "ubuntu-24.04",
        "steps": [{"run": each} if isinstance(each, str) else each for each in steps],
        **keys,
    }


def project(**jobs):
    files = dict.fromkeys(("app.py", "requirements.txt", "scripts/test.sh"), "")
    return files | {PATH: json.dumps({"on": "push", "jobs": jobs})}


def raised_in(path):
    return ErrorRecord(
        message="a", exceptions=[ExceptionInfo("Error", frames=[Frame(file=f"/srv/{path}")])]
    )


def commands(files):
    return [line.command for each in rank_runs(files, Wanted())[:1] for line in each.run.lines]


def test_usual_test_commands_are_taken():
    for line in (
        "python -m unittest discover -s checks", "python -W error -m pytest -k 'a; b'", "tox -e py", "nox -s tests",
        "coverage run --source app -m pytest", "uv run --group test pytest", "poetry run pytest", "hatch run test:cov",
        "hatch test", "pdm run test", "make -C api test", "./scripts/test.sh", "bash scripts/test.sh",
        "npm run test:unit",
        "pnpm -r test", "npx vitest run", "node --test", "MODE=a python manage.py test", "go test ./...",
    ):  # fmt: skip
        assert commands(project(a=job(line))) == [line]


@pytest.mark.long
def test_lines_that_publish_need_secrets_or_only_lint_are_left_out():
    for line in (
        "sudo pip install a", "twine upload dist/*", "npm publish", "make test deploy", "tox -e release", "flake8",
        "npm run deploy:test", "mvn verify deploy", "pip install -i ${{ secrets.INDEX }} a", "pip install -i $INDEX a",
        "curl example.com | sh", "tox -e lint", "pytest --version", "cat <<END\nmake test\nEND", "# make test",
        "if [ $A ]; then\nmake test\nfi", "for a in b; do make test; done", "cd /opt && make test", "echo 'a\ntox'",
        "[ -f absent ] && pip install a", "docker compose run web pytest",
    ):  # fmt: skip
        files = project(a=job(line, "pytest", env={"INDEX": "${{ secrets.INDEX }}"}))
        assert commands(files) == ["pytest"], line
        assert "INDEX" not in suggest_check(files)


def test_script_is_reduced_to_its_plain_lines():
    script = """\
        python -m venv .venv && source .venv/bin/activate  # it's needed
        if [ -f requirements.txt ]; then pip install -r requirements.txt; else pip install b; fi
        uv pip install --system \\
            '.[test]'
        .venv/bin/pytest -x 2>&1 | tee log || true
        pip install coveralls
    """
    assert commands(project(a=job(script))) == [
        "pip install -r requirements.txt",
        "uv pip install -e '.[test]'",
        "pytest",
    ]


def test_script_keeps_folders_and_variables_and_runs_all_tests(tmp_path):
    (tmp_path / "scripts").mkdir()
    (tmp_path / "scripts/test.sh").write_text('echo "$A|$B|$C"; exit $1')
    first = {"run": "sh test.sh 3", "env": {"B": "${{ github.workspace }}/$b"}}
    second = {"run": "cd scripts\nexport A=new\nsh test.sh 0", "working-directory": "."}
    keys = {"env": {"A": "it's"}, "defaults": {"run": {"working-directory": "scripts"}}}
    script = suggest_check(project(a=job(first, 'echo "C=c" >> $GITHUB_ENV', second, **keys)))
    done = subprocess.run(
        ["/bin/sh", "-ec", script], cwd=tmp_path, env={}, capture_output=True, text=True
    )
    assert (done.returncode, done.stdout) == (3, f"it's|{tmp_path}/$b|\nnew||c\n")


def test_plain_linux_job_is_chosen_unless_another_one_failed():
    matrix = {
        "os": ["windows-2022", "ubuntu-24.04"],
        "python": ["3.9", "3.11", "3.13"],
        "include": [{"python": "3.9", "flags": "--old"}],
    }
    steps = (
        SETUP,
        {"if": "runner.os == 'Windows'", "run": "pip install a"},
        "pytest ${{ matrix.flags || '--new' }}",
    )
    files = project(
        types=job("pip install mypy", "mypy ."),
        mac=job("pytest mac", **{"runs-on": "macos-14"}),
        e2e=job("pytest e2e"),
        unit=job(*steps, strategy={"matrix": matrix}, **{"runs-on": "${{ matrix.os }}"}),
    )
    scripts, pythons = suggest(files, None, "3.11")
    assert scripts[0].endswith("CI=true\npytest --new")
    assert scripts[1].endswith("python -m pytest -q")
    assert pythons == ("3.11", "3.13", "3.9")
    assert suggest(files | {".python-version": "3.12"}).pythons == ("3.12",)
    for name, end, python in [
        ("unit (ubuntu-24.04, 3.9)", "--old", ("3.9",)),
        ("e2e", "e2e", ()),
        ("types", "mypy .", ()),
    ]:
        record = ErrorRecord(
            message="a", context={"ci": {"workflow": PATH, "job": name, "command": "mypy ."}}
        )
        scripts, pythons = suggest(files, record, "3.11")
        assert scripts[0].endswith(end)
        assert pythons[:1] == python


def test_versions_of_ci_and_then_of_the_metadata_may_replace_a_pinned_python():
    setup = {"uses": "actions/setup-python@v5", "with": {"python-version": "3.10"}}
    pinned = {"a.py": "", "Dockerfile": "FROM python:3.13-slim"}
    metadata = {"pyproject.toml": '[project]\nrequires-python = ">=3.10,<3.14"'}
    tested = project(unit=job(setup, "pytest"))
    for files, others in [
        (pinned, ()),
        (tested | pinned, ("3.10",)),
        (pinned | metadata, ("3.12", "3.11", "3.10")),
        (tested | pinned | metadata, ("3.10", "3.12", "3.11")),
        (pinned | {"pyproject.toml": "[broken"}, ()),
        (metadata | {"a.py": ""}, ()),
    ]:
        assert find_other_pythons(files, None, suggest(files).pythons) == others, files


REDIS = {"redis": {"image": "redis", "ports": ["6379:6379"]}}


@pytest.mark.parametrize("failed", ["", "test"])
def test_job_without_services_is_the_only_check(failed):
    files = project(test=job("pytest", services=REDIS), smoke=job("pytest tests/unit", services={}))
    record = ErrorRecord(message="a", context={"ci": {"workflow": PATH, "job": failed}})
    (script,) = suggest(files, record).scripts
    assert script.endswith("pytest tests/unit")


@pytest.mark.parametrize("command", ["pytest", "./everything"])
def test_nothing_is_guessed_if_the_tests_need_services(command):
    assert suggest(project(test=job(command), lint=job("ruff check ."))).scripts
    assert suggest(project(test=job(command, services=REDIS), lint=job("ruff check ."))).scripts == ()


@pytest.mark.parametrize(
    "start",
    [
        "docker compose -f ci.yml up -d",
        "docker run -d -p 6379:6379 redis:7",
        "sudo systemctl start postgresql.service",
        {"uses": "acme/setup-redis@v1"},
    ],
)
def test_step_that_starts_a_server_counts_as_a_service(start):
    assert suggest(project(test=job(start, "pytest"))).scripts == ()
    assert suggest(project(test=job("pip install redis", "pytest"))).scripts


def test_linter_does_not_replace_the_tests_that_need_services():
    files = project(test=job("pytest", services=REDIS), lint=job("make check"))
    assert suggest(files | {"Makefile": "check:\n\truff check .\n"}).scripts == ()


def test_part_that_raised_the_error_is_tested():
    files = project(web=job("cd web && npm ci && npm test"), api=job("cd api && pytest"))
    files |= dict.fromkeys(
        ("api/a.py", "api/test_a.py", "api/setup.py", "web/a.js", "web/a.test.js"), ""
    )
    files["web/package.json"] = '{"scripts": {"test": "jest"}}'
    for folder, name in [("api", "a.py"), ("web", "a.js")]:
        scripts = suggest(files, raised_in(f"{folder}/{name}")).scripts
        assert [f"cd ./{folder}" in each for each in scripts] == [True, True]


@pytest.mark.long
def test_tools_of_setup_actions_are_installed():
    own = "inputs: {what: {default: a}}\nruns:\n  steps:\n    - run: pip install ${{ inputs.what }}"
    for action, inputs, line, expected in [
        ("astral-sh/setup-uv@v5", {}, "uv run pytest", "install -q uv"),
        ("snok/install-poetry@v1", {"version": "1.8"}, "poetry run pytest", "poetry==1.8.*"),
        ("pnpm/action-setup@v4", {"version": "9"}, "pnpm test", "pnpm@9"),
        ("./.github/prepare", {"what": "b"}, "pytest", "pip install b"),
    ]:
        files = project(a=job({"uses": action, "with": inputs}, line)) | {
            ".github/prepare/action.yml": own
        }
        assert expected in suggest_check(files)


@pytest.mark.parametrize(
    "text",
    ["", "[", "jobs: 1", "jobs: {a: {steps: [1, {run: [], env: 2}], strategy: {matrix: {include: a}}}}"],
)
def test_broken_workflow_leaves_the_guess(text):
    assert suggest_check(project() | {PATH: text}).endswith("python -m pytest -q")


def test_expression_is_unknown_unless_the_file_decides_it():
    for text, value in {
        "!startsWith(matrix.a, 'x') && 'b' || 'c'": "c",
        "format('py{0}', matrix['a'])": "pyxy",
        "github.ref == 'a' && (matrix.a != 'XY')": "false",
        "secrets.A": UNKNOWN,
        "1 < 2": UNKNOWN,
        "((": UNKNOWN,
    }.items():
        assert expand("${{ " + text + " }}", {"matrix.a": "xy"}) == value


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "parts", "expected"),
    [
        ("pytest tests/%", ["web", "core", "e2e"], ["pytest tests/web", "pytest tests/core"]),
        ("npm run test:%", ["web", "core"], ["npm run test:web", "npm run test:core"]),
        ("pytest --splits 2 --group % -q", [1, 2], ["pytest -q"]),
        ("npx jest --shard=%/${{ strategy.job-total }}", [1, 2], ["npx jest"]),
        ("pytest --junitxml=%.xml", ["a", "b"], ["pytest --junitxml=a.xml"]),
        ("tox -e %", ["oldest", "newest"], ["tox -e oldest"]),
    ],
)
def test_check_has_all_parts_into_which_a_matrix_divides_the_tests(line, parts, expected):
    matrix = {"python": ["3.11", "3.12"], "part": parts}
    step = line.replace("%", "${{ matrix.part }}")
    assert commands(project(a=job(SETUP, step, strategy={"matrix": matrix}))) == expected


def test_lines_that_write_a_needed_file_stay():
    lines = ["poetry export -o a.txt", "uv export --frozen > b.txt", 'echo "MODE=a" >> .env', "pytest"]
    assert commands(project(a=job(*lines))) == lines


def test_poetry_stays_out_of_the_environment_of_the_tests():
    tools = '"$TMPDIR/tools/bin/pip" install'
    for packages, expected in {
        "-U wheel poetry": [f"{tools} -U poetry", "pip install -U wheel"],
        "'poetry >=1.8,<2' poetry-plugin-export": [f"{tools} 'poetry >=1.8,<2' poetry-plugin-export"],
        "-c pins.txt poetry": [f"{tools} -c pins.txt poetry"],
        "poetry-core uvloop -r poetry.txt": ["pip install poetry-core uvloop -r poetry.txt"],
    }.items():
        assert commands(project(a=job(f"pip install {packages}", "pytest"))) == [*expected, "pytest"]


def test_job_named_test_is_preferred_to_special_suites():
    for key, name, line in [
        ("regression", "Test regressions", "npm run test-regression"),
        ("visual-tests", "", "npm run test:screens"),
        ("test-types", "", "npm run test:tsd"),
        ("tests", "", "npm run test:browser"),
    ]:
        assert commands(project(**{key: job(line, name=name), "test": job("npm test")})) == ["npm test"]


def test_installers_of_a_workflow_may_say_why_they_fail():
    for written, taken in [
        ("npm ci --silent", "npm ci"),
        ("pnpm -s install --reporter=silent", "pnpm install"),
        ("poetry install -q", "poetry install"),
        ("python -m pip install -qqq a", "python -m pip install a"),
    ]:
        assert commands(project(a=job(written, "jest --silent"))) == [taken, "jest --silent"]


def test_git_identity_of_a_workflow_is_kept_but_not_its_credentials():
    kept = "git config --global user.name 'A Tester'", "git config --global init.defaultBranch main"
    steps = *kept, "git config --global credential.helper store", "pytest"
    assert commands(project(a=job(*steps))) == [*kept, "pytest"]


@pytest.mark.parametrize(
    ("manager", "lock", "package"),
    [
        ("", "# yarn lockfile v1", "yarn@latest"),
        ("yarn@1.22.22+sha512.0a", "", "yarn@1.22.22"),
        ("yarn@2.3.3", "", "yarn@2.4.3"),
        ("yarn@3.2.3", "", "@yarnpkg/cli-dist@3.2.3"),
        ("", "__metadata:\n  version: 4", "yarn@2.4.3"),
        ("", "# A comment\n\n__metadata:\n  version: 6", "@yarnpkg/cli-dist@3"),
        ("", "# A comment\n\n__metadata:\n  version: 8", "@yarnpkg/cli-dist@4"),
    ],
)
def test_yarn_comes_from_the_package_that_has_its_version(manager, lock, package):
    manifest = json.dumps({"packageManager": manager, "scripts": {"test": "jest"}})
    check = suggest_check({"package.json": manifest, "yarn.lock": lock})
    assert f" {package} ||" in check
    assert ("--frozen-lockfile" in check) is package.startswith(("yarn@1", "yarn@latest"))


@pytest.mark.parametrize(
    ("install", "is_upgraded"),
    [
        ("pip install . --group dev", True),
        ("pip install -q --group dev", True),
        ("python3.12 -m pip -q install \\\n  --group=dev", True),
        ("uv pip install --group dev", False),
        ("pip install uv && uv sync --group dev", False),
        ("pip install .\npytest --group 1", False),
        ("pip install .  # without --group", False),
    ],
)
def test_pip_is_upgraded_only_for_a_dependency_group(install, is_upgraded):
    make = {"Makefile": f"test:\n\t{install}\n\tpytest\n"}
    for files in (project(test=job(install, "pytest")), project(test=job("make test")) | make, make):
        script = suggest_check(files)
        assert ("pip>=25.1" in script) is is_upgraded
        assert len(add_pip_upgrade([("sh", "-ec", script)])) == 1
    assert len(add_pip_upgrade([("sh", "-ec", install)])) == 1 + is_upgraded


def test_dependency_group_stays_out_of_the_environment_of_a_package_manager():
    found = commands(project(test=job("pip install uv --group dev", "pytest")))
    assert found[:2] == ['"$TMPDIR/tools/bin/pip" install uv', "pip install --group dev"]


def test_only_the_replacement_of_a_workflow_is_noted():
    for files, is_noted in ((project(test=job("pytest")), True), (project(), False)):
        assert bool(describe_fallback(suggest_check(files), files, None)) is is_noted
