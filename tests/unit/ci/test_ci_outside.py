"""Which failed jobs have a reason outside their repository. A line with `$` is the command."""
# ruff: noqa: E501

import pytest

from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.failures import describe_job
from aggregator.ci.logs.outside import BILLING, RUNNERS, find_outside
from aggregator.ci.runs import Job, Run
from tests.fleet.workflows import job_log

RUN = Run(
    repository="acme/shop", id=1, number=1, path="ci.yml", branch="main", commit="c", conclusion="failure",
    started=1, ended=2,
)  # fmt: skip
PIP_RETRY = (
    "WARNING: Retrying (Retry(total={}, connect=None, read=None, redirect=None, status=None)) after connection "
    "broken by 'NewConnectionError('<pip._vendor.urllib3.connection.HTTPConnection object at 0x7f6bd3489790>: "
    "Failed to establish a new connection: [Errno 111] Connection refused')': /simple/rich/"
)
PIP_END = """ERROR: Could not find a version that satisfies the requirement rich (from versions: none)
ERROR: No matching distribution found for rich"""

OUTPUTS = {
    "pkg.example": f"""
npm error code E503
npm error 503 Service Unavailable - GET https://pkg.example/assert
npm error A complete log of this run can be found in: /home/runner/.npm/_logs/debug-0.log
---
npm ERR! code E429
npm ERR! 429 Too Many Requests - GET https://bot:hunter2@pkg.example:8443/expect
---
npm error code ECONNRESET
npm error errno ECONNRESET
npm error network request to https://pkg.example/a failed, reason: socket hang up
npm error network This is a problem related to network connectivity.
---
error An unexpected error occurred: "https://pkg.example/a/-/a-1.tgz: Request failed \\"502 Bad Gateway\\"".
info Visit https://yarn.example/en/docs/cli/install for documentation about this command.
---
info There appears to be trouble with your network connection. Retrying...
error Error: https://pkg.example/a/-/a-1.tgz: ESOCKETTIMEDOUT
---
➤ YN0035: │ a@npm:1.0.0: The remote server failed to provide the requested resource
➤ YN0035: │   Response Code: 503 (Service Unavailable)
➤ YN0035: │   Request Method: GET
➤ YN0035: │   Request URL: https://pkg.example/a
➤ YN0000: · Failed with errors in 3s 12ms
---
 WARN  GET https://pkg.example/a error (ERR_PNPM_FETCH_503). Will retry in 1 minute. 1 retries left.
 ERR_PNPM_FETCH_503  GET https://pkg.example/a: Service Unavailable - 503
No authorization header was set for the request.
---
Looking in indexes: https://pkg.example/simple
{PIP_RETRY.format(0)}
{PIP_END}
---
ERROR: Could not install packages due to an OSError: HTTPSConnectionPool(host='pkg.example', port=443): Max retries exceeded with url: /a.whl (Caused by ResponseError('too many 503 error responses'))
---
  ERROR: HTTP error 502 while getting https://pkg.example/a.whl
---
error: Failed to fetch: `https://pkg.example/simple/rich/`
  Caused by: Request failed after 3 retries
  Caused by: error sending request for url (https://pkg.example/simple/rich/)
  Caused by: client error (Connect)
  Caused by: dns error: failed to lookup address information
---
  \u00d7 Failed to download `rich==13.0.0`
  ├─▶ Failed to fetch:
  │   `https://pkg.example/rich.whl`
  ╰─▶ HTTP status server error (503 Service Unavailable) for url
      (https://pkg.example/rich.whl)
---
Err:1 http://pkg.example/ubuntu noble/main amd64 jq amd64 1.7
  503  Service Unavailable [IP: 203.0.113.7 80]
E: Failed to fetch http://pkg.example/ubuntu/jq.deb  503  Service Unavailable [IP: 203.0.113.7 80]
E: Unable to fetch some archives, maybe run apt-get update or try with --fix-missing?
---
W: Failed to fetch http://pkg.example/InRelease  Temporary failure resolving 'pkg.example'
E: Unable to locate package jq
---
$ docker pull pkg.example/acme/base
Error response from daemon: received unexpected HTTP status: 503 Service Unavailable
---
#8 [3/4] RUN npm ci
#8 2.101 npm error code E503
#8 2.102 npm error 503 Service Unavailable - GET https://pkg.example/a
#8 ERROR: process "/bin/sh -c npm ci" did not complete successfully: exit code: 1
ERROR: failed to solve: process "/bin/sh -c npm ci" did not complete successfully: exit code: 1
---
$ curl -fsSL https://pkg.example/install.sh | sh
curl: (22) The requested URL returned error: 503
---
$ curl -fsSL https://pkg.example/a.tgz | tar xz
curl: (22) The requested URL returned error: 502
gzip: stdin: unexpected end of file
tar: Child returned status 1
tar: Error is not recoverable: exiting now
---
curl: (6) Could not resolve host: pkg.example
---
--2026-01-02 10:00:00--  https://pkg.example/a
Connecting to pkg.example (pkg.example)|203.0.113.7|:443... connected.
HTTP request sent, awaiting response... 503 Service Unavailable
2026-01-02 10:00:00 ERROR 503: Service Unavailable.
---
Connecting to pkg.example (pkg.example)|203.0.113.7|:443... failed: Connection refused.
---
##[error]fatal: unable to access 'https://pkg.example/a.git/': The requested URL returned error: 500
##[error]The process '/usr/bin/git' failed with exit code 128
---
ssh: connect to host pkg.example port 22: Connection timed out
fatal: Could not read from remote repository.
---
error: failed to get `serde` as a dependency of package `a v0.1.0 (/src)`

Caused by:
  failed to get successful HTTP response from `https://pkg.example/config.json` (203.0.113.7), got 503
---
go: github.com/a/b@v1.2.0: reading https://pkg.example/github.com/a/b/@v/v1.2.0.mod: 502 Bad Gateway
---
main.go:5:2: github.com/a/b@v1.2.0: Get "https://pkg.example/b.zip": dial tcp 203.0.113.7:443: i/o timeout
---
[ERROR] Plugin a:b:1 or one of its dependencies could not be resolved: Could not transfer artifact a:b:pom:1 from/to central (https://pkg.example): status: 503 Service Unavailable -> [Help 1]
[ERROR] [Help 1] http://cwiki.apache.org/confluence/display/MAVEN/PluginResolutionException
---
FAILURE: Build failed with an exception.

* What went wrong:
Execution failed for task ':compileJava'.
> Could not resolve all files for configuration ':compileClasspath'.
   > Could not resolve a:b:1.
      > Could not GET 'https://pkg.example/b-1.pom'.
         > Read timed out

* Try:
> Get more help at https://help.gradle.example.
---
FAILED tests/test_a.py::test_a - requests.exceptions.HTTPError: 503 Server Error: Service Unavailable for url: https://pkg.example/a
---
Error: GET https://pkg.example/a: 522
---
Error: connect ETIMEDOUT pkg.example:443
""",
    "PyPI": f"{PIP_RETRY.format(0)}\n{PIP_END}",
    "Docker": """
docker: Error response from daemon: toomanyrequests: You have reached your pull rate limit. You may increase the limit by authenticating and upgrading: https://www.docker.example/increase-rate-limit
---
ERROR: failed to solve: node:20: failed to resolve source metadata for docker.example/library/node:20: unexpected status from HEAD request to https://registry-1.docker.example/v2/library/node/manifests/20: 503 Service Unavailable
---
##[command]/usr/bin/docker pull postgres:16
Error response from daemon: received unexpected HTTP status: 500 Internal Server Error
##[error]Docker pull failed with exit code 1
""",
    "api.github.com": """
##[warning]Failed to download action 'https://api.github.com/repos/a/b/tarball/1'. Error: Response status code does not indicate success: 503 (Service Unavailable).
##[warning]Back off 11.2 seconds before retry.
##[error]Response status code does not indicate success: 503 (Service Unavailable).
---
Failed to resolve action download info. Error: Service Unavailable
Retrying in 20.1 seconds
##[error]Failed to resolve action download info.
""",
    None: f"""
npm error code E404
npm error 404 Not Found - GET https://pkg.example/a
---
npm warn 503 Service Unavailable - GET https://pkg.example/a
npm error code E401
npm error 401 Unauthorized - GET https://pkg.example/a
---
{PIP_RETRY.format(4)}
{PIP_END}
---
npm warn 503 Service Unavailable - GET https://pkg.example/a
src/a.ts(503,1): error TS2304: Cannot find name 'cart'.
---
$ curl --retry 3 https://pkg.example/a && ./check
curl: (22) The requested URL returned error: 503
Warning: Problem : HTTP error. Will retry in 1 seconds. 3 retries left.
the licence header is missing
---
curl: (7) Failed to connect to pkg.example port 443: Connection refused
Error: the bundle is too large
---
warning: spurious network error (2 tries remaining): failed to get successful HTTP response from `https://pkg.example/a`, got 503
error: failed to get `shop` as a dependency of package `a v0.1.0 (/src)`
---
W: Failed to fetch http://other.example/InRelease  503  Service Unavailable
E: Failed to fetch http://pkg.example/jq.deb  404  Not Found
---
Downloading https://pkg.example/a
curl: (7) Failed to connect to localhost port 8080 after 0 ms: Couldn't connect to server
---
Downloading https://pkg.example/a
ConnectionRefusedError: [Errno 111] Connection refused
---
Error: connect ECONNREFUSED 172.18.0.2:5432
---
Error: 503 Service Unavailable - GET http://search:9200/
---
FAILED tests/test_a.py::test_a - AssertionError: https://pkg.example/a returned 503
---
Error: expected 200 from https://pkg.example/a, got 503
---
FAILED tests/test_a.py::test_a - HTTPError: 503 Server Error for url: https://pkg.example/a
FAILED tests/test_a.py::test_b - KeyError: 'total'
---
error: unreachable statement
  = note: https://pkg.example/lints
---
src/a.vue:12:3: error: unreachable code (https://pkg.example/rules)
""",
}


