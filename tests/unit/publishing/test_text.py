"""One text loses its values, and keeps its code, technical terms, figures and hosts."""

import errno
import os
import subprocess
import sys

import pytest

from aggregator.publishing.text import Reducer
from aggregator.publishing.values import KnownValues
from aggregator.publishing.vocabulary import Allowed

REDUCED = {
    # Names
    "reminding Ada Okafor at +49 171 5550123": "reminding … at …",
    "Mark Long has not paid": "… has not paid",
    "Harmony Okafor and Ada Driver have left": "… and … have left",
    "User Okafor is unknown": "User … is unknown",
    "customer: Rose": "customer: …",
    "Max von Sydow is late": "… is late",
    "calling Xi Lu and MARK BROWN": "calling … and …",
    "no mail for Иван Петров, 张伟 or रमेश": "no mail for … or …",
    "logins mark.long, mark7 and O'Brien failed": "logins … and … failed",
    "no plan for ADA_OKAFOR or 'HIV_POSITIVE'": "no plan for … or '…'",
    # Ordinary words
    "the patient has diabetes": "the … has …",
    "connecting as admin:sunshine": "connecting as admin:…",
    "note: please leave my order in the box": "note: …",
    "refused: I was not at home, sorry (code 3)": "refused: … (code 3)",
    # Quotes and secrets
    "unknown note 'the key is in the box'": "unknown note '…'",
    "unknown note {'the key is in the box': 1}": "unknown note {'…': 1}",
    "unknown result 'positive'": "unknown result '…'",
    "unknown result 'positive': not covered": "unknown result '…': not covered",
    'cannot code "chronic kidney disease"': 'cannot code "…"',
    "cannot save {'result': 'positive', 'ada': 3}": "cannot save {'result': '…', '…': 3}",
    "the password is sunshine": "the password is …",
    "passwords[admin]=test123": "passwords[admin]=…",
    "wrong PIN 4711": "wrong PIN …",
    "cannot connect to app:sunshine@db:5432": "cannot connect to …@db:5432",
    "Command '['./deploy', '-p', 'sunshine']' failed": "Command '['./deploy', '-p', '…']' failed",
    "Command 'rsync -p sunshine to the server' failed": "Command 'rsync -p …' failed",
    # Numbers
    "visit at 52.5163, 13.3777, zip 10117": "visit at …, zip …",
    "position: 52.516, 13.377 or 52.5163N 13.3777E": "position: … or …",
    "zip:10117, zip=10117, zip_10117, D-10117 and lat:52.5163": "…, zip=… and …",
    "cannot parse row: 10117, got 10117": "cannot parse row: …, got …",
    "no depot in [10117, 50667] or (10117,)": "no depot in […] or (…,)",
    "no zone for SW1A 1AA, N1 9GU or K1A 0B1": "no zone for … or …",
    "bad note 'No one is home'": "bad note '…'",
    "cannot pay 1,234.50 or 1234.5": "cannot pay … or …",
    "cannot bill member 7730419": "cannot bill member …",
    "cannot bill GB82 WEST 1234 5698 7654 32 today": "cannot bill … today",
    "call (555) 123-4567, 030/1234567 or 01.23.45.67.89": "call … or …",
    "date 1984-03-09, 09.03.1984 or 1984-03-09 00:00:00": "date … or … 00:00:00",
    "date 9 March 1984 or Mar 9, 1984": "date … or …",
    "datetime.date(1984, 3, 9) is too early": "datetime.date(…) is too early",
    "datetime.datetime(1984, 3, 9, 0, 0) is too early": "datetime.datetime(…, 0, 0) is too early",
    "unrecognized arguments: ada.okafor": "unrecognized arguments: …",
    "no chart for PAT-48213 or 12345678M": "no chart for … or …",
    # Addresses and paths
    "503 for url: https://ada:x@crm.example:8443/people/ada?q=1.": "503 for url: https://crm.example:8443/….",
    "blocked 203.0.113.77:443 and 2001:db8::7 at 3c:22:fb:01:02:0a": "blocked …:443 and … at …",
    "No such file: 'data/ada.csv'": "No such file: 'data/….csv'",
    "missing /app/config/okafor_limits.rego": "missing /app/config/….rego",
    "cannot open /app/data/mark/okafor.pdf": "cannot open /app/data/….pdf",
    "cannot open /home/ada.lee or /home/admin/okafor/a.txt": "cannot open /home/… or /home/…/a.txt",
    "cannot read asthma.pdf or C:\\Users\\Ada\\scan.tar.gz": "cannot read ….pdf or C:\\Users\\….tar.gz",
    "cannot load /home/mark/okafor/train.py:12 and /opt/ada/libcudnn.so.8": (
        "cannot load /home/…/train.py:12 and /opt/…/libcudnn.so.8"
    ),
    "cannot parse /srv/okafor/config.yaml": "cannot parse /srv/…/config.yaml",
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
    '"GET /api/orders HTTP/1.1" 500 123',
    "the customer has no credit for this price",
    "STRIPE_KEY, 'ZORB_API_URL' and ZORB_RETRY_COUNT are not set, zorb_level=3",
    "S3 is down",
    "a batch of (32, 1024) needs [8, 50257] or (4096,), expected 1024 but got 2048",
    "The size of tensor a (1024) must match the size of tensor b (2048)",
    "(2006, 'MySQL server has gone away')",
    "port 5432, line 1200 column 4711, exit code 3221, pid=48213, checkpoint-12000",
    "loss 2.3456 took 12.3456s for 12000 rows, 49.90 or 0.123456",
    "type object 'Zorb' has no attribute 'zorb'",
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
        ("no test is … here", "asthma", "…"),
        ("no test is … here", "positive", "…"),
        ("no test is … here", "declined", "…"),
        ("no test is … here", "Abrechnung", "Abrechnung"),
        ("cannot use … here", "bf16", "bf16"),
        ("cannot use … here", "None", "None"),
        ("cannot use … here", "0.25", "0.25"),
        ("not delivered: …", "the key is in the box", "…"),
        ("not delivered: …", "call 3 times at the back-door", "…"),
        ("not delivered: …", "LEAVE IT IN THE BOX", "…"),
        ("not delivered: …", "I was not at home", "…"),
        ("not delivered: …", "do not knock. The key is in the box", "…"),
        ("giving up: …", "not delivered: the key is in the box", "not delivered: …"),
        ("bad delivery note: …", "No one is home, key is in the box", "…"),
        ("giving up: …", "read config: no such file", "read config: no such file"),
        ("the charge failed: …", "the wallet has expired", "the wallet has expired"),
        ("the charge failed: …", "the wallet of Ada has expired", "…"),
        ("the charge failed: …", "order 1234567 was not found", "order … was not found"),
        ("the charge failed: …", "Ada is away: access denied", "…: access denied"),
        ("the charge failed: …", "Zorb says ECONNREFUSED at db:5432", "… ECONNREFUSED … db:5432"),
        ("…", "asthma", "…"),
        ("用户…不存在", "张伟", "…"),
    ],
)
def test_gap_keeps_only_code_jargon_figures_and_other_errors(format, gap, shown):
    reducer = Reducer(frozenset({"Abrechnung", "用户", "不存在"}))
    assert reducer.reduce(format.replace("…", gap), format=format) == format.replace("…", shown)


