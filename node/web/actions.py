"""What the buttons do. A form names each error, so it never changes one that arrived after the page was shown.

Each action leads back to a page with the present state. Its notice has the same words as the command line.
"""

import secrets
from collections import OrderedDict

import msgspec
from starlette.datastructures import QueryParams
from starlette.responses import RedirectResponse, Response

from node.api.client import Client, Refused
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.patterns import PatternRequest
from node.api.words.answers import NAME
from node.api.words.decisions import describe_decision
from node.api.words.patterns import merge_remarks, merge_summary
from node.web.render import Notice, link

_ACTIONS = ("mute", "unmute", "resolve", "unresolve", "merge", "split", "like", "file", "approve")
_NOTICES = 100  # The server remembers the notices of this many actions.


class Actions:
    """An address has only the id of a notice, so a stranger's link cannot put words on the page."""

    def __init__(self) -> None:
        self._notices = OrderedDict[str, Notice]()

    def find_notice(self, query: QueryParams) -> Notice | None:
        return self._notices.get(query.get("done", ""))

    def carry_out(self, node: Client, form: QueryParams) -> Response:
        """Raises `Refused` for an incomplete form, and `Unreachable`."""
        path, _, query = form.get("back", "").partition("?")
        if form.get("action") == "like":
            name, notice = _add_pattern(node, form)
            path, query = f"errors/{name}", ""
        else:
            request = _read_request(form)
            try:
                notice = _decide(node, request, form)
            except Refused as refusal:
                notice = Notice([f"Nothing was changed: {str(refusal).rstrip('.')}."], is_success=False)
        key = secrets.token_hex(8)
        self._notices[key] = notice
        if len(self._notices) > _NOTICES:
            self._notices.popitem(last=False)
        return RedirectResponse(link(path, QueryParams(query), done=key), 303)


def _read_request(form: QueryParams) -> DecisionRequest:
    """The value of a button is the action and its argument, as in `mute 7200` or `split caller`."""
    action, _, argument = form.get("action", "").partition(" ")
    names = list(dict.fromkeys(each.strip() for each in form.getlist("error") if each.strip()))
    if len(names) < (2 if action == "merge" else 1):
        raise Refused(
            "Select at least two errors to merge." if action == "merge" else "Select an error first."
        )
    fields: dict[str, object] = {"action": action, "subject": names.pop(0)}
    if action in ("merge", "split") and names:
        fields["other"] = names.pop(0)
    if action == "split":
        fields["grouping"] = argument
    elif argument and argument != "0":
        fields |= {"until": "time", "seconds": argument}
    try:
        request = msgspec.convert(fields | {"further": names}, DecisionRequest, strict=False)
    except msgspec.ValidationError:
        request = None
    if request is None or action not in _ACTIONS:
        raise Refused("The form names no action. Reload the page and try again.")
    return request


def _decide(node: Client, request: DecisionRequest, form: QueryParams) -> Notice:
    if request.action == "file":
        return _file_now(node, request.subject)
    if request.action == "approve":
        _check_fix(node, request.subject, form.get("why", ""))
    if form.get("alone"):
        _check_alone(node, request.subject)
    ruled = node.decide(request)
    lines = describe_decision(ruled, has_several=bool(request.further))
    return Notice(lines, is_success=bool(ruled.decisions) and not ruled.warnings)


def _check_alone(node: Client, name: str) -> None:
    detail = node.show(name, brief=True)
    if detail.errors and (detail.row.members > 1 or detail.row.pattern):
        raise Refused(f"{name[:NAME]} has been merged with other errors since it was shown")


def _check_fix(node: Client, name: str, why: str) -> None:
    """An approval is for the fix that the page has shown. Another fix has another reason to wait."""
    waiting = (each for each in node.pulls() if each.needs_approval and each.why.split() == why.split())
    if not any(name == each.group.replace("issue-", f"{each.repository}#") for each in waiting):
        raise Refused("the fix that was shown no longer waits for an approval")


def _add_pattern(node: Client, form: QueryParams) -> tuple[str, Notice]:
    merged = node.merge_like(PatternRequest(text=form.get("like", ""), service=form.get("service", "")))
    return merged.pattern.name, Notice([merge_summary(merged), *merge_remarks(merged)], merged.changed)


def _file_now(node: Client, name: str) -> Notice:
    """`refile` makes an error due however rare it is. It must not undo a decision that the page has not shown."""
    for row in node.show(name, brief=True).errors[:1]:
        if row.issues:
            issue = f"{row.issues[0].repository}#{row.issues[0].number}"
            raise Refused(f"{name[:NAME]} already has the issue {issue}")
        if row.resolved or row.state == "muted":
            raise Refused(
                f"{name[:NAME]} has been {'resolved' if row.resolved else 'muted'} since it was shown"
            )
        if row.state in ("new", "refused"):
            node.decide(DecisionRequest(action="refile", subject=name))
    try:
        problems = node.bundle(dry_run=False, fleet=True).problems
    except Refused as refusal:
        problems = [str(refusal)]
    if problems:
        return Notice(
            [f"The issue was requested, but it has to wait: {'; '.join(problems)}"], is_success=False
        )
    return Notice(["The issue was requested."], is_success=True)
