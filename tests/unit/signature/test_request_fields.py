"""The fields that a web server adds only for some requests do not split an error."""

import pytest

from aggregator.output.log_line import read_log_line
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign

START = "2026/05/01 10:00:00 [error] 31#31: *9 "
REQUEST = ', client: 192.0.2.4, server: mill.test, request: "POST /flour HTTP/1.1"'
PROXY = f"{START}upstream timed out (110: Connection timed out) while reading upstream{REQUEST}"
FILE = f'{START}open() "/srv/www/flour" failed (13: Permission denied){REQUEST}'
UPSTREAM, HOST = ', upstream: "http://192.0.2.9:8000/flour"', ', host: "mill.test"'
APACHE = (
    "[Fri May 01 10:00:00.123456 2026] [authz_core:error] [pid 7:tid 9] [client 192.0.2.4:5120] "
    "AH01630: client denied by server configuration: /srv/www/flour"
)
REFERRERS = ("https://mill.test/a,b?token=abcdef123456", "android-app://mill/", "mill.test", "-", "")
LONG = "https://mill.test/" + "rye/" * 600


def name(line):
    return sign(ErrorRecord(message=read_log_line(line).message)).name


@pytest.mark.long
@pytest.mark.parametrize("referrer", [*REFERRERS, pytest.param(LONG, id="long")])
def test_referrer_does_not_split_an_error(referrer):
    for line in (PROXY + UPSTREAM + HOST, FILE + HOST):
        assert name(f'{line}, referrer: "{referrer}"') == name(line)
    assert name(f"{APACHE}, referer: {referrer}") == name(APACHE)


def test_other_optional_fields_of_nginx_do_not_split_an_error():
    for fields in ("", HOST, UPSTREAM, f', subrequest: "/auth"{UPSTREAM}{HOST}'):
        assert name(PROXY + fields) == name(PROXY + UPSTREAM + HOST)
    assert name(FILE) == name(FILE + HOST)


def test_reasons_keep_errors_apart():
    assert name(FILE) != name(FILE.replace("Permission denied", "Not a directory"))
    line = "ERROR upload refused, referer: https://mill.test/, the disk is "
    assert name(line + "full") != name(line + "missing")
