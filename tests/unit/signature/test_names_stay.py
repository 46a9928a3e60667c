"""Errors keep the signatures that release 1705ea18 gave them. A new name means a second issue in every fleet.

That release wrote `signatures.jsonl`; the records are model-written. Change a line only if its error was grouped
wrongly, and name the kind in the changelog. New rules of redaction belong into `aggregator/redact/public.py`.
"""

import hashlib
import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from aggregator.records.record import ErrorRecord, decode
from aggregator.redact import public, redact_public, redact_text
from aggregator.signature import sign
from tests.unit.secrets import SHAPES

LINES = (Path(__file__).parents[1] / "data" / "signatures.jsonl").read_bytes().splitlines()
KNOWN = [
    (each, decode(json.dumps(each["record"]).encode(), json=True)) for each in map(json.loads, LINES)
]


@pytest.mark.long
def test_records_keep_their_signatures_and_groups():
    assert len(KNOWN) > 300
    for known, record in KNOWN:
        signed, name = sign(record), known["signature"]
        assert (signed.name, signed.group) == (name, known.get("group", name)), known["record"]


@pytest.mark.long
def test_redaction_in_the_reporting_program_renames_nothing():
    for known, record in KNOWN:
        assert sign(replace(record, message=redact_text(record.message))).name == known["signature"]


def test_messages_with_secrets_keep_their_signatures():
    names = " ".join(sign(ErrorRecord(message=text)).name for text, _ in SHAPES[:96])
    assert hashlib.sha256(names.encode()).hexdigest()[:16] == "61f2ec3ef539bfab"


def test_new_public_rule_renames_nothing(monkeypatch):
    name = sign(ErrorRecord(message="patient 1 has measles")).name
    monkeypatch.setattr(public, "RULES", (lambda text: text.replace("measles", "[illness]"),))
    assert redact_public("patient 2 has measles") == "patient 2 has [illness]"
    assert sign(ErrorRecord(message=redact_text("patient 2 has measles"))).name == name
