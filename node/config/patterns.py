"""Reads the file with the operator's patterns for CI logs."""

from pathlib import Path

from aggregator.ci.patterns import Pattern, read_patterns
from node.config.load import ConfigError, Loaded
from node.config.typed import decode_file

FILE_BYTES = 1024 * 1024


def read_small_file(path: Path) -> str:
    """Raises `ConfigError`."""
    try:
        with path.open("rb") as file:
            data = file.read(FILE_BYTES + 1)
        if len(data) > FILE_BYTES:
            raise ConfigError(f"{path}: is larger than 1 MiB. Check that it is the right file")
        return decode_file(data)
    except OSError as error:
        raise ConfigError(
            f"{path}: cannot read this file ({error.strerror}). Check its name and mode"
        ) from None
    except UnicodeDecodeError:
        raise ConfigError(f"{path}: is not UTF-8 text. Save it as UTF-8") from None


def find_patterns_file(loaded: Loaded) -> Path | None:
    """A relative path begins at the configuration file."""
    name = loaded.config.ci.patterns
    return (loaded.path.parent if loaded.path else Path()) / Path(name).expanduser() if name else None


def load_patterns(path: Path | None) -> tuple[Pattern, ...]:
    """Raises `ConfigError`."""
    text = read_small_file(path) if path else ""
    try:
        return read_patterns(text)
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from None