def test_messages_of_the_system_and_of_common_programs_stay_in_a_gap():
    common = [
        "out of memory",
        "database is locked",
        "deadlock detected",
        "division by zero",
        "403 Forbidden",
    ]
    common += [
        "Command 'rsync' returned non-zero exit status 1.",
        "Command 'rsync' died with <Signals.SIGKILL: 9>.",
        "get() returned more than one Order -- it returned 2!",
        "I/O operation on closed file.",
        "Extra data: line 1 column 5 (char 4)",
        "f() takes 1 positional argument but 2 were given",
        'can only concatenate str (not "int") to str',
        "EOF when reading a line",
        "the database system is starting up",
        "dictionary changed size during iteration",
        "Working outside of application context.",
        "Response ended prematurely",
        "stream ended unexpectedly",
        "Unauthorized",
    ]
    texts = [f"stopped: {each}" for each in (*common, *map(os.strerror, errno.errorcode))]
    assert [Reducer().reduce(text, format="stopped: …") for text in texts] == texts


def test_quotes_around_a_whole_message_are_no_gap():
    reduced = Reducer().reduce("'no zone for key Eastern Time'", format="no zone for key …")
    assert reduced == "'no zone for key …'"


@pytest.mark.parametrize(
    ("text", "reduced"),
    [
        ("note: the key is in the box", "note: …"),
        ("note: the key is, and so on", "note: …, and so on"),
        ("note: {'text': 'not found: key is in'}", "note: {'text': 'not found: …'}"),
        ("no plan for Driver", "no plan for …"),
        ("no column 'Driver'", "no column '…'"),
        ("the key in the driver", "the key in the driver"),
    ],
)
def test_known_value_is_left_out_even_in_part(text, reduced):
    assert Reducer(values=KnownValues(["the key is in the box", "Driver"])).reduce(text) == reduced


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
