"""A worker that imports a package which the shop does not list."""

from did import did

import aggregator

aggregator.install(service="thumbnails")
did("thumbnails")
import yaml  # noqa: E402, F401  # pyright: ignore[reportMissingModuleSource, reportUnusedImport]  # this is the bug
