"""Recognises log lines that show a database statement, and the failures among the warnings of Redis.

A failed background save of Redis produces two errors.
"""

import re

HEAD_CHARS = 200  # in which a logger is named and a statement begins

_STATEMENT = re.compile(
    r"^(?:\w{5}: )?(?:statement: |duration: [\d.]{1,20} ms  |execute [^:]{1,99}: |AUDIT: |Slow query)"
)
_ECHO = re.compile(
    r"sqlalchemy\.engine|django\.db\.backends|hibernate\.(?:SQL|type|orm\.jdbc)|BasicBinder|Database\.Command"
    r"|Executed DbCommand|sqlx::query|jooq\.tools|==> {1,2}P(?:reparing|arameters): "
    r"|SELECT \S|INSERT INTO |UPDATE \S{1,99} SET |DELETE FROM "
)
# Redis has one level for failures, for advice, and for its start and end.
_REDIS_FAILURE = re.compile(
    r"error|fail(?!over)|fatal|can(?:no|')t|could ?n[o']t|unable|denied|refused|invalid|corrupt|unexpected|abort"
    r"|timeout|timed out|out of memory|no space|(?:crashed|terminated) by signal|guru meditation|short (?:read|write)"
    r"|^(?:bad|wrong|unknown) |^\+odown |buffer limits|== critical =="
)
_REDIS_ADVICE = re.compile(
    r"^(?:warning(?!: (?:could not|failed|can't))|server can't set maximum open files"
    r"|failed to (?:test the kernel|write pid)"
    r"|[+\-](?!odown |failover-abort)|failover auth |configuration )|looks solved"
)


def shows_statement(message: str, origin: str) -> bool:
    """`origin` is a text that may name the logger."""
    return bool(_STATEMENT.match(message) or _ECHO.search(origin, 0, HEAD_CHARS))


def is_redis_failure(warning: str) -> bool:
    small = warning.lower()
    return bool(_REDIS_FAILURE.search(small)) and not _REDIS_ADVICE.search(small)
