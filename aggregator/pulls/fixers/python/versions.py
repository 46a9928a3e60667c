"""Commands that ask pip in the sandbox which versions of a package suit a project."""

from collections.abc import Mapping
from shlex import join

from aggregator.base.commands import Command
from aggregator.base.text import rfc3339
from aggregator.pulls.fix import script, use_environment
from aggregator.pulls.fixers.guesses import THEN
from aggregator.pulls.fixers.python.lock import python_of
from aggregator.pulls.fixers.python.manifest import read_dependencies
from aggregator.pulls.fixers.python.project import Project

# Both programs begin with this. `releases` are those that the project's oldest Python can install, the newest first.
_RELEASES = """\
import json, re, subprocess, sys
name, oldest, *rest = sys.argv[1:]
def python(*words):
    return subprocess.run([sys.executable, "-I", *words], stdout=subprocess.PIPE, universal_newlines=True)
def pip(*words):
    return python("-m", "pip", *words)
listed = pip("index", "versions", name, *(["--python-version", oldest] if oldest else [])).stdout
releases = re.findall(r"[^ ,]+", listed.partition("versions:")[2].partition("\\n")[0])
if not releases:
    sys.exit(f"the package index has no release of {name} for Python {oldest or 3}")
def newest_of_each(series):
    found = {}
    for release in releases:
        found.setdefault(series(release.split("+")[0].split(".")), release.split("+")[0])
    return found
"""
# Pip knows the dates of releases from version 26 on, if the index has them. A year, as in pytz, is no major version.
_CHOOSE = """\
date, mark, *rest = rest
done = pip("install", "--quiet", "--dry-run", "--ignore-installed", "--report", "-", *rest, f"{name}<={releases[0]}")
plain = lambda text: re.sub(r"[-_.]+", "-", text).lower()
for each in [] if done.returncode else json.loads(done.stdout)["install"]:
    if plain(each["metadata"]["name"]) == plain(name) and each["metadata"]["version"] in releases:
        del releases[: releases.index(each["metadata"]["version"])]
major = lambda parts: tuple(parts[: 2 if parts[0] == "0" else 1])
majors = newest_of_each(major)
candidates = list(majors.values())
if date and len(majors) > 1 and not re.match("[0-9]{4}", releases[0]):
    ask = '''python3 -I -m venv "$TMPDIR/dates" && cd "$TMPDIR/dates/bin" && ./pip install --quiet "pip>=26" &&
        ./pip index versions --ignore-requires-python --uploaded-prior-to "$0" "$1"'''
    earlier = subprocess.run(["sh", "-c", ask, date, name], stdout=subprocess.PIPE).stdout.decode()
    then = re.search("versions: ([0-9.]+)", earlier)
    then = then and majors.get(major(then[1].split(".")))
    if then in candidates[1:]:
        candidates.remove(then)
        candidates.insert(0, then + mark)
print("\\nversions:", *("v" + each for each in candidates[:9]))
"""
# It steps back through the minor versions, ever faster, until one has the name. Then it bisects.
_FIND_REMOVAL = """\
minors = list(newest_of_each(lambda parts: ".".join(parts[:2])).items())
def look(index):
    if pip("install", "--quiet", "--only-binary", name, f"{name}=={minors[index][1]}").returncode:
        return "unusable"
    if not python("-c", rest[0]).returncode:
        return "has"
    return "unusable" if python("-c", rest[1]).returncode else "lacks"
lacks, end, seen = -1, len(minors), {}
while lacks + 1 < end:
    index = min(lacks + 1 + max(lacks, 0) // 2, (lacks + end) // 2)
    seen[index] = look(index)
    lacks, end = (index, end) if seen[index] == "lacks" else (lacks, index)
if lacks < 0 or seen.get(end) != "has":
    sys.exit(f"found no release of {name} that removed this name")
print("\\nversions: v" + minors[lacks][0])
"""


def ask_for_versions(name: str, project: Project, files: Mapping[str, str], at: float = 0) -> Command:
    """The version that pip chooses beside the other dependencies, then the newest of each older major version.

    `at`: Unix seconds; the major version of that time comes before all of them.
    """
    others = list[str]()
    for path, kind in project.manifests:
        if kind == "requirements":
            others += ["-r", path.removeprefix(project.folder)]
        elif kind != "poetry":
            others += [each.text for each in read_dependencies(kind, files[path]) if each.name]
    python, oldest = python_of(project), f"3.{project.oldest}" if project.oldest else ""
    # This installs nothing, so the machine's own pip will do if it is new enough. That saves seconds.
    has_pip = (
        f"{python} -I -c 'import pip; assert int(pip.__version__.split(\".\")[0]) > 22' 2>/dev/null"
    )
    choose = (
        f"if {has_pip}; then python={python}; else",
        *_create_environment(project),
        "python=python; fi",
    )
    arguments = [name, oldest, rfc3339(at) if at else "", THEN, *others]
    return script(project.folder, *choose, f'"$python" -I -c {join([_RELEASES + _CHOOSE, *arguments])}')


def ask_for_removal(name: str, module: str, statement: str, project: Project) -> Command:
    """The first minor version with which `statement` fails."""
    search = ["python", "-I", "-c", _RELEASES + _FIND_REMOVAL, name, "", statement, f"import {module}"]
    return script(project.folder, *_create_environment(project), join(search))


def _create_environment(project: Project) -> tuple[str, ...]:
    return use_environment("venv", "pip>=22.2", python=python_of(project))
