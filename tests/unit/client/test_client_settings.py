"""Arguments come first, then variables, then defaults."""

import os
from unittest.mock import Mock, patch

from aggregator.client.settings import SYSTEM_SOCKET, Settings, socket_paths, spool_directory


def test_arguments_override_variables_and_variables_override_defaults() -> None:
    environ = {
        "AGGREGATOR_SERVICE": "variable",
        "AGGREGATOR_LOG_LINES": "7",
        "AGGREGATOR_STACK_TRACE": "no",
    }
    given = Settings(service="told", log_lines=9, environ=environ)
    told, default = Settings(environ=environ), Settings(environ={})
    assert [given.service, told.service] == ["told", "variable"]
    assert [given.log_lines, told.log_lines, default.log_lines] == [9, 7, 100]
    assert [told.stack_trace, default.stack_trace] == [False, True]
    assert [given.on_absent, Settings(environ={"AGGREGATOR_ON_ABSENT": "drop"}).on_absent] == [
        "spool",
        "drop",
    ]


def test_log_lines_are_bounded() -> None:
    for given, lines in {0: 0, 200: 200, 10**6: 1_000}.items():
        assert Settings({}, log_lines=given).log_lines == lines
    assert Settings({"AGGREGATOR_LOG_LINES": "many"}).log_lines == 100


def test_only_the_given_socket_is_used() -> None:
    runtime = {"XDG_RUNTIME_DIR": "/run/user/7"}
    assert socket_paths(Settings(environ={"AGGREGATOR_SOCKET": "/x"}), runtime) == ["/x"]
    assert socket_paths(Settings(environ={}), runtime) == [
        "/run/user/7/error-aggregator/ingest.sock",
        SYSTEM_SOCKET,
    ]


def test_a_given_spool_is_used() -> None:
    assert spool_directory(Settings(spool="/s", environ={}), {}) == "/s"


def test_socket_in_a_folder_of_another_user_comes_last() -> None:
    with patch("os.stat", return_value=Mock(st_uid=os.geteuid() + 1)):
        paths = socket_paths(Settings(environ={}), {"XDG_RUNTIME_DIR": "/shared"})
    assert paths == [SYSTEM_SOCKET, "/shared/error-aggregator/ingest.sock"]
