"""The guide is short, and its commands print what it shows."""

import pytest

from tests.docs.commands import GUIDE, ROOT, blocks
from tests.docs.story import find_missing, open_story
from tests.needs import needs_sandbox


def test_guide_has_at_most_ten_thousand_words_and_the_index_lists_each_page():
    assert sorted(GUIDE) == sorted((ROOT / "docs/guide").iterdir())
    assert sum(len(page.read_text().split()) for page in GUIDE) <= 10_000


def test_readme_has_at_most_a_thousand_words():
    assert len((ROOT / "README.md").read_text().split()) <= 1_000


@pytest.mark.parametrize("page", GUIDE, ids=lambda page: page.stem)
def test_each_page_has_an_example_with_output(page):
    lines = blocks("console", page)[0].splitlines()
    assert [line for line in lines if "$ " not in line and line != "…"]


def test_comparison_ignores_times_but_notices_other_words_and_counts():
    shown = "s1-a3210a48  2  just now  muted\n…\n"
    assert find_missing(shown, "s1-a3210a48  2  5 min ago  muted\nmore") == []
    assert find_missing(shown, "s1-a3210a48  3  just now  resolved") == ["2", "muted"]


@pytest.mark.long
@needs_sandbox
def test_commands_of_the_guide_print_what_it_shows():
    """This test is expensive, because it runs every command of the guide, and checks a fix in the sandbox."""
    with open_story() as story:
        for page in GUIDE:
            for step in story.play(page):
                story.check(step)
        assert story.shop.issue(1)["state"] == "open"
        [pull] = story.shop.github.get("pulls").json()
        assert f'"{pull["title"]}"' in (ROOT / "docs/guide/fixes.md").read_text()