def source_of(log):
    found = find_outside(describe_job(RUN, Job(1, "build", "failure"), log))
    return found and found.source


@pytest.mark.long
@pytest.mark.parametrize("host", OUTPUTS)
def test_only_a_host_that_ended_the_step_is_a_reason(host):
    wrong = []
    for output in OUTPUTS[host].strip().split("\n---\n"):
        lines, analyzer = output.split("\n"), Analyzer()
        command = lines.pop(0)[2:] if output.startswith("$") else "make"
        analyzer.feed(job_log(*lines, command=command).encode())
        if (found := source_of(log := analyzer.finish())) != host:
            wrong.append(f"{found}: {log.key_lines[0].text}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    ("annotation", "source"),
    [
        ("The job was not started because recent account payments have failed", BILLING),
        ("The job was not started because your account is locked due to a billing issue.", BILLING),
        ("The job was not started because an Actions budget is preventing further use.", BILLING),
        ("The job was not acquired by Runner of type hosted even after multiple attempts", RUNNERS),
        ("", RUNNERS),
        ('Branch "main" is not allowed to deploy to billing due to environment protection rules.', None),
    ],
)
def test_annotation_says_why_a_job_did_not_start(annotation, source):
    assert (
        source_of("no runner took the job" + (annotation and f". GitHub says: {annotation}")) == source
    )
