"""A project may install a package without listing it among its dependencies, or leave it out on purpose."""

import re
from collections.abc import Collection, Iterator, Mapping

from aggregator.pulls.files.sources import Import
from aggregator.pulls.fix import find_needed_modules, is_for_development
from aggregator.pulls.fixers.python.evidence import read_extras
from aggregator.pulls.fixers.python.manifest import normalize
from aggregator.pulls.fixers.python.project import (
    FOR_DEVELOPERS,
    GENERATED,
    Project,
    find_deployed,
    find_included,
    without_comments,
)

_INSTALL = re.compile(r"\b(?:pip3?|conda|uv|poetry)\b.{0,200}? (?:install|sync) (.*)")
_CHOSEN_EXTRAS = re.compile(r"(?:[./]\[|--extras?[ =]|-E )['\"]?([\w,-]{1,200})")


def find_other_way(names: Collection[str], project: Project, files: Mapping[str, str]) -> str:
    """The file that gives every machine the package: from an address, or in the image. `names` are normalized."""
    words = "|".join(re.escape(name).replace(r"\-", "[-_.]") for name in names)
    mention = re.compile(rf"(?<![\w.-])(?:{words})(?:\.git)?(?![\w.-])", re.IGNORECASE)
    extras = set(find_extras(names, project, files))
    for path, line in _read_installations(project, files):
        chosen = {name for each in _CHOSEN_EXTRAS.findall(line) for name in each.split(",")}
        if mention.search(line) or extras & chosen or (extras and "--all-extras" in line):
            return path
    return ""


def _read_installations(project: Project, files: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Lines that install something besides the dependencies, each with its file."""
    image, own = f"{project.folder}Dockerfile", {each.path for each in project.manifests}
    text = without_comments(files.get(image, "")).replace("\r", "").replace("\\\n", " ")
    yield from ((image, line) for line in _INSTALL.findall(text.replace("&&", "\n")))
    lists = [each.path for each in project.manifests if each.kind == "requirements"]
    for first in (*lists, *find_deployed(project.folder, files)):
        for path in find_included(first, files):
            if not GENERATED.search(files[path]):
                lines = (f" {line}".partition(" #")[0] for line in files[path].splitlines())
                yield from ((path, line) for line in lines if path not in own or "/" in line)


def find_extras(names: Collection[str], project: Project, files: Mapping[str, str]) -> list[str]:
    """The extras for users that list the package."""
    return [
        extra
        for file in ("pyproject.toml", "setup.cfg", "setup.py")
        for extra, dependency in read_extras(file, files.get(project.folder + file, ""))
        if normalize(dependency.name) in names and not FOR_DEVELOPERS.search(extra)
    ]


def is_part_of_extra(extra: str, importing: str, statement: Import, files: Mapping[str, str]) -> bool:
    """Whether only the users of an extra run this import: the file has the extra's name, and loads on demand."""
    parts = [each for each in importing.removesuffix(".py").split("/") if each != "__init__"]
    part = next((each for each in parts[1:] if f"-{normalize(extra)}-" in f"-{normalize(each)}-"), "")
    if not part:
        return False
    if statement.name not in find_needed_modules(files[importing]):
        return True
    loads = re.compile(rf"^(?:from|import) .*\b{re.escape(part)}\b", re.MULTILINE)
    return not any(
        loads.search(text)
        for path, text in files.items()
        if path.endswith(".py")
        and path != importing
        and f"/{part}/" not in path
        and not is_for_development(path)
    )
