"""Reads a file of settings other than our own."""

from pathlib import Path

from node.config.load import ConfigError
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
