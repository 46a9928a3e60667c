"""`make reference`: generates the lists of metrics, routes and reasons in docs/reference from the code."""

import inspect
import re
from pathlib import Path
from typing import get_args, get_origin
from unittest.mock import Mock

import msgspec

from aggregator.reason import Reason
from node.api.commands import ACTIONS
from node.api.metrics import METRICS, PREFIX
from node.api.server import control_application
from tests.surface.record import list_requests

FOLDER = Path(__file__).parents[1] / "docs" / "reference"
NOTICE = "<!-- `make reference` generates this page. -->"

# A new route needs a line here.
PURPOSES = {
    "GET /v1/status": "The state of this node, with its problems and warnings.",
    "GET /v1/errors": "The errors that match a [search](../search.md), one row for each signature.",
    "GET /v1/search": "One page of a search. Merged errors share a row, and so does an outage.",
    "GET /v1/errors/{name}": "One error or occurrence, with its stack trace and history.",
    "GET /v1/errors/{name}/occurrences": "Its recent [occurrences](../occurrences.md) in the whole fleet.",
    "GET /v1/errors/{name}/preview": "The issue that it would get.",
    "GET /v1/releases": "The recent [releases](../releases.md) of each service.",
    "GET /v1/releases/{name}": "The verdict on one release, with its errors in groups.",
    "GET /v1/stats": "Sums over all errors.",
    "GET /v1/decisions": "The decisions that are in force.",
    "POST /v1/decisions": f"Makes a decision. `action` is one of: {', '.join(ACTIONS)}.",
    "GET /v1/patterns": "All [patterns](../patterns.md).",
    "POST /v1/patterns": "Adds a pattern, as `merge --like` does.",
    "POST /v1/patterns/match": "The pattern that would count an error, if there is one.",
    "GET /v1/rules": "All [rules](../rules.md).",
    "POST /v1/rules": "Adds a rule.",
    "POST /v1/rules/remove": "Removes a rule.",
    "POST /v1/erase": "[Erases](../erase.md) samples and occurrences in the whole fleet.",
    "GET /v1/jobs": "The [scheduled jobs](../schedules.md).",
    "POST /v1/jobs/remove": "Stops expecting a job.",
    "GET /v1/bundles": "The errors that wait for an issue.",
    "POST /v1/bundle": "Creates and updates issues now. With `fleet=1`, the other machines do so too.",
    "GET /v1/issues": "The issues of the fleet.",
    "GET /v1/ci": "The health of the [workflows](../ci.md).",
    "GET /v1/pulls": "The [pull requests](../pulls.md), and the fixes that wait.",
    "GET /v1/fixes": "The report on merged fixes.",
    "GET /v1/causes": "The causes that merged fixes prove, by the title of the error.",
    "GET /v1/actions": "The latest entries of this node's audit log.",
    "POST /v1/panic": "Stops all writes of the fleet to GitHub, or ends that stop.",
    "GET /v1/notify": "The targets of [notifications](../notifications.md), and their last results.",
    "POST /v1/notify": "Sends a test notification.",
    "POST /v1/notify/chat": "Sends a test to the chat whose `name` the body has.",
    "GET /v1/peers": "The full nodes. With `brief=1`, only the latest of the former ones.",
    "GET /v1/light": "Sums over the [light nodes](../autoscaling.md).",
    "GET /v1/light/machines": "The light nodes. With `brief=1`, only those with the latest errors.",
    "GET /v1/leader": "Which machine creates the issues of each repository.",
    "GET /v1/settings": "The settings that the fleet shares.",
    "POST /v1/settings": "Changes one of them. The value `null` removes it.",
    "POST /v1/bans": "Bans a machine or an invitation, or lifts that ban.",
    "POST /v1/keys": "Replaces the network key.",
    "POST /v1/reload": "Reads the settings and the token again.",
    "POST /v1/doctor": "Runs the checks of `doctor`.",
    "POST /v1/model": "Asks each model of the [coding agent](../agent.md) for one tool call, which may cost money.",
    "GET /metrics": "All [metrics](metrics.md), in the Prometheus format.",
}


def quote(names):
    return ", ".join(f"`{name}`" for name in names)


def write_table(head, rows):
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, ["---"] * len(head), *rows))


def write_metrics():
    rows = [
        (f"`{name}_total`" if kind == "counter" else f"`{name}`", kind, quote(labels), text)
        for name, (kind, text, labels) in METRICS.items()
    ]
    yield "# All metrics"
    yield f"Each name begins with `{PREFIX}`. [Metrics](../metrics.md) says how to read them."
    yield write_table(("metric", "type", "labels", "meaning"), rows)


def write_reasons():
    yield "# All reasons"
    yield "JSON, metrics and the log have the name of [a reason](../reasons.md), and commands show its text."
    yield write_table(("name", "text"), [(f"`{each.name}`", each.value) for each in Reason])


def find_fields(kind):
    """Those of a struct, also inside a list or an optional value."""
    structs = [each for each in (kind, *get_args(kind)) if hasattr(each, "__struct_fields__")]
    return [field for each in structs for field in msgspec.structs.fields(each)]


def describe_request(route, function):
    kinds = dict(function.__annotations__)
    answer = kinds.pop("return")
    fields = [field for kind in kinds.values() for field in find_fields(kind)]
    given = [quote([each.encode_name]) + " (required)" * each.required for each in fields]
    flags = [f"`{name}=1`" for name in re.findall(r"[?&](\w+)=", inspect.getsource(function))]
    query, body = (flags + given, []) if route.startswith("GET") else (flags, given)
    if query:
        yield f"- Query: {', '.join(query)}"
    if body:
        yield f"- Body: {', '.join(body)}"
    if names := quote(each.encode_name for each in find_fields(answer)):
        yield f"- Answer: {'a list, each with ' if get_origin(answer) is list else ''}{names}"


def write_routes():
    routes = control_application(Mock(), Mock(), Mock()).routes
    served = {f"{method} {each.path_format}" for each in routes for method in each.methods - {"HEAD"}}
    assert served == PURPOSES.keys(), served ^ PURPOSES.keys()
    functions = dict(list_requests())
    yield "# All routes"
    yield "[Commands and HTTP](../cli.md#http) says how to call them, and lists the statuses of failures."
    for route, purpose in PURPOSES.items():
        yield f"## `{route}`"
        yield purpose
        if route in functions:
            yield "\n".join(describe_request(route, functions[route]))


def write_pages():
    pages = {"metrics.md": write_metrics(), "routes.md": write_routes(), "reasons.md": write_reasons()}
    return {
        FOLDER / name: "\n\n".join([*filter(None, parts), NOTICE]) + "\n"
        for name, parts in pages.items()
    }


if __name__ == "__main__":
    for path, text in write_pages().items():
        path.write_text(text)
