"""The model that classifies causes: the installed one, or the one that `pulls train` left in the state directory."""

import os
from functools import lru_cache
from importlib import resources
from pathlib import Path

import msgspec

from aggregator.base.text import UNREADABLE
from aggregator.output.categories import CATEGORIES
from aggregator.pulls.causes.classify import Model
from aggregator.reporters.atomic_file import write_atomically
from node.config import SetupError

FILE = "classifier.json"


def load_model(directory: Path | None = None) -> Model:
    """A user who may not enter `directory` gets the installed model. Raises `SetupError` and `OSError`."""
    if directory is None or not os.path.isfile(directory / FILE):
        return _decode(resources.files("aggregator.pulls.causes").joinpath("model.json").read_bytes())
    try:
        return _decode((directory / FILE).read_bytes())
    except (*UNREADABLE, ValueError):
        raise SetupError(
            f"{directory / FILE} is damaged: delete it, and run `aggregator pulls train` again"
        ) from None


@lru_cache(maxsize=1)
def _decode(data: bytes) -> Model:
    model = msgspec.json.decode(data, type=Model)
    if not all(0 <= index < len(CATEGORIES) for weights in model.words.values() for index in weights):
        raise ValueError("unknown category")
    return model


def save_model(directory: Path, model: Model) -> None:
    """Raises `OSError`."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    with write_atomically(directory / FILE) as file:
        file.write(msgspec.json.encode(model))
