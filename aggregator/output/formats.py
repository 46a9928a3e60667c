"""The table of text formats of log lines.

An expression matches up to the message, and its group `level` is the mark. If several find the same mark, the earlier
row reads the line. The message names the error, so a new row belongs below those that already read its errors.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from aggregator.output.databases import is_redis_failure, shows_statement
from aggregator.output.levels import LogLine, is_debug, read_level
from aggregator.output.slurm import read_notice
from aggregator.output.structured import read_trailing_fields

_NAMES = (
    "TRACE|DEBUG|DBG|INFO|INF|INFORMATION|NOTICE|WARN|WARNING|WRN|ERROR|ERR|ERRO|EROR|SEVERE"
    "|FATAL|FATA|FTL|CRITICAL|CRIT|PANIC|DPANIC|ALERT|EMERG|EMERGENCY|CRITI|WARNI"
)
_CAPITALS = f"{_NAMES}|FINE|FINER|FINEST|VERBOSE|VRB|TRC|TRAC|DEBU"
_TIME = r"(?:\[?\d[\d\-/:.,+TZ ]{6,40}+(?:\] ?)?)?"  # it may have been removed

# Before the level stand a time, names in brackets, and at most one other name.
_FIELD = (
    r"(?:\[[^\]]{0,99}\]:?|\{\S{1,99}\}|[^\s\d]{0,20}+\d\S{0,60}+|[|\-]"
    r"|[A-Z][a-z]{2}(?= {1,2}(?:\d|[A-Z][a-z]{2} ))|[A-Z],|UTC|[AP]M)\s{1,9}+"
)
_CAPITAL_END = r"(?:\[[^\]]{1,40}\]|/[\w\-]{1,60}\]|\]|(?![^\s:|]))"
_WORD_END = r"(?: (?:Python |runtime )?error)?(?::(?!\S)|\t)"
_USUAL = (
    rf"(?:{_FIELD}){{0,8}}?(?:"
    r"(?:(?<=\s)[\w.\-]{1,99}+:? {1,20}+(?:[|\-] )?"
    r"|[\w.\-]{1,99}+(?:: | [|\-] | (?=(?:ERROR|CRITICAL|FATAL) ))|\w{1,20}\."
    rf"|\[[\d\-:,. T]{{8,30}})??(?=(?:{_NAMES})(?P<capital>{_CAPITAL_END}))"
    rf"|(?:\S{{1,99}}+ )??\[(?:\w{{1,30}}:)?(?=(?i:{_NAMES})(?P<bracket> {{0,9}}\]))"
    rf"|(?:PHP |[\w.\-]{{1,99}}+: )??(?=(?i:{_NAMES}){_WORD_END})"
    rf")(?P<level>\w++)(?(capital){_CAPITAL_END}|(?(bracket) {{0,9}}\]|{_WORD_END}))[\s:|\-]{{0,20}}"
)

# A line that begins with a time or a bracket may have any fields that do not look like the words of a sentence.
_ANY_FIELD = (
    r"(?>\[(?>(?:[^\[\]]{1,200}+|\[[^\[\]]{0,99}+\]){0,5})\]|\([^)]{0,99}+\)|\{[^}\"]{0,99}+\}|<[^>]{0,99}+>"
    r"|[A-Za-z]{0,40}+(?:[\d@=_+]|#\d|[./\-]\w)[^\s|:\[\"']{0,99}+"
    r"|(?<=\d\s)(?:[A-Z]{2,5}|ChST)\b|[A-Z][a-z]{2},?(?= {1,2}(?:\d|[A-Z][a-z]{2} ))"
    r"|[A-Za-z]{1,40}+(?= {0,30}+[|\[\t]| {1,30}+(?:-|::?) |:\S))[\s|:\-]{0,40}+"
)
_AFTER_FIELDS = (
    rf"(?=\[|(?!\s)[^\"'|\t]{{0,60}}?\d:\d\d:\d\d)(?:{_ANY_FIELD}){{0,16}}?(?:"
    rf"(?:[A-Za-z]{{1,40}}+:? {{1,20}}+)??(?=(?:{_CAPITALS})(?![^\s:|\[]))"
    rf"|(?:[\w.\-]{{1,40}}+ ){{0,3}}?[\[<] {{0,9}}+(?=(?i:{_NAMES}) {{0,9}}+[\]>](?!\[(?:{_NAMES})\b))"
    rf"|(?P<open>\[)(?:[^\]\d]{{0,40}}+\d[^\]]{{0,60}}?[ :]|[^\]/]{{1,60}}+/)??(?=(?:{_CAPITALS})(?:[\]|:]| {{1,9}}\d))"
    rf"|(?:(?<=\|)|(?<=\| ))(?=(?i:{_NAMES}) {{0,9}}+\|)|(?<=[A-Z] )(?=(?i:{_NAMES}): )"
    r")(?P<level>\w++)(?(open)[^\]]{0,99}+\]|(?: {0,9}[\]>])?)(?:\[[^\]]{0,99}+\]){0,4}[\s:|\-]{0,20}"
)

# `log_line_prefix` may be any text, but two spaces follow the mark. A client that quotes an error is not the server.
_POSTGRES = (
    r"(?![\t{]| {1,99}+\D|[^\d@]{1,200}?: [A-Z]{3,9}:  |.{0,200}?PG::)[^\"']{0,300}?(?<![A-Z_])"
    r"(?P<level>DEBUG|LOG|INFO|NOTICE|WARNING|ERROR|FATAL|PANIC"
    r"|DETAIL|HINT|QUERY|CONTEXT|LOCATION|STATEMENT|BACKTRACE):  [\s:|\-]{0,17}"
)
_QUOTED = r'(?>(?:[^"]++|""){0,999})'
_POSTGRES_CSV = (
    rf'[^,"]{{0,40}}+,(?:(?:"{_QUOTED}")?,){{2}}(?P<process>\d{{1,9}}),(?:(?:"{_QUOTED}"|[^,"]{{0,40}}+),){{7}}'
    rf'(?P<level>[A-Z]{{3,7}})\d?,\w{{5}},"(?P<message>{_QUOTED})'
)
_SLURM = r"(?P<level>(?:\*\*\* |Detected |Exceeded |Job |Step).*+)"

# Threads and processes have changing names.
_ORIGIN = re.compile(
    r"^(?:\d{1,9} --- )?(?:\[[^\]]{0,99}\] {1,9}(?=\S)|\d{1,9}#\d{1,9}: (?:\*\d{1,18} )?){0,3}"
)
_PROCESS = re.compile(r"(?:\[(?=\d{1,9}\])|pid[ =:]| #| (?=\d{1,9}(?:#\d| --- )))(\d{1,9})")
_BARE_PROCESS = re.compile(r"(?<![^\s\[<(|,])(\d{1,9}+)(?:[\s>)|,]|: |-\d{1,9}\])")
_CLICKHOUSE_QUERY = re.compile(r" \((?:version \d|in query: )|, Stack trace \(| [Ii]n scope ")
_ERLANG_DETAIL = re.compile(r"^(?:$| (?! {0,9}(?:crasher|supervisor):)|\*\* (?!.{0,200} terminating))")


def _read_plain(found: re.Match[str]) -> LogLine:
    line, mark = found.string, found["level"]
    rest = _ORIGIN.sub("", line[found.end() :])
    process = _PROCESS.search(line, 0, len(line) - len(rest))
    logged = LogLine(
        read_level(mark),
        rest.strip(),
        is_debug=is_debug(mark),
        process=found.groupdict().get("process") or (process[1] if process else ""),
        has_data=shows_statement(rest, line),
    )
    return read_trailing_fields(logged)


def _read_postgres(found: re.Match[str]) -> LogLine:
    logged, prefix = _read_plain(found), found.string[: found.start("level")]
    process = _PROCESS.search(prefix) or _BARE_PROCESS.search(prefix)
    logged = logged._replace(process=process[1] if process else "")
    return logged if logged.level else logged._replace(continues=True, has_data=True)


def _read_postgres_csv(found: re.Match[str]) -> LogLine:
    mark, message = found["level"], found["message"].replace('""', '"')
    return LogLine(read_level(mark), message, True, "", is_debug(mark), found["process"], has_data=True)


def _read_redis(found: re.Match[str]) -> LogLine:
    mark, message = found["level"], found.string[found.end() :].strip()
    level = "info" if mark != "#" else "error" if is_redis_failure(message) else "warning"
    return LogLine(level, message, is_debug=mark in ".-", process=found["process"])


def _read_aspnet(found: re.Match[str]) -> LogLine:
    return _read_plain(found)._replace(is_header=not found["more"])


def _read_clickhouse(found: re.Match[str]) -> LogLine:
    logged = _read_plain(found)
    message, *query = _CLICKHOUSE_QUERY.split(logged.message, 1)
    return logged._replace(message=message, has_data=bool(query) or message.startswith("executeQuery"))


def _read_rabbitmq(found: re.Match[str]) -> LogLine:
    """Each line of a report has time, level and process."""
    logged = _read_plain(found)
    is_detail = _ERLANG_DETAIL.match(found.string[found.end("process") + 1 :])
    return logged._replace(level="", continues=True) if is_detail else logged


def _read_failure(found: re.Match[str]) -> LogLine:
    return LogLine("error", found["level"])


def _read_warning(found: re.Match[str]) -> LogLine:
    return _read_plain(found)._replace(level="warning")


def _read_slurm(found: re.Match[str]) -> LogLine:
    return LogLine("error" if read_notice(found.string) else "", found["level"])


def _read_statement(found: re.Match[str]) -> LogLine:
    return LogLine("", found.string.strip(), has_data=True)


class Format(NamedTuple):
    pattern: re.Pattern[str]
    read: Callable[[re.Match[str]], LogLine]
    needle: str  # a text that each of its lines has, which is quicker to test


def _format(
    start: str, read: Callable[[re.Match[str]], LogLine] = _read_plain, needle: str = ""
) -> Format:
    return Format(re.compile(f"^{start}"), read, needle)


FORMATS = (
    # glog and klog: `E0303 09:15:01.120000 81 sync.go:61] `
    _format(r"(?P<level>[IWEF])\d{4}(?:\d{4})? [\d:.]{8,18} {1,9}\d{1,18} \S{1,255}\] "),
    # The priority of syslog: `<3>`
    _format(r"<(?P<level>[0-7])>"),
    _format(_POSTGRES, _read_postgres, ":  "),
    _format(_POSTGRES_CSV, _read_postgres_csv, ',"'),
    # Redis and Valkey: `81:M 03 Mar 2026 09:15:01.120 # `
    _format(
        r"(?P<process>\d{1,9}):[MSCX] (?:\d\d? \w{3} (?:\d{4} )?)?\d\S{7,40}+ (?P<level>[.\-*#]) ",
        _read_redis,
    ),
    # ASP.NET: `fail: Shop.Orders[0]`
    _format(
        rf"{_TIME}(?P<level>trce|dbug|info|warn|fail|crit): (?=[^\s\[]{{1,255}}+\[-?\d{{1,10}}\](?: *+$|(?P<more> )))",
        _read_aspnet,
        "]",
    ),
    # RabbitMQ: `2026-03-03 09:15:01.120+00:00 [error] <0.812.0> `
    _format(
        rf"{_TIME}\[(?P<level>(?i:{_NAMES}))\] (?=(?P<process><[\d.]{{5,30}}>))", _read_rabbitmq, "] <"
    ),
    # vLLM dumps its state before it logs the exception: `ERROR 03-03 09:15:01 [dump_input.py:72] `
    _format(
        _TIME + r"(?P<level>ERROR) [\d\-]{5} [\d:.]{8,15} \[[\w./]{0,80}dump_input\.py:",
        _read_warning,
        "dump_input",
    ),
    # Most loggers, and nginx, Apache, HAProxy, gunicorn, Kafka, Rails, Serilog, zap and tracing
    _format(_USUAL),
    # ClickHouse: `2026.03.03 09:15:01.120 [ 81 ] {query} <Error> `
    _format(
        r"(?:[\d.]{10} [\d:.]{8,18} )?\[ (?P<process>\d{1,9}) \] \{[^}]{0,200}+\} <(?P<level>\w{4,11})> ",
        _read_clickhouse,
    ),
    # Hydra, Elasticsearch, Envoy, NLog and formats of one's own: `[2026-03-03 09:15:01,120][train][ERROR] - `
    _format(_AFTER_FIELDS),
    # Python's logging with spaces in or after its name, or with its thread or file among the fields
    _format(rf"{_TIME}[\w.\-]{{1,99}}+(?: {{1,40}}+: | {{2,40}}+)(?P<level>{_NAMES}) "),
    _format(
        r"\d[\d\-/:.,+TZ ]{7,40}(?<= )(?:\S{1,99}+ ){0,3}?"
        r"\S{0,60}?(?:Thread[\-P]|MainThread|MainProcess|\.py:\d)\S{0,40}+ {1,20}+"
        rf"(?:\S{{1,99}}+ {{1,20}}+){{0,3}}?(?P<level>{_NAMES}):? "
    ),
    _format(rf"\d[\d\-/:.,+TZ ]{{7,40}} - [\w. ]{{1,60}}? - (?P<level>{_NAMES}) - ", needle=" - "),
    # PyTorch's C++: `[E303 09:15:01.120000000 Group.cpp:61] `, `[E Group.cpp:61] `
    _format(r"\[(?P<level>[IWEF])(?:\d{3,4} [\d:.]{8,20})? [\w.\-/]{1,255}+:\d{1,9}\] "),
    # Tornado and Jupyter: `[E 260303 09:15:01 web:1875] `
    _format(r"\[(?P<level>[DIWEC]) (?:[\d\-]{6,10} )?\d\d:[\d:.]{5,15} [^\]]{1,99}+\] "),
    # Ray's C++: `[2026-03-03 09:15:01,120 E 81 82] `
    _format(r"\[[\d\-]{10} [\d:,]{12} (?P<level>[DIWEC]) (?P<process>\d{1,9}) \d{1,9}\] "),
    # MongoDB before 4.4: `2026-03-03T09:15:01.120+0000 E  STORAGE  [conn1] `
    _format(rf"{_TIME}(?P<level>[IWEF]|D\d?) {{1,2}}[A-Z_\-]{{1,12}} {{1,9}}(?=\[[\w\-]{{1,60}}\] )"),
    # Telegraf: `2026-03-03T09:15:01Z E! `
    _format(rf"{_TIME}(?P<level>[DIWE])! ", needle="! "),
    # The lower levels of MySQL and MariaDB, of Nest, and of java.util.logging
    _format(r"\d[\d\-:.+TZ ]{1,50}+\[(?P<level>Note|System(?=\] \[MY-))\] "),
    _format(r"\[Nest\] (?P<process>\d{1,9}) [^\[]{1,50}? (?P<level>LOG) "),
    _format(r"(?P<level>FINE|FINER|FINEST|CONFIG): "),
    _format(r"\*\*\* (?P<level>FATAL CONFIG FILE ERROR)", _read_failure),  # Redis, before it has a log
    # Syslog's files drop the level of HAProxy.
    _format(r"(?P<level>(?:backend|proxy) \S{1,99} has no server available!)$", _read_failure),
    # Slurm without a level, or within a line that the job has not finished
    _format(rf".{{0,500}}?slurm(?:step)?d\S{{0,99}}: (?:error: )?{_SLURM}", _read_slurm, "slurm"),
    _format(rf".{{0,500}}?\d\] error: {_SLURM}", _read_slurm, "] error: "),
    # Rails, Django, Hibernate, Sequelize, Prisma, TypeORM and MySQL print statements without a level.
    _format(
        r"(?P<level>(?:(?:\[[\w\-]{1,40}\] )?  [\w:? ]{0,99}+\([\d.]{1,12}ms\) |\(\d{1,4}\.\d{3}\)|Hibernate:|query:"
        r"|Executing \([\w\-]{1,40}\):|prisma:query) (?=(?i:select|insert|update|delete|with) )"
        r"|(?:\d\S{10,40}+)?\s{1,12}+\d{1,9} (?:Query|Execute|Prepare)\t)",
        _read_statement,
    ),
)
