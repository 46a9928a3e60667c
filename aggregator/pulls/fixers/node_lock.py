"""Install the packages of a Node project, and renew its lock file with the project's own version of the tool."""

import re
from collections.abc import Mapping
from shlex import join, quote
from typing import NamedTuple

from aggregator.base.commands import Command
from aggregator.pulls.fix import folders_above, run_in, script

LOCKS = ("package-lock.json", "pnpm-lock.yaml", "yarn.lock")
OTHER_LOCKS = ("npm-shrinkwrap.json", "bun.lock", "bun.lockb")
_PNPM = {"5": "pnpm@7", "6": "pnpm@8"}  # by the version of the lock file
_QUIET = ("--loglevel=error", "--no-audit", "--no-fund")
# pnpm 9 and 10 share a format. Only 10 writes these, or reads settings from pnpm-workspace.yaml.
_PNPM_10 = re.compile(r"Checksum: sha256-|hash[:=] ?[0-9a-f]{64}|(?:only|ignored)BuiltDependencies")
_WORKSPACE_SETTING = re.compile(r"^(?!packages:|catalogs?:)\w+:", re.MULTILINE)
_NAMED_PNPM = re.compile(
    r"\bpnpm(?:@(?:latest-)?|\"?(?:: ?| = )\"[~^]?| |/action-setup[^-]{0,200}?\sversion: ['\"]?)"
    r"(\d{1,2}(?:\.\d{1,3}){0,2})"
)
_NAMES_TOOLS = re.compile(r"Dockerfile|\.tool-versions$|mise\.toml$|^\.github/|^\.gitlab-ci")
_LIFECYCLE = re.compile(r'"((?:pre|post)?(?:install|prepare)|prepublish)" ?:')


class Installation(NamedTuple):
    folder: str  # in which to install
    install: Command
    production: str  # the option that leaves out what only developers need
    renew: Command = ()  # the lock file; empty: there is none


def plan_installation(folder: str, files: Mapping[str, str]) -> Installation | None:
    """How to install the packages of the project in `folder`. None: we do not know its lock file."""
    for above in folders_above(folder):
        if any(above + name in files for name in OTHER_LOCKS):
            return None
        npm, pnpm, yarn = (files.get(above + name) for name in LOCKS)
        manifest = files.get(f"{above}package.json", "")
        # The lock file of an earlier tool may have been left behind.
        if pnpm is not None and _find_manager("pnpm", manifest):
            npm = None
        elif yarn is not None and _find_manager("yarn", manifest):
            npm = pnpm = None
        if npm is not None:
            version = re.search(r'"lockfileVersion": (\d)', npm)
            keep_format = (f"--lockfile-version={version[1]}",) if version else ()
            named = _find_manager("npm", manifest)
            program = ("npx", "--yes", named) if named else ("npm",)
            renew = (
                *program,
                "install",
                "--package-lock-only",
                "--ignore-scripts",
                *keep_format,
                *_QUIET,
            )
            return Installation(above, (*program, "ci", *_QUIET), "--omit=dev", run_in(above, *renew))
        if pnpm is not None:
            tool = _choose_pnpm(above, pnpm, files)
            if not tool:
                return None
            install = ("npx", "--yes", tool, "install")
            skip = ("--ignore-scripts",) if _find_scripts(above, files) else ()
            renew = run_in(above, *install, "--lockfile-only", *skip)
            return Installation(above, (*install, "--frozen-lockfile"), "--prod", renew)
        if yarn is not None:
            if "# yarn lockfile v1" not in yarn:
                return None
            install = (
                "npx",
                "--yes",
                _find_manager("yarn", manifest) or "yarn@1",
                "install",
                "--silent",
                "--non-interactive",
            )
            # It has no option to write nothing but the lock file.
            renew = script(above, f'{join(install)} --ignore-scripts --modules-folder "$TMPDIR/modules"')
            return Installation(above, (*install, "--frozen-lockfile"), "--production", renew)
    return Installation(folder, ("npm", "install", "--no-package-lock", *_QUIET), "--omit=dev")


def install_for_production(installation: Installation, files: Mapping[str, str]) -> Command:
    """The project's own scripts, such as `prepare`, are skipped, because they often need tools for development."""
    folder, install = installation.folder, (*installation.install, installation.production)
    before, after = list[str](), list[str]()
    for number, (path, names) in enumerate(_find_scripts(folder, files).items()):
        file, copy = quote(f"./{path}"), f'"$TMPDIR/package{number}.json"'
        rename = f'sed -E \'s/"({"|".join(names)})"( ?:)/"skipped-\\1"\\2/g\''
        before += [f"cp {file} {copy}", f"{rename} {copy} >{file}"]
        after.append(f"cp {copy} {file}")
    return script(folder, *before, join(install), *after) if before else run_in(folder, *install)


def _find_scripts(folder: str, files: Mapping[str, str]) -> dict[str, list[str]]:
    """The scripts that an installation would run, by the path of their package.json in `folder`."""
    found = dict[str, list[str]]()
    for path, text in files.items():
        if path.startswith(folder) and f"/{path}".endswith("/package.json"):
            scripts = re.split(r'ependencies" ?: ?\{', text.partition('"scripts"')[2])[0]
            if names := _LIFECYCLE.findall(scripts):
                found[path.removeprefix(folder)] = names
    return found


def _find_manager(name: str, manifest: str) -> str:
    named = re.search(rf'"packageManager"\s?:\s?"({name}@[\d.]+)', manifest)
    return named[1] if named else ""


def _choose_pnpm(folder: str, lock: str, files: Mapping[str, str]) -> str | None:
    manifest = files.get(f"{folder}package.json", "")
    if named := _find_manager("pnpm", manifest):
        return named
    version = re.search(r"lockfileVersion: ['\"]?(\d)", lock)
    if not version or version[1] != "9":
        return _PNPM.get(version[1]) if version else None
    has_settings = _WORKSPACE_SETTING.search(files.get(f"{folder}pnpm-workspace.yaml", ""))
    floor = re.search(r'"pnpm": ?">= ?(\d\d)', manifest)
    oldest = int(floor[1]) if floor else 10 if has_settings or _PNPM_10.search(lock + manifest) else 9
    texts = (manifest, *(text for path, text in files.items() if _NAMES_TOOLS.search(path)))
    versions = (each for text in texts for each in _NAMED_PNPM.findall(text))
    return f"pnpm@{next((each for each in versions if int(each.partition('.')[0]) >= oldest), oldest)}"
