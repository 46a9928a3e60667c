"""Errors share a cause if one broken thing explains them, whoever called it and whichever library says so."""

import pytest

from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign
from aggregator.signature.cause import find_cause


def raised(kind, message, *functions, source="", **changes):
    frames = [Frame(each, "shop.app", "shop/app.py", in_app=True, source=source) for each in functions]
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=frames)], **changes)


def cause(record):
    return finish(find_cause(record))


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "address"),
    [
        ('connection to server at "db" (10.0.0.5), port 5432 failed: Connection refused', "db:5432"),
        (
            'could not connect to server: Connection refused\n\tIs the server running on host "DB" '
            "(10.0.0.5) and accepting\n\tTCP/IP connections on port 5432?",
            "db:5432",
        ),
        ("Error 111 connecting to cache.internal:6379. Connection refused.", "cache.internal:6379"),
        (
            "HTTPConnectionPool(host='pay', port=80): Max retries exceeded with url: /a/7 (Caused by "
            "NewConnectionError('Failed to establish a new connection'))",
            "pay:80",
        ),
        ("[Errno 111] Connect call failed ('10.0.0.5', 5432)", "10.0.0.5:5432"),
        (
            "Cannot connect to host pay:443 ssl:default [Connect call failed ('10.0.0.9', 443)]",
            "pay:443",
        ),
        ("connect ECONNREFUSED 127.0.0.1:5432", "localhost:5432"),
        ("connect ECONNREFUSED ::1:5432", "localhost:5432"),
        ("12:30:45 main.go:41: dial tcp 10.0.0.5:5432: i/o timeout", "10.0.0.5:5432"),
        ("read tcp 10.0.0.2:51234->10.0.0.5:5432: read: connection reset by peer", "10.0.0.5:5432"),
        ("dial tcp [fd00::5]:5432: connect: no route to host", "[fd00::5]:5432"),
        ("Connection refused: db/10.0.0.5:5432", "db:5432"),
        ("curl: (7) Failed to connect to pay port 443 after 3 ms", "pay:443"),
        ("ssh: connect to host backup port 22: Connection timed out", "backup:22"),
        ("Can't connect to MySQL server on 'db:3306' (111)", "db:3306"),
        ("(2003, \"Can't connect to MySQL server on 'db' (timed out)\")", "db"),
        ("cannot connect to postgres://shop:12345@db:5432/shop", "db:5432"),
        ("failed to connect to all addresses; UNKNOWN: ipv4:10.0.0.5:50051: failed", "10.0.0.5:50051"),
        ("Connection to db:5432 refused. Check the hostname", "db:5432"),
        ("Failed to open TCP connection to pay:443 (execution expired)", "pay:443"),
        ('Connection refused - connect(2) for "db" port 5432', "db:5432"),
        ("Can't reach database server at `db`:`5432`", "db:5432"),
        ("Failed to connect to db/<unresolved>:5432", "db:5432"),
        ("pid:4242 user_id:77 Worker.kt:42 connect ECONNREFUSED 10.0.0.5:5432", "10.0.0.5:5432"),
        ("dial tcp: lookup db on 127.0.0.11:53: no such host", "db"),
        ("getaddrinfo ENOTFOUND db", "db"),
        ('could not translate host name "db" to address: Name or service not known', "db"),
        ("curl: (6) Could not resolve host: db", "db"),
    ],
)
def test_failed_connection_is_named_after_host_and_port(message, address):
    found = cause(raised("Error", message, "main"))
    assert found.text == f"no connection to {address}"
    assert found == cause(ErrorRecord(message=message, type="backup.sh failed"))


@pytest.mark.parametrize(
    "message",
    [
        "404 for http://pay:8080/a",
        "Connection refused at 12:30",
        "connection refused in src/db.py:120",
        "payment refused for order:1234",
    ],
)
def test_other_messages_name_no_connection(message):
    assert not cause(raised("Error", message, "main")).text


def test_hosts_and_ports_are_different_causes_of_one_signature():
    addresses = ("10.0.0.5:5432", "10.0.0.6:5432", "10.0.0.5:6379")
    records = [raised("Error", f"connect ECONNREFUSED {each}", "query") for each in addresses]
    assert len({sign(each).name for each in records}) == 1
    assert len({cause(each).hash for each in records}) == 3


def test_full_disk_is_one_cause_even_if_another_exception_wraps_it():
    chain = [ExceptionInfo("SaveError"), ExceptionInfo("OSError", link="cause")]
    wrapped = ErrorRecord(message="failed", messages=["No space left on device"], exceptions=chain)
    assert cause(wrapped).text == "disk full"
    assert cause(wrapped) == cause(raised("OperationalError", "database or disk is full", "save"))


def test_callers_and_values_do_not_change_a_cause_but_type_message_and_function_do():
    first = cause(raised("PoolError", "waited 30 s", "cart", "acquire"))
    assert first.hash
    assert first == cause(raised("PoolError", "waited 31 s", "search", "acquire"))
    assert first != cause(raised("LockError", "waited 30 s", "cart", "acquire"))
    assert first != cause(raised("PoolError", "is closed", "cart", "acquire"))
    assert first != cause(raised("PoolError", "waited 30 s", "cart", "release"))


def test_two_keys_of_one_function_are_two_causes():
    price, name = (raised("KeyError", key, "get", source=f"row[{key}]") for key in ("'price'", "'name'"))
    assert cause(price) != cause(name)


def test_errors_that_a_fingerprint_keeps_apart_share_no_cause():
    assert not cause(raised("ValueError", "bad", "parse", fingerprint=["tenant a"])).hash
