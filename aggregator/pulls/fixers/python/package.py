"""A program imports a package that its project does not list: add it to the dependencies.

The version comes from the last 20 commits of the dependency list, or else from a lock file or another dependency
list. The last resort is a guess (see `guesses`).
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.text import join_with_and
from aggregator.pulls.checks.loading import load_python
from aggregator.pulls.files.sources import Import, find_imports, find_running_file, is_own_module
from aggregator.pulls.fix import (
    Change,
    Checkout,
    Fix,
    NoFix,
    Resolver,
    find_raising_frame,
    is_for_development,
)
from aggregator.pulls.fixers.guesses import describe_guess, read_guess
from aggregator.pulls.fixers.python.distributions import DISTRIBUTIONS, TABLE_PYTHON, Distribution
from aggregator.pulls.fixers.python.elsewhere import find_extras, find_other_way, is_part_of_extra
from aggregator.pulls.fixers.python.evidence import (
    Evidence,
    find_evidence,
    find_own_source,
    read_packages,
)
from aggregator.pulls.fixers.python.import_names import EXTRAS, PROVIDERS, REMOVED_MODULES
from aggregator.pulls.fixers.python.lock import plan_check
from aggregator.pulls.fixers.python.manifest import (
    Manner,
    Unreadable,
    add_dependency,
    normalize,
    read_dependencies,
)
from aggregator.pulls.fixers.python.poetry_optional import find_optional, make_required
from aggregator.pulls.fixers.python.project import Manifest, Project, find_project, list_names
from aggregator.pulls.fixers.python.versions import ask_for_versions
from aggregator.records.record import ErrorRecord

_MESSAGE = re.compile(r"No module named '?([A-Za-z_][\w.]{0,200})'?")
GUESS = "The version is a guess, because the repository names none"


class _Missing(NamedTuple):
    """A package that some lists of a project lack."""

    importing: str  # the file that crashed
    statement: Import
    module: str  # that the package provides
    package: Distribution
    evidence: list[Evidence]
    project: Project
    lacking: list[Manifest]
    optional: str  # its key, if Poetry lists it as optional


def add_python_package(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """Add the package to each list of dependencies that lacks it. Raises `NoFix`."""
    name = _read_missing(record)
    if not name:
        return None
    try:
        missing = _examine(name, record, checkout)
        if missing.optional and len(missing.lacking) == 1:
            return _make_fix(missing, "", "usual", "The entry keeps its version.", checkout)
        fix, is_guess, trusted = _choose_version(missing, checkout)
        at = checkout.changed_at.get(missing.importing, 0)
        command = ask_for_versions(missing.package.name, missing.project, checkout.files, at)
    except Unreadable as error:
        raise NoFix(f"a list of dependencies cannot be read: {error}") from None
    python = f" and Python 3.{missing.project.oldest}" if missing.project.oldest else ""

    def remake(candidate: str, is_older: bool) -> Fix:
        newest = f"pip's resolver chose it for the other dependencies{python}"
        guess = read_guess(candidate, is_older, missing.importing, newest)
        manner = "capped" if guess.needs_limit else "usual"
        return _make_guess(missing._replace(evidence=[]), guess.version, manner, guess.origin, checkout)

    names_versions = is_guess and remake("1.0", False).changes != remake("2.0", False).changes
    first = names_versions or (is_guess and at > 0)
    return replace(fix, resolver=Resolver(command, remake, first=first, trusted=trusted))


def find_python_lists(record: ErrorRecord, files: Mapping[str, str]) -> list[str]:
    """The lists that may once have had the missing package. Raises `NoFix`."""
    if not _read_missing(record):
        return []
    return [each.path for each in find_project(find_running_file(record, files), files).manifests]


def find_python_importer(record: ErrorRecord, files: Mapping[str, str]) -> list[str]:
    """The file that imports the missing package. Raises `NoFix`."""
    return [find_running_file(record, files)] if _read_missing(record) else []


def _read_missing(record: ErrorRecord) -> str:
    message = _MESSAGE.fullmatch(record.message.strip())
    return message[1] if message and record.type_name == "ModuleNotFoundError" else ""


# Which package is missing


def _examine(name: str, record: ErrorRecord, checkout: Checkout) -> _Missing:
    files = checkout.files
    if record.handled:
        raise NoFix(f"the program handled the error, so `{name}` may be optional")
    if name in REMOVED_MODULES:
        raise NoFix(
            f"`{name}` is or was a part of Python itself, so the code needs another Python or a change"
        )
    importing = find_running_file(record, files)
    if is_own_module(name, importing, files):
        raise NoFix(f"`{name}` is a module of the project, not a package")
    statements = [
        each for each in find_imports(files[importing]) if f"{each.name}.".startswith(f"{name}.")
    ]
    if not statements:
        raise NoFix(f"`{importing}` imports `{name}` only as an option, or no longer at all")
    frame = find_raising_frame(record)
    statement = min(statements, key=lambda each: abs(each.line - (frame.line if frame else 0)))
    project = find_project(importing, files)
    module, package, evidence = _identify(name, statement, project, checkout)
    names = {normalize(each) for each in (package.name, *PROVIDERS.get(module, ()))}
    poetry = [each for each in project.manifests if each.kind == "poetry"]
    optional = find_optional(names, files[poetry[0].path]) if poetry else ""
    lacking = [
        each
        for each in project.manifests
        if not names & list_names(each, files) or (optional and each in poetry)
    ]
    if not lacking:
        path = project.manifests[0].path
        entries = [
            each.text for each in read_packages(path, files[path]) if normalize(each.name) in names
        ]
        if entries and all(";" in each for each in entries):
            raise NoFix(
                f"`{path}` already lists {package.name}, but only under a condition: "
                "remove that, or install it on the machine"
            )
        raise NoFix(f"`{path}` already lists {package.name}: install it on the machine")
    if path := find_other_way(names, project, files):
        raise NoFix(
            f"`{path}` already provides {package.name}, so the machine was installed in another way"
        )
    for extra in find_extras(names, project, files):
        if is_part_of_extra(extra, importing, statement, files):
            raise NoFix(f"`{importing}` belongs to the extra `{extra}`: install that on the machine")
    if path := find_own_source(names, checkout, project.folder):
        raise NoFix(
            f"`{path}` had {package.name} from a source of its own, and the public package may differ"
        )
    extras = next((each.dependency.extras for each in evidence if each.dependency.extras), "")
    package = package._replace(extras=extras or _choose_extras(package.name, project, files))
    return _Missing(importing, statement, module, package, evidence, project, lacking, optional)


def _identify(
    name: str, statement: Import, project: Project, checkout: Checkout
) -> tuple[str, Distribution, list[Evidence]]:
    """The module and the package that provides it, by our tables or by the repository's own word."""
    parts = statement.name.split(".")
    modules = [".".join(parts[:length]) for length in range(len(parts), name.count("."), -1)]
    known = next((each for each in modules if each in DISTRIBUTIONS or each in PROVIDERS), "")
    usual = DISTRIBUTIONS.get(known)
    if known:
        wanted = {
            normalize(each): known
            for each in (*PROVIDERS.get(known, ()), *([usual.name] if usual else []))
        }
    else:
        forms = ("{}", "python-{}", "{}-python", "py{}", "py-{}", "{}-py", "django-{}")
        wanted = {normalize(form.format(each)): each for form in forms for each in modules}
    if evidence := find_evidence(wanted.__contains__, project, checkout):
        found = (
            evidence[0].dependency.name
            if known
            else min(
                evidence, key=lambda each: [*wanted].index(normalize(each.dependency.name))
            ).dependency.name
        )
        package = (
            usual if usual and normalize(usual.name) == normalize(found) else Distribution(found, "")
        )
        same = [each for each in evidence if normalize(each.dependency.name) == normalize(found)]
        return wanted[normalize(found)], package, same
    if usual:
        return known, usual, []
    if known:
        raise NoFix(
            f"{join_with_and(PROVIDERS[known])} provide `{known}`, and the repository names none of them"
        )
    raise NoFix(
        f"unknown name: `{name}` is no well-known package, and no list, lock file or recent commit names it"
    )


