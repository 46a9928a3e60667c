"""Gives a command its own access to GitHub, with the token from the command's environment."""

import structlog

from node.cli.command import Cli
from node.clock import SystemClock
from node.config.live import LiveSettings
from node.github.access import GitHubAccess


async def find_access(cli: Cli) -> GitHubAccess:
    """Makes no request. It turns the log off, because the command's answer names every problem."""
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    access = GitHubAccess(LiveSettings(cli.loaded, cli.environment), SystemClock())
    await access.find_token()
    return access
