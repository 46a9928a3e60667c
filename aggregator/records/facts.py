"""Reads what a record says about its machine and its packages.

Any program can send these fields with any content. So only the values that have the expected shape are stored and
shown, which also keeps paths and secrets out of them.
"""

import re
from collections.abc import Mapping
from typing import Any

from aggregator.base.text import plural
from aggregator.records.fields import Map, as_map
from aggregator.records.hangs import is_hang, is_timeout
from aggregator.records.record import ErrorRecord

# An issue mentions a resource only from these values on.
FULL_DISK_PERCENT = 95
FULL_MEMORY_PERCENT = 90
HIGH_LOAD_PER_CORE = 2

_PERCENT = re.compile(r"100|[1-9]?[0-9]")
_POSITIVE = re.compile(r"[1-9][0-9]{0,9}")
_ID = re.compile(r"[0-9]{1,10}")
_RESOURCE_SHAPES = {
    "disk": _PERCENT,
    "memory": _PERCENT,
    "memory_limit_mib": _POSITIVE,
    "load": re.compile(r"[0-9]{1,6}(?:\.[0-9]{1,2})?"),
    "cores": _POSITIVE,
}
_SHAPES = _RESOURCE_SHAPES | {
    "gpu_driver": re.compile(r"[a-z]{1,16} [0-9][0-9.]{0,31}"),
    "slurm_job": _ID,
    "rank": _ID,
}
_PACKAGE = re.compile(r"(?:@[\w.\-]{1,40}/)?\w[\w.\-]{0,63}", re.ASCII)
_VERSION = re.compile(r"[v^~]?\d{1,9}(?:[.!+abr][\w.+\-!]{1,64})?", re.ASCII)


class PackageVersions(dict[str, str]):
    """Redact each name and each version alone, because `tiktoken: 0.7.0` looks like the value of a token."""


def select_machine_facts(facts: Mapping[str, str]) -> dict[str, str]:
    return {name: facts[name] for name, shape in _SHAPES.items() if shape.fullmatch(facts.get(name, ""))}


def select_versions(versions: Map) -> dict[str, str]:
    return {
        name: version
        for name, version in versions.items()
        if isinstance(version, str) and _VERSION.fullmatch(version) and _PACKAGE.fullmatch(str(name))
    }


def read_versions(record: ErrorRecord) -> dict[str, str]:
    """Our library sends the versions in a field of their own. The versions of a Sentry SDK are in the context."""
    if record.package_versions:
        return select_versions(record.package_versions)
    # A program may use that name in its context for something else, so a bare number is no version there.
    in_context = select_versions(as_map(record.context.get("packages")))
    return {name: version for name, version in in_context.items() if "." in version}


def _select_shown_facts(record: ErrorRecord) -> dict[str, str]:
    """A busy machine explains only a hang or a timeout. Beside any other error, its load would mislead the reader."""
    facts = select_machine_facts(record.machine_facts)
    if is_hang(record) or is_timeout(record):
        return facts
    return {name: text for name, text in facts.items() if name not in ("load", "cores")}


def list_facts(record: ErrorRecord, *, with_resources: bool = True) -> dict[str, Any]:
    """Return the rows that are shown with the context. They never replace a field of the program's own context."""
    facts = _select_shown_facts(record)
    if not with_resources:
        facts = {name: text for name, text in facts.items() if name not in _RESOURCE_SHAPES}
    facts |= {name: f"{facts[name]} %" for name in ("disk", "memory") if name in facts}
    versions = PackageVersions(select_versions(record.package_versions))
    versions_name = "package_versions" if "packages" in record.context else "packages"
    rows = {versions_name: versions, "machine_facts": facts}
    return {name: row for name, row in rows.items() if row and name not in record.context}


def describe_shortages(record: ErrorRecord) -> str:
    """Return a sentence for each resource that was nearly exhausted, such as `The disk was 100 % full.`"""
    facts = _select_shown_facts(record)
    sentences: list[str] = []
    if int(facts.get("disk", 0)) >= FULL_DISK_PERCENT:
        sentences.append(f"The disk was {facts['disk']} % full.")
    if int(facts.get("memory", 0)) >= FULL_MEMORY_PERCENT:
        limit = int(facts.get("memory_limit_mib", 0))
        of_limit = f", with a limit of {limit:,} MiB" if limit else ""
        sentences.append(f"The memory was {facts['memory']} % full{of_limit}.")
    cores = int(facts.get("cores", 0))
    if cores and float(facts.get("load", 0)) >= HIGH_LOAD_PER_CORE * cores:
        sentences.append(f"The load was {facts['load']} on {plural(cores, 'core')}.")
    return " ".join(sentences)
