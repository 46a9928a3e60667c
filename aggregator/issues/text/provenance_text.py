"""Describes the failing line, its last changes and its owners, as Markdown that notifies nobody.

The last change of a line is often not the cause of its error, so the text never calls it that.
"""

from urllib.parse import quote

from aggregator.base.text import code_span, join_with_and, long_date, word
from aggregator.issues.text.release_text import describe_release, link_commit
from aggregator.state.provenance import LastChange, Provenance, ReleaseRange

_GITHUB = "https://github.com/"
# A link to this host leads to the same page, but adds no event to a pull request. Other sites have no such host.
_WITHOUT_BACKLINK = "https://redirect.github.com/"


def line_url(repository_url: str, commit: str, path: str, line: int, view: str = "blob") -> str:
    url = f"{repository_url}/{view}/{commit}/{quote(path)}"
    return f"{url}#L{line}" if line else url


def comparison_url(repository_url: str, comparison: ReleaseRange) -> str:
    return f"{repository_url}/compare/{comparison.base}...{comparison.head}"


def link_line(found: Provenance, repository_url: str) -> str:
    """A link to the failing line. It is empty if the file was not found."""
    url = line_url(repository_url, found.commit, found.path, found.line)
    return found.path and f"[{code_span(found.place)}]({url})"


def describe_changes(found: Provenance, repository_url: str) -> str:
    """A list of the last changes, the comparison of the releases, and the file that decides the owner."""
    by_commit: dict[str, list[LastChange]] = {}
    for change in found.changes:
        by_commit.setdefault(change.commit, []).append(change)
    items = [_describe_commit(changes, found, repository_url) for changes in by_commit.values()]
    if comparison := found.comparison:
        previous, release = describe_release(comparison.previous), describe_release(comparison.release)
        url = comparison_url(repository_url, comparison)
        items.append(f"[Compare release {release} with {previous}]({url}).")
    if ownership := describe_ownership(found):
        items.append(ownership)
    return "\n".join(f"- {item}" for item in items)


def describe_ownership(found: Provenance) -> str:
    """Names the file that has decided, and its teams. People are not named, because the issue is assigned to one."""
    teams = join_with_and(list(map(code_span, found.teams))) if found.teams else ""
    if not found.owned_path:  # `filing.stack_trace = false` keeps paths out of the issue.
        return teams and f"The code belongs to {teams}."
    text = f"{code_span(found.owned_path)} is the innermost file that has an owner in `CODEOWNERS`."
    return f"{text} It belongs to {teams}." if teams else text


def _describe_commit(changes: list[LastChange], found: Provenance, repository_url: str) -> str:
    """`changes` are the lines that one commit has changed."""
    places = [
        f"[{code_span(f'{each.path}:{each.line}')}]"
        f"({line_url(repository_url, found.commit, each.path, each.line, 'blame')})"
        for each in changes
    ]
    change = changes[0]
    text = (
        f"{join_with_and(places)} {'was' if len(places) == 1 else 'were'} last changed in "
        f"{link_commit(change.commit, repository_url)} “{word(change.subject)}”"
        f"{f' by {word(change.author)}' if change.author else ''} on {long_date(change.at)}"
        f"{f' ({_link_pull(change, repository_url)})' if change.pull else ''}."
    )
    if change.is_in_release and found.comparison:
        text += f" **This commit is part of release {describe_release(found.comparison.release)}.**"
    return text


def _link_pull(change: LastChange, repository_url: str) -> str:
    """A link adds an event to its pull request. Only a pull request of the new release should get one."""
    url = f"{repository_url}/pull/{change.pull}"
    if change.is_in_release:
        return f"[#{change.pull}]({url})"
    name = f"pull request {change.pull}"
    return (
        f"[{name}]({_WITHOUT_BACKLINK}{url.removeprefix(_GITHUB)})" if url.startswith(_GITHUB) else name
    )
