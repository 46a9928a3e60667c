"""Whether a job failed for a reason outside its repository: a host that is down, or GitHub's refusal to start it.

A log may mention a 503 that did no harm, because the next try passed. So the key line must name the trouble, or say
that a download failed. Only then are the other lines searched, because many tools put the host on a line of its own.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from aggregator.ci.logs.record import JobFailure
from aggregator.redact import redact_text
from aggregator.signature.cause import NO_CONNECTION, find_address

BILLING, RUNNERS = "billing", "runners"  # the sources that are no host; a host has a dot
BEFORE, AFTER = 6, 2  # lines around the trouble that may name its host

_UNPAID = re.compile(
    r"(?i)(?<=job was not started because ).{0,80}(?:payment|spending limit|billing|budget)[^.]*"
)
_NOT_TAKEN = re.compile(r"(?i)no runner took the job$|(?:the )?job was not acquired by runner.*")

# The rest is matched against lower case.
_STATUS = (
    r"(?:\b(?:status(?:[ _]?code)?|http(?:/[\d.]{1,3}| ?error)?|response(?: code)?|error|got|received|returned"
    r"|responded with|too many|indicate success|code:)[ :=(\"']{1,4}|\bcode e|_fetch_)"
)
_OVERLOADED = re.compile(
    rf"{_STATUS}(?:5\d\d|429)\b(?![.:]\d)|\b5\d\d (?:server error|backend|first byte)|internal server error"
    r"|service (?:temporarily )?unavailable|bad gateway|gateway time-?out|too ?many ?requests"
    r"|//\S{1,300}+ (?:- )?(?:5\d\d|429)$"
)
_SILENT = re.compile(
    r"enotfound|eai_again|esockettimedout|socket(?: hang up|_timeout)|(?:i/o|handshake|network) timeout"
    r"|(?:operation|connect|request) timed out|timeout was reached|client\.timeout|httpclient\.timeout"
    r"|failure (?:resolving|in name resolution)|service not known|unknown ?host|no such host|dns error"
    r"|could not resolve '|empty reply from server"
)
_OUR_FAULT = re.compile(
    rf"{_STATUS}40[0-7]\b|\b40[134] {{1,2}}(?:client error|not found|unauthorized|forbidden)|: not found"
    r"|from versions: \d|manifest unknown|access denied|unknown revision"
)
# An assertion, a linter, or wget's progress
_HARMLESS = re.compile(
    r"(?<![\w/@-])(?:assert(?:ion\w{0,12})?|expect(?:ed)?|want)(?![\w/@-])| [=!]= "
    r"|unreachable[ _-](?:code|statement|pattern|expression)|no-unreachable|\. connected\.$"
)
# A later error that does more than pass the failure on
_OTHER_ERROR = re.compile(r"^error: (?!.*(?:fail|exit|load|install|fetch|not |unable|no matching))")
_RETRY = re.compile(r"\bretrying\b|will retry|tr(?:y|ies) (?:remaining|left)|trying again")
_LAST_RETRY = "retry(total=0"  # pip says nothing more about the reason
_WARNING = re.compile(r"^[\W\d]{0,20}(?:npm )?(?:warn|w: |err:\d|ign:\d)")
_NO_DOWNLOAD = re.compile(
    r"(?:failed to|unable to|could not|couldn't) (?:download|fetch|get|resolve|transfer|load source|pull)"
    r"|from versions: none|no matching distribution|unable to locate package|could not be resolved"
    r"|could not read from remote|request failed after|docker pull failed|/git' failed"
    r"|npm err\S{1,2} (?:network|syscall)"
)
_REQUEST = re.compile(r"fail|could not|unable|err|request")
_URL = re.compile(r"\b(?:https?|ssh|git)://(?:[^\s/@]{1,300}+@)?([\w.\-]{1,253}+)")
_ADVICE = re.compile(r"\b(?:see|help|visit|more info\w{0,9}|docs|notice)[ :]")
# Some tools do not name the host that they always use. So all hosts of these services count under one name.
DOCKER, PYPI = "Docker", "PyPI"
_SERVICES = {"docker": DOCKER, "pypi": PYPI}  # by the name of the domain, without its ending
_IMPLIED = {
    "pull rate limit": DOCKER,
    "action download info": "api.github.com",
}
_NAMED = re.compile(
    r"(?:resolving '|resolve '|host address \W|unknown ?host(?:exception:)? '?|resolve hostname "
    r"|^connecting to )"
    r"([\w.\-]{1,253}+)"
)
_OF_DOCKER = re.compile(r"from daemon|failed to solve|toomanyrequests|unexpected http status")
_IMAGE = re.compile(r"(?:docker pull|metadata for|find image) '?(?:([\w.\-]{1,253}+)(:\d{1,5})?/)?")
_INDEX = re.compile(r"looking in indexes: (.*)")
# The runner itself, and its containers
_LOCAL = re.compile(
    r"\A(?:[^.]*|(?:127|0|172\.(?:1[6-9]|2\d|3[01]))\.[\d.]+"
    r"|.*\.(?:localhost|localdomain|docker\.internal|svc|cluster\.local))\Z"
)


class Outside(NamedTuple):
    source: str  # a host, a service, `BILLING` or `RUNNERS`
    line: str  # that says so; not redacted


def find_outside(failure: JobFailure) -> Outside | None:
    """None: the reason may lie in the repository. Of several tests, all must have failed because of one host."""
    job = failure.job
    if job.tests:
        is_alone = len(job.tests) == 1 and failure.reason
        reasons = [failure.reason] if is_alone else [each.reason for each in failure.failed_tests]
        found = [_read_reason(each) for each in dict.fromkeys(reasons)]
        return found[0] if len({each and each.source for each in found}) == 1 else None
    for source, words in ((BILLING, _UNPAID), (RUNNERS, _NOT_TAKEN)):
        if said := words.search(failure.message):
            return Outside(source, said[0])
    return _read_output(failure) if job.key_lines else None


def _read_reason(reason: str) -> Outside | None:
    return _outside(_find_host(reason), reason) if _is_trouble(reason.lower()) else None


def _read_output(failure: JobFailure) -> Outside | None:
    key = failure.message.lower()
    is_download = bool(_NO_DOWNLOAD.search(key))
    if not (is_download or _is_trouble(key)) or _OUR_FAULT.search(key):
        return None
    lines = failure.excerpt.split("\n")
    # The last trouble ended the step. An earlier one may have passed.
    for index, line in reversed(list(enumerate(lines))):
        words = line.lower()
        if _OUR_FAULT.search(words):
            return None
        if not _is_trouble(words):
            if _OTHER_ERROR.match(words):
                return None
            continue
        if _LAST_RETRY in words and is_download:
            return _outside(_find_host(line) or _find_index(failure.excerpt), line)
        before, after = lines[:index][-BEFORE:], lines[index + 1 :][:AFTER]
        is_retried = _RETRY.search(words) or "will retry" in "".join(after[:1]).lower()
        if is_retried or (_WARNING.match(words) and not is_download):
            continue
        if host := _find_host(line) or _find_host_around(words, [*reversed(before), *after], failure):
            return _outside(host, line)
    return None


def _is_trouble(words: str) -> bool:
    is_down = _OVERLOADED.search(words) or NO_CONNECTION.search(words) or _SILENT.search(words)
    return bool(is_down) and not _HARMLESS.search(words)


def _find_host(line: str) -> str:
    """The host of a URL is preferred, because the address beside it changes from job to job."""
    words = redact_text(line).lower()
    if implied := next((host for sign, host in _IMPLIED.items() if sign in words), ""):
        return implied
    words = _ADVICE.split(words)[0]
    if found := _URL.search(words) or _NAMED.search(words):
        return found[1].rstrip(".")
    return find_address(words).rsplit(":", 1)[0] if _is_trouble(words) else ""


def _find_host_around(trouble: str, near: Sequence[str], failure: JobFailure) -> str:
    """For a line that names none. A refused connection may be local, so a mere URL beside it is not enough."""
    has_answered = bool(_OVERLOADED.search(trouble))
    for line in near:
        if (has_answered or _REQUEST.search(line.lower())) and (host := _find_host(line)):
            return host
    if not has_answered and "curl: " not in trouble:
        return ""
    command = failure.job.command
    if _OF_DOCKER.search(trouble) and (image := _IMAGE.search(f"{command}\n{failure.excerpt}".lower())):
        return image[1] if image[2] or "." in (image[1] or "") else DOCKER
    hosts = {_find_host(each) for each in command.split() if "://" in each}
    return hosts.pop() if len(hosts) == 1 else ""


def _find_index(excerpt: str) -> str:
    """pip names its indexes only if they are not the default."""
    found = _INDEX.search(excerpt.lower())
    return _find_host(found[1].split(", ")[-1]) if found else PYPI


def _outside(host: str, line: str) -> Outside | None:
    if host in _SERVICES.values():
        return Outside(host, line.strip())
    if _LOCAL.match(host):
        return None
    return Outside(_SERVICES.get(host.split(".")[-2], host), line.strip())
