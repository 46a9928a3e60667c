"""The failing line of an error and its last changes, as named lines of text."""

from collections.abc import Callable

from node.api.schemas.code import CodeFacts, CommitRow


def code_facts(code: CodeFacts, quote: Callable[[str], str] = str) -> list[tuple[str, str]]:
    """`quote` is applied to the untrusted text of each commit."""
    facts = [
        ("Source", code.url),
        *(("Last change", quote(_describe_commit(each))) for each in code.commits),
        ("Comparison", code.comparison_url),
    ]
    return [(name, text) for name, text in facts if text]


def _describe_commit(row: CommitRow) -> str:
    notes = [
        row.author,
        row.at[:10],
        row.pull and f"#{row.pull}",
        row.release and f"part of release {row.release}",
    ]
    return f'{row.place} in {row.commit[:7]} "{row.subject}" ({", ".join(str(each) for each in notes if each)})'
