"""One GitHub stand-in and one fleet for all tests of this folder.

Each test has its own repository on the stand-in, and its own nodes of the fleet.
"""

from collections.abc import Callable, Generator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.fleet.filing_node import FilingNode, Setting
from tests.fleet.founding import NAMES, Founded, found
from tests.fleet.shop import Shop
from tests.fleet.stories import new_shop
from tests.integration.standin import Hub, started


@pytest.fixture(scope="session")
def hub() -> Generator[Hub]:
    with started("--search-lag", "0") as hub:
        yield hub


@pytest.fixture(scope="session")
def founded(tmp_path_factory: pytest.TempPathFactory) -> Generator[Founded]:
    """Five nodes that the command line joined into one fleet. None of them runs."""
    with ExitStack() as reserved:
        yield found(Path(tmp_path_factory.mktemp("founded")), reserved, NAMES[:5])


@pytest.fixture
def shop(hub: Hub) -> Generator[Shop]:
    hub.steer("/requests", method="DELETE")
    yield new_shop(hub)
    hub.calm()


Start = Callable[..., FilingNode]


@pytest.fixture
def start(shop: Shop, tmp_path: Path) -> Generator[Start]:
    """`start(**changed)` starts a node that files in `shop`. The fixture kills it at the end."""
    with ExitStack() as stack:

        def started_node(changed: Mapping[str, Setting] | None = None, **rest: Any) -> FilingNode:
            return stack.enter_context(FilingNode(tmp_path, shop, changed, **rest))

        yield started_node
