"""One text loses its values, and keeps its code, ordinary words, figures and hosts."""

import subprocess
import sys

import pytest

from aggregator.publishing.text import Reducer
from aggregator.publishing.vocabulary import Allowed

REDUCED = {
    # Names
    "reminding Ada Okafor at +49 171 5550123": "reminding … at …",
    "Mark Long has not paid": "… has not paid",
    "Harmony Okafor and Ada Driver have left": "… and … have left",
    "User Okafor is unknown": "User … is unknown",
    "patient: Rose": "patient: …",
    "Max von Sydow is late": "… is late",
    "greeting Xi Lu and MARK BROWN": "greeting … and …",
    "no mail for Иван Петров, 张伟 or रमेश": "no mail for … or …",
    "logins mark.long, mark7 and O'Brien failed": "logins … and … failed",
    # Quotes and secrets
    "unknown diagnosis 'asthma'": "unknown diagnosis '…'",
    "unknown diagnosis 'asthma': not covered": "unknown diagnosis '…': not covered",
    'cannot code "chronic kidney disease"': 'cannot code "…"',
    "cannot save {'illness': 'asthma', 'ada': 3}": "cannot save {'illness': '…', '…': 3}",
    "the password is sunshine": "the password is …",
    "passwords[admin]=test123": "passwords[admin]=…",
    "wrong PIN 4711": "wrong PIN …",
    "cannot connect to app:sunshine@db:5432": "cannot connect to …@db:5432",
    "Command '['./deploy', '-p', 'sunshine']' failed": "Command '['./deploy', '-p', '…']' failed",
    "Command 'deploy -p sunshine to the server' failed": "Command 'deploy -p … to the server' failed",
    # Numbers
    "cannot bill member 7730419": "cannot bill member …",
    "cannot bill GB82 WEST 1234 5698 7654 32 today": "cannot bill … today",
    "call (555) 123-4567, 030/1234567 or 01.23.45.67.89": "call … or …",
    "born 1984-03-09, 09.03.1984 or 1984-03-09 00:00:00": "born … or … 00:00:00",
    "born 9 March 1984 or Mar 9, 1984": "born … or …",
    "datetime.date(1984, 3, 9) is too early": "datetime.date(…) is too early",
    "datetime.datetime(1984, 3, 9, 0, 0) is too early": "datetime.datetime(…, 0, 0) is too early",
    "unrecognized arguments: ada.okafor": "unrecognized arguments: …",
    "no chart for PAT-48213 or 12345678M": "no chart for … or …",
    # Addresses and paths
    "503 for url: https://ada:x@crm.example:8443/people/ada?q=1.": "503 for url: https://crm.example:8443/….",
    "blocked 203.0.113.77:443 and 2001:db8::7 at 3c:22:fb:01:02:0a": "blocked …:443 and … at …",
    "No such file: 'data/ada.csv'": "No such file: '….csv'",
    "cannot read asthma.pdf or C:\\Users\\Ada\\scan.tar.gz": "cannot read ….pdf or C:\\….tar.gz",
    "cannot load /home/mark/okafor/train.py:12 and /opt/ada/libcudnn.so.8": (
        "cannot load …/train.py:12 and …/libcudnn.so.8"
    ),
    "cannot parse /srv/okafor/config.yaml": "cannot parse …/config.yaml",
}
UNCHANGED = [
    "cart is locked",
    "cp: cannot stat, pg_dump: error",
    "expired at datetime.datetime(2026, 1, 8, 12, 30)",
    "Shipment was cancelled by the courier",
    "Max retries exceeded, so the user's job doesn't run",
    "503 Server Error: Service Unavailable",
    "attempt 2 of 5 has failed: [Errno 111] Connection refused",
    'the server said "your basket has expired"',
    "the password is required",
    "step 120000 loss 0.2345 lr 3e-05",
    "global_step=2500000, 1200/250000 [00:10<00:30, 120.5it/s]",
    "shapes cannot be multiplied (64x128256 and 2048x10), torch.Size([4096, 128256])",
    "CUDA out of memory. Tried to allocate 20.00 GiB, 1073741824 bytes on cuda:0",
    "dtype 'bf16' needs version 2.1.0+cu121 since 2026-01-08 12:00:01.123",
    'Missing key(s) in state_dict: "layers.10.self_attn.q_proj.weight"',
    "NVRM: Xid (PCI:0000:3b:00): 79, GPU has fallen off the bus",
    "'dict' object has no attribute 'subtotal'",
    "unsupported operand type(s) for +: 'NoneType' and 'str'",
    "ORA-00942: table or view does not exist, SQLSTATE[42P01], error code AB-1234, CVE-2024-12345",
    "UNIQUE constraint failed: kunden.email, kunden.plz",
    'null value in column "plz" of relation "kunden", "kunden"."plz"',
    "HTTPSConnectionPool(host='shop.example.com', port=443): Read timed out",
    "no route to 10.0.3.7, db:5432, ::1 or okafor-db.internal",
    "region 'eu-west-1' is down",
    '"GET / HTTP/1.1" 500 1234',
    'waiting for locator("div.preis")',
    "chargeCard raised com.okafor.KarteException in /dev/shm with --no-cache",
]


@pytest.mark.parametrize(("text", "reduced"), REDUCED.items())
def test_value_is_left_out(text, reduced):
    assert Reducer().reduce(text) == reduced


@pytest.mark.parametrize("text", UNCHANGED)
def test_harmless_text_stays(text):
    assert Reducer().reduce(text) == text


@pytest.mark.parametrize(
    ("format", "gap", "shown"),
    [
        ("no doctor treats … here", "asthma", "…"),
        ("no doctor treats … here", "positive", "…"),
        ("no doctor treats … here", "Abrechnung", "Abrechnung"),
        ("cannot use … here", "bf16", "bf16"),
        ("cannot use … here", "None", "None"),
        ("cannot use … here", "0.25", "0.25"),
        ("the charge failed: …", "the wallet has expired", "the wallet has expired"),
        ("the charge failed: …", "the wallet of Ada has expired", "the … of … has expired"),
        ("…", "asthma", "…"),
        ("用户…不存在", "张伟", "…"),
    ],
)
def test_gap_keeps_only_code_jargon_figures_and_sentences(format, gap, shown):
    reducer = Reducer(frozenset({"Abrechnung", "用户", "不存在"}))
    assert reducer.reduce(format.replace("…", gap), format=format) == format.replace("…", shown)


def test_command_keeps_its_options_and_figures():
    text = "train.py --lr 3e-4 --dtype=bf16 --for 'Fay Quill' sunshine"
    assert Reducer().reduce(text, Allowed.JARGON) == "train.py --lr 3e-4 --dtype=bf16 --for '…' …"


@pytest.mark.long
def test_lists_are_loaded_only_when_a_text_is_published():
    code = """
import aggregator.issues.text.render, node.roles.full
from aggregator.publishing import vocabulary
print(vocabulary._load.cache_info().currsize)
vocabulary.is_name("Mark")
print(vocabulary._load.cache_info().currsize)
"""
    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == ["0", "1"]
