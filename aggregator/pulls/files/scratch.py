"""Tell the files that an engine made for itself from those that its fix needs."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from aggregator.pulls.checks.comparison import TEST_PATH, is_test
from aggregator.pulls.checks.unproven import is_build_file
from aggregator.pulls.fix import Change, is_about_packages

_LEFTOVER = re.compile(
    r"(?:\.(?:orig|rej|bak|backup|old|sw[op]|tmp|pyc|pid)|~)$|(?:^|/)\.coverage(?:\.|$)"
)
_OUTPUT = re.compile(r"\.(?:log|out|patch|diff|db|sqlite3?)$")
_SCRATCH = re.compile(
    r"(?i)(?:^|/)(?:test_|_)?(?:repro(?:duc[a-z]+)?|debug|scratch|te?mp|try|verify|demo|notes?|todo|plan|summary"
    r"|explanation|analysis|out(?:put)?)(?![a-z])"
    r"|(?:^|/)(?!test)[^/]*[._-](?:backup|bak|old|orig(?:inal)?|copy|fix(?:ed)?|bug)\.\w+$"
)
# Tools find these by their place or their name.
_CONVENTION = re.compile(
    r"(?i)(?:^|/)(?:migrations?|migrate|versions|fixtures|testdata|__snapshots__|templates|commands|\.github"
    r"|\.changeset|changelog\.d|changes|news(?:fragments)?)/"
    r"|(?:^|/)(?:__init__\.py|__main__\.py|conftest\.py|py\.typed|MANIFEST\.in|Makefile|Dockerfile|CHANGE[\w.]+"
    r"|LICENSE[\w.]*|README[\w.]*|\.env\.example|\.\w+(?:rc|ignore|attributes)[\w.]*|[jt]sconfig[\w.]*)$"
    r"|\.config\.\w+$|\.(?:ini|cfg|pyi|go|rs)$"
)
_CODE = re.compile(r"\.(?:py|[cm]?[jt]sx?|go|rs|rb|snap)$")


class Scratch(NamedTuple):
    certain: frozenset[str]
    likely: frozenset[str]  # they return if the check fails without them


def find_scratch(
    changes: Sequence[Change],
    files: Mapping[str, str],
    kept: Collection[str],
    rewritten: Collection[str] = (),
) -> Scratch:
    """`files`: the repository. `kept`: the paths of an earlier round. `rewritten`: those that the check changes."""
    texts = {each.path: each.content.decode(errors="replace") for each in changes}
    new = {path for path in texts if path not in files and path not in kept}
    certain = {path for path in new if _LEFTOVER.search(path)}
    likely = {path for path in new - certain if _is_suspect(path, texts[path])}
    if not any(is_test(path, texts[path]) for path in texts.keys() - certain - likely):
        likely -= {
            path for path in likely if is_test(path, texts[path])
        }  # the only test has an odd name
    # The check cannot notice that a workflow or an image lacks a file.
    builds = {
        path for path in texts.keys() - certain if is_build_file(path) and not _SCRATCH.search(path)
    }
    named = {word.removeprefix("./") for path in builds for word in texts[path].split()}
    likely -= builds | {path for path in likely & named if not _OUTPUT.search(path)}
    users = [
        text
        for path, text in {**files, **texts}.items()
        if path not in certain and path not in likely and (path in texts or _CODE.search(path))
    ]
    while used := {path for path in likely if _is_used(path, users)}:
        likely -= used
        users = [texts[path] for path in used]
    likely |= {
        path
        for path in texts
        if path in rewritten and not (path in kept or _CODE.search(path) or is_about_packages(path))
    }
    return Scratch(frozenset(certain), frozenset(likely))


def _is_suspect(path: str, text: str) -> bool:
    if _CONVENTION.search(path) or is_about_packages(path) or ("/" in path and is_test(path, text)):
        return False
    is_loose = "/" not in path and not (
        TEST_PATH.search(path) and (_CODE.search(path) or path.endswith(".sh"))
    )
    return is_loose or "\0" in text or bool(_SCRATCH.search(path) or _OUTPUT.search(path))


def _is_used(path: str, texts: Sequence[str]) -> bool:
    """Whether code imports the file or names it. Code also names the logs that it writes, so those do not count."""
    name = path.rpartition("/")[2]
    if _OUTPUT.search(name) and not TEST_PATH.search(path):
        return False
    stem = name.rpartition(".")[0] if _CODE.search(name) else name
    module = re.escape(stem)
    use = re.compile(
        rf"""(?m)["'/]{re.escape(name)}["']|/{module}(?:\.js)?["']"""
        rf"""|^[ \t]*(?:from|import) [\w., ]{{0,200}}\b{module}\b(?! from)"""
    )
    return any(stem in text and use.search(text) for text in texts)
