"""Tells `enable --github-repo` what keeps a repository from getting issues. It uses the checks of `doctor`.

A running node makes the checks with its own token. Otherwise the command uses the token that it finds. Without a
token, or without an answer within ten seconds, it warns that nothing was checked.
"""

from node.api.client import SECONDS, Refused, Silent, Unreachable
from node.api.schemas.status import Finding, RepositoryCheck
from node.api.words.answers import safe
from node.cli.command import Cli
from node.config.extras import has_node_extra

_NO_ANSWER = f"GitHub did not answer within {SECONDS:.0f} seconds"


class _NotChecked(Exception):
    """The text is the reason."""


def warn_of_obstacles(cli: Cli, check: RepositoryCheck) -> list[str]:
    """Returns no warning only if all checks were made, and have passed."""
    try:
        findings = _examine(cli, check)
    except _NotChecked as error:
        return [_warn_of_missed_check("nothing", str(error))]
    warnings = [
        safe(f"{check.repository}: {each.found}. To fix it: {each.mend}")
        for each in findings
        if each.state == "problem"
    ]
    if missed := [each for each in findings if each.state == "unknown"]:
        extent = "nothing" if len(missed) == len(findings) else "not everything"
        warnings.append(_warn_of_missed_check(extent, missed[0].found))
    return warnings


def _warn_of_missed_check(extent: str, reason: str) -> str:
    return safe(f"{extent} was checked: {reason}. To check the repository later: aggregator doctor")


def _examine(cli: Cli, check: RepositoryCheck) -> list[Finding]:
    """A running node makes the checks itself, because it may have another token than this command."""
    try:
        return cli.node.check_repository(check)
    except Silent:
        raise _NotChecked(_NO_ANSWER) from None
    except Refused as error:
        raise _NotChecked(str(error)) from None
    except Unreachable:
        return _examine_without_node(cli, check)


def _examine_without_node(cli: Cli, check: RepositoryCheck) -> list[Finding]:
    if not has_node_extra():
        raise _NotChecked("this installation lacks the extra [node]")
    # These modules take long to import, and other commands do not need them.
    import trio

    from node.cli.github_access import find_access
    from node.ops.doctor import make_case
    from node.ops.doctor.github import check_for_issues

    async def examine() -> list[Finding]:
        with trio.move_on_after(SECONDS):
            case = make_case(await find_access(cli), cli.places, offline=False)
            return await check_for_issues(case, check.repository, check.ci)
        raise _NotChecked(_NO_ANSWER)

    return trio.run(examine)
