"""A record of each kind with a marker in every field, and the markers that may leave the fleet.

The marker of the field `extra` is `Mextra`. Markers are ordinary words, so that redaction removes none of them.
"""

import re

TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736"
TRACEBACK = """Traceback (most recent call last):
  File "/srv/Mfile.py", line 3, in Mfunction
    Msource()
ValueError: Mmessage"""


def find_markers(text):
    return set(re.findall(r"(?<![A-Za-z])M([a-z]{3,})", text)) & ALL


def _attributes(values):
    return [{"key": name, "value": {"stringValue": value}} for name, value in values.items()]


SENTRY = {
    "platform": "python",
    "server_name": "Mhost",
    "release": "Mservice@Mrelease",
    "environment": "Menvironment",
    "dist": "Mdist",
    "logger": "Mlogger",
    "logentry": {"message": "Mlogged", "params": ["Mparams"], "formatted": "Mlogged"},
    "transaction": "/Mroute/<id>",
    "fingerprint": ["{{ default }}", "Mfingerprint"],
    "sdk": {"name": "sentry.python", "version": "Msdk", "integrations": ["Mintegration"]},
    "modules": {"cart": "1.0+Mversion", "unused": "1.0+Munused"},
    "user": {"id": "Muser", "email": "Memail", "username": "Mlogin", "ip_address": "Maddress"},
    "request": {
        "method": "POST",
        "url": "https://Msite/Mpath?q=Mquery",
        "query_string": "q=Mquery",
        "data": {"note": "Mbody"},
        "headers": {"X-Note": "Mheader"},
        "cookies": {"note": "Mcookie"},
        "env": {"REMOTE_USER": "Mremote"},
    },
    "tags": {"tier": "Mtag", "celery_task_id": "Mtaskid", "nested": {"note": "Mnested"}},
    "extra": {
        "note": "Mextra",
        "sys.argv": ["worker.py", "Margv"],
        "celery-job": {"task_name": "Mtask", "args": ["Margs"], "kwargs": {"note": "Mkwargs"}},
    },
    "contexts": {
        "runtime": {"name": "Mruntime", "version": "3", "build": "Mbuild"},
        "os": {"name": "Msystem", "kernel_version": "Mkernel"},
        "browser": {"name": "Mbrowser", "note": "Mplugin"},
        "device": {"name": "Mdevice"},
        "trace": {"trace_id": TRACE_ID, "data": {"note": "Mspandata"}},
        "response": {"status_code": 500, "data": "Mresponse"},
        "order": {"note": "Morder"},
        "word": "Mword",
    },
    "breadcrumbs": {
        "values": [
            {"category": "Mcategory", "message": "Mcrumb", "data": {"note": "Mdata"}},
            {"type": "redis", "category": "redis", "message": "SET 'Mkey' 'Mcached'"},
            {"type": "http", "category": "httplib", "data": {"url": "https://Mcallee/Moutgoing"}},
            {"type": "subprocess", "category": "subprocess", "message": "Mprogram Margument"},
            {"type": "later", "category": "later", "message": "Munknown"},
        ]
    },
    "exception": {
        "values": [
            {"type": "OSError", "value": "Mcause"},
            {
                "type": "ValueError",
                "value": "Mmessage",
                "mechanism": {"type": "generic", "data": {"note": "Mmechanism"}},
                "stacktrace": {
                    "frames": [
                        {
                            "abs_path": "/srv/Mfile.py",
                            "module": "cart",
                            "function": "Mfunction",
                            "lineno": 3,
                            "context_line": "Msource()",
                            "in_app": True,
                            "vars": {"note": "Mvariable"},
                        }
                    ]
                },
            },
        ]
    },
    "field_of_a_later_sdk": "Mlater",
}
RESOURCE = {
    "attributes": _attributes(
        {
            "service.name": "Mservice",
            "service.version": "Mrelease",
            "deployment.environment.name": "Menvironment",
            "host.name": "Mhost",
            "process.command_line": "Margv",
        }
    )
}
_EXCEPTION = {
    "exception.type": "ValueError",
    "exception.message": "Mmessage",
    "exception.stacktrace": TRACEBACK,
}
SPAN = {
    "name": "Mspan",
    "traceId": TRACE_ID,
    "status": {"message": "Mstatus"},
    "attributes": _attributes(
        {
            "http.request.method": "POST",
            "http.route": "/Mroute/{id}",
            "url.path": "/Mpath",
            "user.id": "Muser",
            "db.query.text": "Mquery",
            "order.note": "Morder",
        }
    ),
    "events": [{"name": "exception", "attributes": _attributes(_EXCEPTION | {"note": "Mextra"})}],
}
LOG = {
    "severityNumber": 17,
    "traceId": TRACE_ID,
    "body": {"stringValue": "Mmessage"},
    "attributes": _attributes({"note": "Mextra", "enduser.id": "Muser"}),
}
_FRAME = {"file": "/srv/Mfile.py", "function": "Mfunction", "line": 3, "source": "Msource()"}
REPORT = {
    "message": "Mmessage",
    "type": "ValueError",
    "service": "Mservice",
    "release": "Mrelease",
    "environment": "Menvironment",
    "user": "Muser",
    "fingerprint": ["Mfingerprint"],
    "exceptions": [{"type": "ValueError", "frames": [_FRAME | {"variables": {"note": "Mvariable"}}]}],
    "logs": ["Mcrumb"],
    "log_fields": {"note": "Mfield"},
    "context": {"host": "Mhost", "order": "Morder"},
}
LIBRARY = REPORT | {
    "context": REPORT["context"]
    | {"library": "error-aggregator 0.4.0", "command": "Margv", "tags": {"tier": "Mtag"}}
}

ALL = set(re.findall(r"(?<![A-Za-z])M([a-z]{3,})", repr((SENTRY, RESOURCE, SPAN, LOG, LIBRARY))))
PUBLIC_OF_LOG = {"message", "service", "release", "environment", "host"}
_WITH_STACK_TRACE = PUBLIC_OF_LOG | {"file", "function", "source"}
PUBLIC_OF_SPAN = _WITH_STACK_TRACE | {"span", "route"}
PUBLIC_OF_SENTRY = _WITH_STACK_TRACE | {
    *("cause", "logged", "logger", "category", "crumb", "callee", "program", "tag"),
    *("route", "task", "taskid", "runtime", "system", "browser", "sdk", "version"),
}
PUBLIC_OF_REPORT = _WITH_STACK_TRACE | {"crumb", "order", "fingerprint"}
PUBLIC_OF_LIBRARY = PUBLIC_OF_REPORT | {"argv", "tag"}
# These markers are in public fields, but an issue leaves them out as values.
VALUES = {
    "logged",
    "logger",
    "category",
    "crumb",
    "program",
    "tag",
    "taskid",
    "system",
    "browser",
    "sdk",
}
