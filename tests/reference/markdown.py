"""Pieces of Markdown that the generated pages share."""

import re


def quote(names):
    return ", ".join(f"`{name}`" for name in names)


def escape(text):
    """Protect the characters that Markdown would interpret in a help text, except inside `code`."""
    return re.sub(r"(`[^`]*`)|[*<$]", lambda found: found[1] or f"\\{found[0]}", text)


def write_table(head, rows):
    lines = (head, ["---"] * len(head), *rows)
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in lines)
