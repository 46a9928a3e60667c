"""What the buttons do. A form names each error, so it never changes one that arrived after the page was shown."""

from starlette.datastructures import QueryParams
from starlette.responses import RedirectResponse, Response

from node.api.client import Client, Refused
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.patterns import PatternRequest
from node.web.render import NOTICES, View, link, problem


def decide(node: Client, form: QueryParams) -> Response | View:
    """Carry out a form, and lead back to its page. Raises `Refused` and `Unreachable`."""
    action, _, seconds = form.get("action", "").partition(" ")
    names = list(dict.fromkeys(each.strip() for each in form.getlist("error") if each.strip()))
    if action not in NOTICES or (seconds and not (seconds.isdecimal() and len(seconds) < 9)):
        raise Refused("The form names no action. Reload the page and try again.")
    if action == "like":
        merged = node.merge_like(
            PatternRequest(text=form.get("like", ""), service=form.get("service", ""))
        )
        return RedirectResponse(link(f"errors/{merged.pattern.name}", done=action), 303)
    if len(names) < (2 if action == "merge" else 1):
        raise Refused(
            "Select at least two errors to merge." if action == "merge" else "Select an error first."
        )
    if action == "file":
        _file_now(node, names[0])
    elif action == "merge" or (action == "split" and names[1:]):
        node.decide(DecisionRequest(action=action, subject=names[0], other=names[1], further=names[2:]))
    else:
        length = int(seconds or 0)
        until = "time" if length else "forever"
        ruled = node.decide(
            DecisionRequest(
                action=action, subject=names[0], further=names[1:], until=until, seconds=length
            )
        )
        if ruled.warnings:
            return problem(200, "Saved, but GitHub does not follow yet", " ".join(ruled.warnings))
        if action == "resolve" and ruled.issues:
            action = "close"
        if ruled.pattern:
            action = "end" if ruled.pattern.name == ruled.subject else "leave"
    path, _, query = form.get("back", "").partition("?")
    return RedirectResponse(link(path, QueryParams(query), done=action), 303)


def _file_now(node: Client, name: str) -> None:
    """`refile` makes an error due however rare it is. One with an issue is left alone, or it would get a second."""
    rows = node.show(name, brief=True).errors
    if rows and rows[0].state in ("new", "refused") and not rows[0].issues:
        node.decide(DecisionRequest(action="refile", subject=name))
    if problems := node.bundle(dry_run=False, fleet=True).problems:
        raise Refused(f"The issue was requested, but it has to wait: {'; '.join(problems)}")
