"""A new release of a Python package has removed a name that the code uses: keep the package below that release."""

import re
from collections.abc import Mapping

from msgspec.structs import replace

from aggregator.pulls.checks.loading import load_python
from aggregator.pulls.files.sources import is_own_module, is_run
from aggregator.pulls.fix import Change, Checkout, Fix, NoFix, Resolver, find_files, find_raising_file
from aggregator.pulls.fixers.python.distributions import DISTRIBUTIONS
from aggregator.pulls.fixers.python.import_names import PROVIDERS
from aggregator.pulls.fixers.python.lock import plan_check
from aggregator.pulls.fixers.python.manifest import NO_LIMIT, Unreadable, limit_dependency, normalize
from aggregator.pulls.fixers.python.project import Project, find_project, list_names
from aggregator.pulls.fixers.python.versions import ask_for_removal
from aggregator.records.record import ErrorRecord

_MODULE, _NAME = r"(?P<module>[A-Za-z][\w.]{0,200})", r"(?P<name>\w{1,100})"
_MESSAGES = {
    "ImportError": rf"cannot import name '{_NAME}' from '{_MODULE}'",
    "ModuleNotFoundError": rf"No module named '{_MODULE}\.{_NAME}'$",
    "AttributeError": rf"(?:module '|`){_MODULE}(?:' has no attribute '|\.){_NAME}(?:'|` was removed)",
    "PydanticImportError": rf"`(?P<module>)(?:pydantic:)?{_NAME}` has been (?:re)?moved",
}
_ALIASES = {"np": "numpy", "": "pydantic"}
# Well-known removals need no search. By module and the first release without the names.
_REMOVED = {
    ("werkzeug.urls", "3.0"): "url_quote url_encode url_decode url_parse url_unquote url_join",
    ("werkzeug.security", "2.1"): "safe_str_cmp",
    ("jinja2", "3.1"): "escape Markup contextfilter contextfunction environmentfilter evalcontextfilter",
    ("markupsafe", "2.1"): "soft_unicode",
    ("itsdangerous", "2.1"): "json TimedJSONWebSignatureSerializer JSONWebSignatureSerializer",
    ("flask", "3.0"): "escape Markup _app_ctx_stack _request_ctx_stack",
    ("flask.json", "2.3"): "JSONEncoder JSONDecoder",
    ("django.conf.urls", "4.0"): "url",
    ("django.utils.encoding", "4.0"): "force_text smart_text",
    ("django.utils.translation", "4.0"): "ugettext ugettext_lazy",
    ("numpy", "1.24"): "float int object",
    ("numpy", "2.0"): "NaN Inf float_ unicode_ string_",
    ("pydantic", "2.0"): "BaseSettings",
    ("PIL.Image", "10.0"): "ANTIALIAS",
    ("urllib3.util.ssl_", "2.0"): "DEFAULT_CIPHERS",
    ("huggingface_hub", "0.26"): "cached_download",
    ("moviepy", "2.0"): "editor",
    ("openai", "1.0"): "error",
}


def limit_version(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """The sandbox finds the release that removed the name. Raises `NoFix`."""
    files, pattern = checkout.files, _MESSAGES.get(record.type_name.rpartition(".")[2])
    message = re.match(pattern, record.message) if pattern else None
    if not message or record.handled or not record.exceptions:
        return None
    module, name = _ALIASES.get(message["module"], message["module"]), message["name"]
    own = [*filter(None, find_files((each.file for each in record.exceptions[0].frames), files))]
    if not own or not is_run(own[-1], record, files) or is_own_module(module, own[-1], files):
        return None
    top = module.partition(".")[0]
    try:
        project = find_project(own[-1], files)
    except NoFix:
        if top in DISTRIBUTIONS:
            raise
        return None  # the module may be one of Python itself, so the layout is not the reason
    known = next(
        (
            version
            for (place, version), names in _REMOVED.items()
            if place == module and name in names.split()
        ),
        "",
    )
    package = _find_package(module, project, files, bool(known) or not find_raising_file(record, files))
    if not package:
        return None
    statement = f"from {module} import {name}"
    plan = plan_check(project, project.manifests, statement, files)
    fix = Fix(
        fixer="version-limit",
        title=f"Limit the version of {package}",
        reason=f"`{own[-1]}` needs `{module}.{name}`, which the installed release of {package} lacks. "
        "A limit keeps the program running until the code supports newer releases.",
        edit=plan.edit,
        only=plan.paths,
        check=plan.check,
        network=True,
        origin="The check searches for the release that removed the name.",
        load=load_python(own[-1], project.folder, top, statement, files),
        pythons=plan.pythons,
    )

    def limit(version: str, origin: str) -> Fix:
        return replace(fix, changes=_write_limit(package, version, project, checkout), origin=origin)

    def remake(version: str, _: bool) -> Fix:
        return limit(
            version,
            f"In the sandbox, {package} {version} lacked the name, and the release before it had it.",
        )

    _write_limit(package, NO_LIMIT, project, checkout)  # an exact version needs no search
    resolver = Resolver(
        ask_for_removal(package, top, statement, project), remake, first=not known, trusted=True
    )
    return replace(
        limit(known, f"{package} {known} removed the name.") if known else fix, resolver=resolver
    )


def _find_package(module: str, project: Project, files: Mapping[str, str], may_be_indirect: bool) -> str:
    """The dependency that provides `module`. `may_be_indirect`: also one that only a library depends on."""
    try:
        listed = {name for each in project.manifests for name in list_names(each, files)}
    except Unreadable:
        return ""
    while module:
        usual = [DISTRIBUTIONS[module].name] if module in DISTRIBUTIONS else []
        found = [
            name for name in (*usual, *PROVIDERS.get(module, ()), module) if normalize(name) in listed
        ]
        if found or (usual and may_be_indirect):
            return (found or usual)[0]
        module = module.rpartition(".")[0]
    return ""


def _write_limit(package: str, version: str, project: Project, checkout: Checkout) -> tuple[Change, ...]:
    changes = list[Change]()
    for path, kind in project.manifests:
        content = limit_dependency(kind, checkout.files[path], package, version)
        if content is None:
            raise NoFix(
                f"`{path}` already sets the version of {package}, so the code or the machine must follow it"
            )
        changes.append(checkout.change(path, content))
    return tuple(changes)
