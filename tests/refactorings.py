"""Records with invented or recorded stacks, before and after a refactoring.

`python -m tests.refactorings` scores the rule on the recorded stacks. They come from parts of the test suites of
beets and linkding, at commits a month or a year apart, and each is the first way by which a test reached a line. All
texts are hashed. No line really failed, so the pairs assume equal types and messages. The labels come from the traces:

| kind | meaning | should match |
|---|---|---|
| renamed_month, renamed_year | One test reaches the line in both commits, under different signatures. | yes |
| new_caller | The new stack occurs only in the newer commit, where the old stack still occurs too. | no |
| other_entry | One commit reaches a function from two routes or outermost functions. | no |
| same_entry | One commit reaches a function from one entry by two ways. | no |
| copied_line | Two functions of one commit have the same line. | no |
"""

import gzip
import json
from collections import defaultdict
from pathlib import Path

import msgspec

from aggregator.base.steps import finish
from aggregator.grouping.renames.call_paths import is_aligned, read_call_path
from aggregator.records.record import ErrorRecord
from aggregator.signature.s1 import sign_and_describe

RECORDED = Path(__file__).parent / "unit/data/refactorings"


def make_failure(*calls, kind="ZeroDivisionError", message="division by zero", **fields):
    """Each call is `module.function: source line`, the outermost first."""
    frames = []
    for call in calls:
        place, _, source = call.partition(": ")
        module, _, function = place.rpartition(".")
        file = f"/srv/shop/{module}.py"
        frames.append(
            {"module": module, "function": function, "file": file, "source": source, "in_app": True}
        )
    module, _, name = kind.rpartition(".")
    exceptions = [{"type": name, "module": module, "frames": frames}]
    return {"type": name, "message": message, "service": "shop", "exceptions": exceptions, **fields}


def read_path(fields):
    record = msgspec.convert(fields, ErrorRecord)
    signed, described = finish(sign_and_describe(record))
    return read_call_path(record, described, signed.name, record.service)


def is_match(old, new):
    return bool(old and new and old.key == new.key and is_aligned(old, new))


def score_recorded():
    """For each kind, whether the rule matches each of its pairs."""
    matches = defaultdict(list)
    for file in sorted(RECORDED.glob("*.json.gz")):
        data = json.loads(gzip.decompress(file.read_bytes()))
        calls = [
            f"{module}.{function.replace('.', '_')}: {source}"
            for module, function, source in data["calls"]
        ]
        paths = [
            read_path(
                make_failure(*(calls[each] for each in stack), context={"request": {"route": route}})
            )
            for route, *stack in data["errors"]
        ]
        for kind, pairs in data["pairs"].items():
            matches[kind] += [is_match(paths[old], paths[new]) for old, new in pairs]
    return matches


if __name__ == "__main__":
    for kind, matched in score_recorded().items():
        print(
            f"{kind:14} {sum(matched):5,} of {len(matched):5,} pairs match: {sum(matched) / len(matched):.1%}"
        )
