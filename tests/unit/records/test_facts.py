"""Facts about the machine and versions of packages, from the record to the issue and the occurrence."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.issues.text.render import describe_sample
from aggregator.occurrences.terms import TAGS, list_terms, read_tags, read_version_tags, tag_term
from aggregator.records.facts import describe_shortages
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, ExceptionInfo, decode, encode
from aggregator.records.sample import redact_in_steps
from aggregator.records.traceback_text import list_context
from aggregator.search.details import Term
from aggregator.signature import sign

HEALTHY = {"disk": "94", "memory": "89", "memory_limit_mib": "2048", "load": "15.9", "cores": "8"}
JOB = {"gpu_driver": "nvidia 550.54.15", "slurm_job": "81234", "rank": "3"}
VERSIONS = {"tiktoken": "0.7.0", "torch": "2.4.0+cu121", "pdfminer-six": "20231228"}
RECORD = ErrorRecord(message="failed", machine_facts=HEALTHY | JOB, package_versions=VERSIONS)
TOKEN = "ghp_" + "a1B2" * 9


def store(record):
    return finish(redact_in_steps(record, {}))


def write_issue(record, everything=False):
    return "\n".join(describe_sample(select_public(record, everything=everything), True, ""))


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({}, ""),
        ({"disk": "95"}, "The disk was 95 % full."),
        ({"memory": "90"}, "The memory was 90 % full, with a limit of 2,048 MiB."),
        ({"disk": "100", "load": "16.0"}, "The disk was 100 % full."),
        ({"disk": "101", "memory": "99\n", "load": "inf"}, ""),
        ({"disk": "९९", "memory": "99 @team", "load": "50", "cores": "0"}, ""),
    ],
)
def test_only_a_resource_that_was_nearly_exhausted_gets_a_sentence(facts, expected):
    assert describe_shortages(replace(RECORD, machine_facts=HEALTHY | facts)) == expected


@pytest.mark.parametrize(
    ("fields", "is_shown"),
    [
        ({"type": "Hang", "fingerprint": ["hang"]}, True),
        ({"type": "TimeoutError"}, True),
        ({"type": "SoftTimeLimitExceeded"}, True),
        (
            {"exceptions": [ExceptionInfo("PaymentError"), ExceptionInfo("ReadTimeout", link="cause")]},
            True,
        ),
        ({"message": "canceling statement due to statement timeout"}, True),
        ({"message": "connect ETIMEDOUT"}, True),
        ({"message": "context deadline exceeded"}, True),
        ({"message": "backup.sh failed with status 124: it may have timed out"}, True),
        ({"message": "train.py reached its time limit"}, True),
        ({"type": "ZeroDivisionError"}, False),
        ({"type": "ConnectionRefusedError"}, False),
        ({"type": "KeyError", "message": "'timeout'"}, False),
        ({"type": "TypeError", "message": "get() got an unexpected keyword argument 'timeout'"}, False),
        ({"type": "ValueError", "message": "timeout must be positive"}, False),
    ],
)
def test_load_is_shown_only_for_a_hang_or_a_timeout_but_always_stored(fields, is_shown):
    record = store(replace(RECORD, machine_facts=HEALTHY | {"load": "16.0"}, **fields))
    assert ("The load was 16.0 on 8 cores." in write_issue(record)) is is_shown
    assert ("load" in list_context(record)["machine_facts"]) is is_shown
    assert record.machine_facts["load"] == "16.0"


def test_timeout_gets_no_sentence_for_an_ordinary_or_invalid_load():
    for facts in ({}, {"load": "inf"}, {"load": "50", "cores": "0"}):
        assert not describe_shortages(
            replace(RECORD, type="TimeoutError", machine_facts=HEALTHY | facts)
        )


@pytest.mark.parametrize("everything", [False, True])
def test_issue_has_the_versions_and_the_job_but_no_healthy_resource(everything):
    text = write_issue(store(RECORD), everything)
    assert "| `packages` | `tiktoken: 0.7.0`, `torch: 2.4.0+cu121`, `pdfminer-six: 20231228` |" in text
    assert "| `machine_facts` | `gpu_driver: nvidia 550.54.15`, `slurm_job: 81234`, `rank: 3` |" in text
    assert not any(word in text for word in ("disk", "memory", "load"))


def test_values_of_another_shape_are_neither_stored_nor_published():
    facts = {"mount": "/home/heron", "disk": "/home/heron", "gpu_driver": "@heron", "rank": "1 heron"}
    versions = {"/home/heron": "1.0", "a": "heron", "b": "1.0 heron", TOKEN: "1.0", "c": f"1.0+{TOKEN}"}
    record = ErrorRecord(message="failed", machine_facts=facts, package_versions=versions)
    assert (store(record).machine_facts, store(record).package_versions) == ({}, {})
    for everything in (False, True):
        assert not any(word in write_issue(record, everything) for word in ("heron", TOKEN))


def test_fields_are_cut_to_their_limits():
    many = {f"{number}{'n' * 300}": "1" * 300 for number in range(100)}
    record = decode(encode(ErrorRecord(message="failed", machine_facts=many, package_versions=many)))
    assert len(record.machine_facts) == limits.MACHINE_FACTS
    assert len(record.package_versions) == limits.PACKAGE_VERSIONS
    assert (
        max(len(text) for pair in record.package_versions.items() for text in pair) <= limits.NAME_CHARS
    )


def test_facts_do_not_change_the_name_of_an_error():
    assert sign(RECORD) == sign(ErrorRecord(message="failed"))


def test_context_of_the_program_keeps_its_own_packages():
    shown = list_context(replace(RECORD, context={"packages": {"small": "3"}}))
    assert (shown["packages"], shown["package_versions"]) == ({"small": "3"}, VERSIONS)
    assert shown["machine_facts"]["disk"] == "94 %"


def test_versions_of_the_library_and_of_an_sdk_become_the_same_tags():
    from_sdk = ErrorRecord(message="failed", context={"packages": {"torch": "2.4.0+cu121", "id": "17"}})
    assert read_version_tags(from_sdk, {}) == {"packages.torch": "2.4.0+cu121"}
    for record in (RECORD, from_sdk):
        assert tag_term("packages.torch", "2.4.0+cu121") in list_terms("o1", record, {}, {})


def test_tags_of_the_program_go_before_versions():
    tags = read_tags(replace(RECORD, context={"tags": {f"tag{number}": "a" for number in range(TAGS)}}))
    assert read_version_tags(RECORD, tags) == {"gpu_driver": "nvidia 550.54.15"}


def test_search_finds_a_fact_only_by_its_name_and_value():
    words = ("slurm_job:81234", "packages.torch:2.4.0+cu121", "tiktoken:0.7.0", "slurm_job:8", "torch")
    data = msgspec.msgpack.encode(RECORD)
    assert [finish(Term(word).is_in(data)) for word in words] == [True, True, True, False, False]
