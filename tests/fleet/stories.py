"""Runs test cases that mostly wait in parallel. Each has its own node, directory and repository."""

import secrets
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.fleet.filing_node import FilingNode, Setting
from tests.fleet.shop import Shop
from tests.integration.standin import Hub

AT_ONCE = 4  # for two cores

Story = Callable[[Shop, FilingNode], None]


def new_shop(hub: Hub) -> Shop:
    """Create a repository for one story."""
    name = f"acme/shop-{secrets.token_hex(4)}"
    hub.steer("/repositories", {"full_name": name})
    return Shop(hub, name)


def tell(
    hub: Hub, path: Path, stories: Mapping[str, Story], changed: Mapping[str, Setting] | None = None
) -> list[str]:
    """Run all stories, and return the failures by name."""

    def one(number: int, name: str, story: Story) -> str:
        directory = path / str(number)
        directory.mkdir()
        with FilingNode(directory, new_shop(hub), changed) as node:
            try:
                story(node.shop, node)
            # ValueError: an error has several issues, and the story unpacks one
            except (AssertionError, ValueError) as wrong:
                return f"{name}: {wrong}\n{node.story()}"
        return ""

    hub.steer("/requests", method="DELETE")  # Some stories poll this list, so it should be short.
    with ThreadPoolExecutor(AT_ONCE) as pool:
        running = [pool.submit(one, number, *each) for number, each in enumerate(stories.items())]
        return [wrong for each in running if (wrong := each.result())]
