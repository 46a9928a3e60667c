"""Turns the facts that the filer has recorded about an error's code into their JSON."""

from aggregator.base.text import rfc3339
from aggregator.counts.release_names import shorten_release
from aggregator.issues.text.provenance_text import comparison_url, line_url
from aggregator.issues.triage.lookups import find_recorded_provenance
from aggregator.state import SharedState
from node.api.schemas.code import CodeFacts, CommitRow


def describe_code(shared: SharedState, group: str, repository: str, site: str) -> CodeFacts:
    """`site` is the address of GitHub's web pages."""
    found, url = find_recorded_provenance(shared, group, repository), f"{site}/{repository}"
    comparison = found.comparison
    release = shorten_release(comparison.release) if comparison else ""
    commits = [
        CommitRow(
            place=f"{each.path}:{each.line}",
            commit=each.commit,
            url=f"{url}/commit/{each.commit}",
            subject=each.subject,
            author=each.author,
            at=rfc3339(each.at),
            pull=each.pull,
            pull_url=f"{url}/pull/{each.pull}" if each.pull else "",
            release=release if each.is_in_release else "",
        )
        for each in found.changes
    ]
    return CodeFacts(
        place=found.place,
        url=found.path and line_url(url, found.commit, found.path, found.line),
        commits=commits,
        comparison=f"{release} with {shorten_release(comparison.previous)}" if comparison else "",
        comparison_url=comparison_url(url, comparison) if comparison else "",
    )
