"""Settings: `schema` lists them, `load` reads and checks them, `edit` changes the file."""

from node.config.load import ConfigError, Loaded, Places, SetupError, load, places
from node.config.schema import SETTINGS, Config, Setting, value_of

__all__ = [
    "SETTINGS",
    "Config",
    "ConfigError",
    "Loaded",
    "Places",
    "Setting",
    "SetupError",
    "load",
    "places",
    "value_of",
]
