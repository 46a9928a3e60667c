"""Secrets that the demo plants, and the search for them in everything that the aggregator writes or sends.

Each run draws new secrets and passes them to the programs in environment variables. The programs put them into
messages,
log lines, contexts, arguments and standard error. None of them may reach the aggregator's files or GitHub.
"""

import secrets
import sqlite3
import string
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

LETTERS = string.ascii_letters + string.digits


def random_secret(prefix: str, length: int) -> str:
    return prefix + "".join(secrets.choice(LETTERS) for _ in range(length))


class Secrets:
    """Secrets by the name of their variable."""

    def __init__(self) -> None:
        self._planted = {
            "SHOP_DB_PASSWORD": random_secret("", 18),
            "SHOP_MAIL_TOKEN": random_secret("ghp_", 36),
            "SHOP_STOCK_KEY": random_secret("", 24),
            "BACKUP_PASSWORD": random_secret("", 16),
            "AWS_SECRET_ACCESS_KEY": random_secret("", 40),
        }
        self._values = dict(self._planted)

    def __getitem__(self, name: str) -> str:
        return self._values[name]

    def environment(self) -> dict[str, str]:
        """The variables with the planted secrets, for the programs."""
        return dict(self._planted)

    def add(self, name: str, value: str) -> None:
        """Add a real secret to the search."""
        self._values[name] = value

    def found(self, text: str, where: str) -> list[str]:
        """Name each secret that is in `text`, without its value."""
        return [
            f"the secret {name} is in {where}" for name, value in self._values.items() if value in text
        ]


def files(*directories: Path) -> Iterator[tuple[Path, str]]:
    """Yield every file with its bytes as text, and the rows of databases, whose values can span pages."""
    for path in (each for directory in directories for each in sorted(directory.rglob("*"))):
        if path.is_file() and not path.is_symlink():
            yield path, path.read_bytes().decode("latin-1")
            if path.suffix == ".db":
                yield path, contents(path)


def contents(database: Path) -> str:
    """The values of all rows and tables of a SQLite database."""
    with closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True)) as db:
        tables = [name for (name,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        rows = [row for table in tables for row in db.execute(f'SELECT * FROM "{table}"')]
    return "\n".join(_text(value) for row in rows for value in row)


def _text(value: object) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)