def _choose_extras(name: str, project: Project, files: Mapping[str, str]) -> str:
    code = [
        text
        for path, text in files.items()
        if path.startswith(project.folder) and path.endswith(".py") and not is_for_development(path)
    ]
    signs = EXTRAS.get(normalize(name), {})
    return ",".join(
        extra for extra, sign in signs.items() if any(re.search(sign, text) for text in code)
    )


# Which version it gets


def _choose_version(missing: _Missing, checkout: Checkout) -> tuple[Fix, bool, bool]:
    """The fix, whether its version is a guess, and whether the project has used that version."""
    if best := next(
        (each for each in missing.evidence if each.dependency.specifier or each.commit), None
    ):
        place = (
            f"the history of `{best.path}`, at commit {best.commit[:7]}"
            if best.commit
            else f"`{best.path}`"
        )
        origin = f"The version comes from {place}."
        if not best.dependency.specifier:
            origin = f"The entry comes from {place}. It had no version."
        # Without a lock file that holds the version, a floor alone would install the newest one.
        manner = "known" if best.is_own else "capped"
        return (
            _make_fix(missing, best.version, manner, origin, checkout),
            False,
            best.is_own and bool(best.version),
        )
    # The version in our table may be too new for an old Python, or for a pinned relative of the package.
    stem = normalize(missing.package.name).removeprefix("python-")[:4]
    has_relative = any(
        normalize(each.name).startswith(stem) and each.specifier
        for manifest in missing.project.manifests
        for each in read_packages(manifest.path, checkout.files[manifest.path])
    )
    version = (
        "" if has_relative or 0 < missing.project.oldest < TABLE_PYTHON else missing.package.version
    )
    return _make_guess(missing, version, "usual", f"{GUESS}.", checkout), True, False


