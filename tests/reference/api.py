"""The pages of all metrics, routes and reasons."""

import inspect
import re
from typing import get_args, get_origin
from unittest.mock import Mock

import msgspec

from aggregator.base.reason import Reason
from node.api.commands import ACTIONS
from node.api.metrics import METRICS, PREFIX
from node.api.server import control_application
from tests.reference.markdown import quote, write_table
from tests.surface.record import list_requests

# A new route needs a line here.
PURPOSES = {
    "GET /v1/status": "The state of this node, with its problems and warnings.",
    "GET /v1/errors": "The errors that match a [search](search.md), one row for each signature.",
    "GET /v1/search": "One page of a search. Merged errors share a row, and so does an outage.",
    "GET /v1/errors/{name}": "One error or occurrence, with its stack trace and history.",
    "GET /v1/errors/{name}/occurrences": "The error's recent [occurrences](search.md#occurrences) in the whole fleet.",
    "GET /v1/errors/{name}/preview": "The issue that would be created for the error.",
    "GET /v1/releases": "The recent [releases](release-checks.md) of each service.",
    "GET /v1/releases/{name}": "Whether one release passes, with its new, returned, rising and known errors.",
    "GET /v1/stats": "Totals over all errors.",
    "GET /v1/decisions": "The decisions of operators that are in force, such as mutes and merges.",
    "POST /v1/decisions": f"Makes a decision. `action` is one of: {', '.join(ACTIONS)}.",
    "GET /v1/patterns": "All [patterns](grouping.md#patterns).",
    "POST /v1/patterns": "Adds a pattern, as `merge --like` does.",
    "POST /v1/patterns/match": "The pattern that would count an error, if there is one.",
    "GET /v1/rules": "All [rules](alerts.md#rules).",
    "POST /v1/rules": "Adds a rule.",
    "POST /v1/rules/remove": "Removes a rule.",
    "POST /v1/erase": "[Erases](security.md#erase-stored-occurrences) stored occurrences in the whole fleet.",
    "GET /v1/digest": "The [digest](alerts.md#the-digest) of the last week, or of the time `since`.",
    "GET /v1/jobs": "The [scheduled jobs](jobs.md#scheduled-jobs).",
    "POST /v1/jobs/remove": "Stops watching a scheduled job.",
    "GET /v1/bundles": "The errors that are waiting for an issue.",
    "POST /v1/bundle": "Creates and updates issues now. With `fleet=1`, the other machines do so too.",
    "GET /v1/issues": "The issues of the fleet.",
    "GET /v1/ci": "The health of the [workflows](github-actions.md).",
    "GET /v1/pulls": "The [pull requests](pull-requests.md), and the fixes that are waiting.",
    "GET /v1/fixes": "The report on merged fixes.",
    "GET /v1/causes": "The causes that merged fixes prove, by the title of the error.",
    "GET /v1/actions": "The latest entries of this node's audit log.",
    "POST /v1/panic": "Stops all writes of the fleet to GitHub, or allows them again.",
    "GET /v1/notify": "The targets of [notifications](alerts.md), and their last results.",
    "POST /v1/notify": "Sends a test notification.",
    "POST /v1/notify/chat": "Sends a test notification to one chat. The field `name` in the body selects the chat.",
    "GET /v1/peers": "The full nodes. `brief=1` omits all but the most recent of the nodes that have left.",
    "GET /v1/light": "Totals over the [light nodes](membership.md#machines-that-come-and-go).",
    "GET /v1/light/machines": "The light nodes. `brief=1` lists only the nodes with the most recent errors.",
    "GET /v1/faults": "The faulty machines of the fleet.",
    "GET /v1/machine": "The faults of this machine, as `machines check` prints them.",
    "POST /v1/machine/clear": "End the GPU and disk faults of this machine.",
    "GET /v1/leader": "Which machine creates the issues of each repository.",
    "GET /v1/settings": "The settings that the fleet shares.",
    "POST /v1/settings": "Changes a setting that the fleet shares. The value `null` removes the setting.",
    "POST /v1/bans": "Bans a machine or an invitation, or lifts that ban.",
    "POST /v1/keys": "Replaces the network key.",
    "POST /v1/reload": "Reloads the settings and the GitHub token.",
    "POST /v1/doctor": "Runs the checks of `doctor`.",
    "POST /v1/doctor/repository": "Checks whether the node's token can create issues in one repository.",
    "POST /v1/model": "Asks each model of the [coding agent](agent.md) for one tool call, which may cost money.",
    "GET /metrics": "All [metrics](metrics.md), in the Prometheus format.",
}


def write_metrics():
    rows = [
        (f"`{name}_total`" if kind == "counter" else f"`{name}`", kind, quote(labels), text)
        for name, (kind, text, labels) in METRICS.items()
    ]
    yield "# All metrics"
    yield f"Each name begins with `{PREFIX}`. [Metrics](troubleshooting.md#metrics) explains how to read them."
    yield write_table(("metric", "type", "labels", "meaning"), rows)


def write_reasons():
    yield "# All reasons"
    yield "JSON, metrics and logs have the name of [a reason](troubleshooting.md#reasons), and commands show its text."
    yield write_table(("name", "text"), [(f"`{each.name}`", each.value) for each in Reason])


def find_fields(kind):
    """The fields of a struct, also inside a list or an optional value."""
    structs = [each for each in (kind, *get_args(kind)) if hasattr(each, "__struct_fields__")]
    return [field for each in structs for field in msgspec.structs.fields(each)]


def describe_request(route, function):
    kinds = dict(function.__annotations__)
    answer = kinds.pop("return")
    fields = [field for kind in kinds.values() for field in find_fields(kind)]
    given = [quote([each.encode_name]) + " (required)" * each.required for each in fields]
    flags = [f"`{each}`" for each in re.findall(r"[?&](\w+=\w+|\w+(?==))", inspect.getsource(function))]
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
    yield "[Commands and HTTP](configuration.md#http) says how to call them, and lists the statuses of failures."
    for route, purpose in PURPOSES.items():
        yield f"## `{route}`"
        yield purpose
        if route in functions:
            yield "\n".join(describe_request(route, functions[route]))
