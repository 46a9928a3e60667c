"""References to the manual lead somewhere."""

import re

from tests.docs.commands import PAGES, ROOT


def anchors(page):
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", each.lower()).replace(" ", "-") for each in headings}


def test_links_name_existing_headings():
    for page in {*PAGES, *ROOT.glob("*.md")}:
        for name, anchor in re.findall(r"\]\(([^)#:\s]*)#([\w-]+)\)", page.read_text()):
            assert anchor in anchors(page.parent / (name or page.name)), f"{page.name}: {name}#{anchor}"


def test_code_units_and_examples_name_existing_pages():
    for pattern in ("aggregator/**/*.py", "node/**/*.py", "systemd/**/*.*", "configs/**/*.*ml"):
        for path in ROOT.glob(pattern):
            for name in re.findall(r"\b(?:docs|doc/error-aggregator)/([\w-]+\.md)", path.read_text()):
                assert (ROOT / "docs" / name).exists(), f"{path}: {name}"