def _make_guess(missing: _Missing, version: str, manner: Manner, origin: str, checkout: Checkout) -> Fix:
    fix = _make_fix(missing, version, manner, origin, checkout)
    specifiers = [
        each.specifier
        for manifest, change in zip(missing.lacking, fix.changes, strict=True)
        for each in read_dependencies(manifest.kind, change.text)
        if normalize(each.name) == normalize(missing.package.name)
    ]
    return replace(fix, origin=describe_guess(origin, version, specifiers))


def _make_fix(missing: _Missing, version: str, manner: Manner, origin: str, checkout: Checkout) -> Fix:
    files, package, project = checkout.files, missing.package._replace(version=version), missing.project
    changes = list[Change]()
    best = next((each for each in missing.evidence if each.dependency.specifier or each.commit), None)
    for path, kind in missing.lacking:
        # Entries come back as they were, one for each marker. A range from another list stays a range.
        earlier = [each for each in missing.evidence if each.commit and each.path == path]
        by_marker = {
            each.dependency.text.partition(";")[2]: each.dependency
            for each in reversed(earlier)
            if each.commit == earlier[0].commit
        }
        content = files[path]
        for model in [*reversed(by_marker.values())] or [
            best.as_range(kind == "poetry") if best else None
        ]:
            if kind == "poetry" and missing.optional:
                content = make_required(missing.optional, files[path])
            else:
                content = add_dependency(kind, content, package, manner, model)
            if content is None:
                raise NoFix(
                    f"unsupported layout: the list in `{path}` has a form that the fixer cannot edit safely"
                )
        changes.append(checkout.change(path, content))
    plan = plan_check(project, missing.lacking, f"import {missing.module}", files)
    lists = join_with_and([f"`{each.path}`" for each in changes]) + (
        " does" if len(changes) == 1 else " do"
    )
    extras = f" It needs the extra `{package.extras}`." if package.extras else ""
    verb = (
        "require"
        if missing.optional or find_extras({normalize(package.name)}, project, files)
        else "list"
    )
    renewed = " The project's package manager updated the generated files." if plan.edit else ""
    return Fix(
        fixer="python-package",
        title=f"Add {package.name} to the dependencies",
        reason=f"`{missing.importing}` imports `{missing.module}`, "
        f"but {lists} not {verb} {package.name}.{extras}{renewed}",
        changes=tuple(changes),
        edit=plan.edit,
        only=plan.paths,
        check=plan.check,
        network=True,
        origin=origin,
        load=load_python(
            missing.importing, project.folder, missing.module, missing.statement.text, files
        ),
        pythons=plan.pythons,
    )
