"""Finds the GitHub token, and tells its kind.

The first source that has one is taken: a systemd credential, `GITHUB_TOKEN`, `GH_TOKEN`, `gh auth token`, a GitHub
App's key. Its name is kept, so that `status` and `doctor` can show it. A token never comes from a configuration file,
the store or another node. It is a `Secret` from the moment it is read, so no log or error shows it by accident.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

import trio

from aggregator.client.settings import trim
from node.config.load import find_credential
from node.config.typed import BadFileError, read_saved_text
from node.config.values import Secret

TOKEN_CREDENTIAL = "github-token"  # noqa: S105  # names of systemd credentials
APP_KEY_CREDENTIAL = "github-app-key"
VARIABLES = ("GITHUB_TOKEN", "GH_TOKEN")
# copied along with the token, from a file of variables or a header
LABEL = re.compile(rf"^(?:(?:export +)?(?:{'|'.join(VARIABLES)}) *=|Bearer )")
GH_SECONDS = 5.0  # `gh` may wait for a keyring; the daemon's start must not
LONGEST_TOKEN = 4096  # characters; installation tokens have about 520


class TokenKind(Enum):
    CLASSIC = "classic personal access token"
    FINE_GRAINED = "fine-grained personal access token"
    OAUTH = "OAuth token"
    USER_TO_SERVER = "GitHub App user-to-server token"
    INSTALLATION = "GitHub App installation token"
    APP = "GitHub App key"
    UNKNOWN = "token of an unknown kind"


PREFIXES = {
    "ghp_": TokenKind.CLASSIC,
    "github_pat_": TokenKind.FINE_GRAINED,
    "gho_": TokenKind.OAUTH,
    "ghu_": TokenKind.USER_TO_SERVER,
    "ghs_": TokenKind.INSTALLATION,
}


class TokenError(Exception):
    """A source does not contain a valid token. The text names the source and the fix, never the value."""


@dataclass(frozen=True)
class App:
    """A GitHub App as configured. Without a key file, its key is a systemd credential."""

    app_id: int
    installation_id: int
    key_file: Path | None = None


@dataclass(frozen=True)
class GitHubToken:
    source: str
    kind: TokenKind
    secret: Secret  # of an App: its private key
    app: App | None = None


async def find_token(
    environment: Mapping[str, str], app: App | None = None, host: str = "github.com"
) -> GitHubToken | None:
    """The first token that is found. Raises `TokenError` if a source has one that cannot work."""
    credential = find_credential(environment, TOKEN_CREDENTIAL)
    if credential and (token := _token(f"systemd credential {TOKEN_CREDENTIAL}", _read(credential))):
        return token
    for name in VARIABLES:
        if token := _token(f"environment variable {name}", environment.get(name, "")):
            return token
    if token := _token("gh auth token", await _ask_gh(environment, host)):
        return token
    return _app_key(environment, app) if app else None


async def _ask_gh(environment: Mapping[str, str], host: str) -> str:
    """The token with which `gh` is logged in. Empty if `gh` is missing, is not logged in or is too slow."""
    gh = shutil.which("gh", path=environment.get("PATH", os.defpath))
    if gh is None:
        return ""
    command = [gh, "auth", "token", "--hostname", host]
    quiet = {**environment, "GH_PROMPT_DISABLED": "1"}
    with trio.move_on_after(GH_SECONDS):
        try:
            done = await trio.run_process(
                command, check=False, capture_stdout=True, stderr=subprocess.DEVNULL, env=quiet
            )
        except OSError:
            return ""
        return done.stdout.decode(errors="replace") if done.returncode == 0 else ""
    return ""


def _app_key(environment: Mapping[str, str], app: App) -> GitHubToken:
    path = app.key_file or find_credential(environment, APP_KEY_CREDENTIAL)
    if path is None:
        remedy = f"set github.app_key_file or the systemd credential {APP_KEY_CREDENTIAL}"
        raise TokenError(f"GitHub App {app.app_id} has no key: {remedy}")
    key = _read(path)
    if app.key_file and path.stat().st_mode & 0o077:
        raise TokenError(f"{path}: other accounts can read this key; run: chmod 600 {path}")
    if "PRIVATE KEY-----" not in key:
        raise TokenError(
            f"{path}: this is not a private key in PEM format; download one from the GitHub App's settings page"
        )
    return GitHubToken(f"GitHub App key {path}", TokenKind.APP, Secret(key), app)


def kind_of(text: str) -> TokenKind:
    """The kind that GitHub's prefix tells."""
    return next(
        (kind for prefix, kind in PREFIXES.items() if text.startswith(prefix)), TokenKind.UNKNOWN
    )


def _token(source: str, text: str) -> GitHubToken | None:
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#")]
    value = trim(LABEL.sub("", trim("\n".join(lines))))
    if not value:
        return None
    if len(value) > LONGEST_TOKEN or not value.isascii() or not value.isprintable() or " " in value:
        raise TokenError(
            f"{source}: does not contain a valid token; write one line with the token and nothing else"
        )
    return GitHubToken(source, kind_of(value), Secret(value))


def _read(path: Path) -> str:
    try:
        return read_saved_text(path)
    except BadFileError as error:
        raise TokenError(str(error)) from None
    except OSError as error:
        raise TokenError(
            f"{path}: cannot be read ({error.strerror}); make it readable by this account"
        ) from None
