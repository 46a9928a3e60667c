"""`python -m tests.library > docs/reference/library.md`: generates the reference of the library from its docstrings."""

import inspect
import textwrap

import aggregator

HEAD = """\
# The library

[The guide](../guide/python.md) shows how to set up the Python library. After `aggregator.install()`, a program reports

- every uncaught exception, including those in threads, asyncio tasks, and workers of `multiprocessing` or joblib
- a failure that a framework such as Typer, Hydra or Streamlit prints itself, and a `CommandError` that ends a command
  of Django
- `traceback.print_exc()` to standard error, and a traceback that the program draws with rich
- every error that it logs with `logging`, loguru or structlog: `logger.error("…")`, `logger.exception("…")`
- every request and background task that fails

For RQ, put the call beside the jobs, and in a notebook into the first cell. Any web server works. For tests, run
`pytest -p aggregator.client.pytest_plugin`.

`make compatibility` runs [58 situations that we chose](../../tests/compatibility/results.md) with default settings. The
library reports the expected number of errors in all of them, sentry-sdk 2.78.0 in 36, and 3.1.0 in 29. Version 3 treats
logged errors as log lines.

- **Not reported:** Ctrl-C, `sys.exit()`, cancelled tasks, and [the mistakes of callers](#mistakes-of-callers), such
  as a 404.
  Tracebacks that a prompt, a notebook, pytest or `logging` itself prints are not reported either.
- **Signals need [`exec` or `units`](jobs.md).** The library cannot report a segfault, or a kill for lack of memory.
  `with Pool()` ends its workers with a signal, so call `flush()` there after `capture()`.
- **An exception counts once**, even if it is logged, raised again, logged by the framework, and ends the program.
  The same holds if it is wrapped with `raise … from error`: the first report with a stack trace counts.
  Such a report waits up to two seconds for the outcome. After that, a report from a log call counts, too.
  A signal that kills the program meanwhile loses the report.
- **Each request that awaits one failed task counts**, although all of them get the same exception object.
- **An exception among the arguments is the error**, as in `logger.error("task failed: %s", error)`.
- **A failed task of Dask** is named after its exception. If the exception then ends the client, that is a second error.
- **A logged error without an exception** is named after its format string. So write
  `logger.error("order %s failed", id)` rather than `logger.error(f"order {id} failed")`.
- **A failed request** is sent with its method, its route such as `/orders/<id>`, and its status.
  The values in its URL are not sent, but its own log lines may show the path.
  If the framework has loaded the user already, a short hash of the user's id is sent, too. Anybody who sees the hash
  can test whether it matches a given id.
- **Requests that succeed cost almost nothing.** A log line costs the program microseconds, and a background thread
  sends each error. A thread that logs an error [waits briefly](promises.md#6-your-programs-are-safe) until the
  error is sent.
  If no node runs, errors wait on disk, in a directory called the spool: 16 MiB while
  the program runs, and 48 MiB when it ends.
- **[A storm is folded](promises.md#7-a-storm-is-cheap).** After 1,000 errors from one place, repeats are sent once a
  second, and no thread waits for them. A fatal signal can lose that last second.

The functions below never raise an exception, and only `flush` waits. Python's `help()` shows more about each.

On Windows, `install()` prints one line, and the library does nothing.
Programs in other languages use [`aggregator exec`](jobs.md#commands-and-scripts) or a [Sentry SDK](sdks.md).

## Several log calls about one failure

This block gives one error, which is named after the `KeyError` and its function:

```python
try:
    weigh(parcel)
except KeyError:
    logger.error("parcel %s was left out", parcel.id)
    logger.exception("the scale has failed")
```

At the first call, the library looks ahead in the calling function. If every path from there logs or prints the
exception, the library reports the exception at once, with the message and the fields of that first call. Later
messages of the block or function are only log lines. A single `logger.error("…")` remains a separate error, and so
does a message that another function logs, such as a failed clean-up.

A call of `debug` or `info` does not count as logging the exception. Put ids into the first call, because a search
does not find the ids in later calls.

If the program has redirected `sys.stderr` to a logger, the lines of a traceback count as one error, too.

## Mistakes of callers

The library does not report these, because they are not bugs in your program:

- A client disconnects from your server, or sends a malformed request. A failed *outgoing* connection is still an error.
- Django refuses a request, as with `DisallowedHost`.
- A framework answers its caller with an exception, such as `gradio.Error`, or an `HTTPException` with a status from
  400 to 499.
  An `HTTPException` is still an error if you catch it and log it without raising it again, or in a background task.

`capture()` reports these exceptions anyway. To ignore further exceptions everywhere, list their classes or names:

```python
aggregator.install(service="shop", ignore=[TimeoutError, "shop.errors.OutOfStock"])
```

## Your own code

An error is named after the functions of your own code in its stack trace. That is all code outside `site-packages`,
and each distribution that pip, uv or Poetry has installed from a directory, as `pip install .` does. Name the
packages that come from a wheel, a git URL or a private index:

```python
aggregator.install(service="shop", own_code=["shop", "acme_billing"])
```

`AGGREGATOR_OWN_CODE=shop,acme_billing` does the same. Use the same list on all machines, because it changes the names
of errors.

## Fields of a log call

An error keeps up to 20 plain values from `extra=`, from the fields of structlog and loguru, and from the arguments of
a Celery or RQ task. Plain values are numbers, UUIDs and short strings of one line, also within lists and
dictionaries. [A search](search.md#occurrences) finds the ids among them. They appear on the web page and in `show`, and
reach GitHub only with [`filing.variables`](sdks.md#what-leaves-the-fleet). `log_lines=0` sends none.

## The machine and the packages

An error says how its machine was doing. The library measures in the program, because the node may run later or in
another container. It starts no process, and reuses its figures for five seconds.

| fact | meaning |
|---|---|
| `disk` | the usage of the fullest local disk in percent, by space or by inodes |
| `memory` | the usage of the memory in percent of its limit, without reclaimable caches |
| `memory_limit_mib` | the limit of the control group if it has one, and otherwise the memory of the machine |
| `load`, `cores` | the machine's load average of one minute, and its number of cores |
| `gpu_driver` | the version of the kernel module `nvidia` or `amdgpu`, if the module states one |
| `slurm_job` | `SLURM_JOB_ID` |
| `rank` | the first of `RANK`, `OMPI_COMM_WORLD_RANK`, `PMI_RANK` and `SLURM_PROCID` |

Disk space that is reserved for root does not count as free. The library skips network and FUSE file systems, tmpfs,
read-only mounts, `/boot` and `/efi`, and sends no mount path.

An error also carries up to 30 package versions: first for the packages in its stack trace and for a module that an
`ImportError` or `AttributeError` names, and then for their direct requirements, without extras.
`show` and the web page list all of these facts, and [an issue](issue-lifecycle.md#the-machine-and-the-packages)
has some of them. They never change the name of an error.

- For a message with "No space left", "ENOSPC" or "disk is full", the reporting thread measures the disks at once.
  After ten such errors in five seconds, it measures only five times a second. If the program has deleted its file
  before it reports the error, as a `with TemporaryFile()` block does, the disk is no longer full.
- Any other error that has waited in the program for more than 15 seconds gets no measurements.
- Versions come from the names of `.dist-info` and `.egg-info` directories, which a process lists only once. A package
  that was upgraded after the program had loaded it may show its new version. Editable installations have no version.

## Log lines

An error carries the last 100 lines that went through `logging`. Lines of loguru and structlog count only if you pass
them on to `logging`.

| an error in | carries the lines of |
|---|---|
| a request, or a job of Celery, RQ or Huey | that request or job, with its coroutines, stream and work in a
  `ThreadPoolExecutor` |
| a block of [`with aggregator.scope(order=17):`](#scope) | that block, in the same way |
| a thread that a request or job has started | that thread |
| anything else, such as a script | the whole process since its start or fork, without the lines above |

- A task keeps the log of the request that started it. So start tasks that serve many requests when the program starts.
- The library knows the requests of WSGI, ASGI, aiohttp and Tornado. It follows their child tasks only in Starlette,
  FastAPI and Django.
- It cannot follow work to a greenlet, a `ThreadPool` of `multiprocessing`, another thread's uvloop, or through your
  own queue. **Lines that it cannot follow belong to the process**, and are sent with errors outside any request.
- With uvloop, a failed task that nobody awaits lacks the lines of its request.
- A streamed WSGI response shares its request's log under gunicorn, waitress and the development servers. Under other
  servers, a stream of Flask has its own log, and a stream of Django writes to the log of the process.
"""


FIRST = ("install", "watch", "capture", "report")  # the functions that most programs need, in that order
# How many paragraphs of a docstring the page shows, if more than one. None: all.
PARAGRAPHS = {"install": None, "watch": None, "capture": 2, "flush": None, "scope": None}


def page() -> str:
    names = [
        *FIRST,
        *(each for each in aggregator.__all__ if each not in FIRST and not each.startswith("_")),
    ]
    return HEAD + "".join(_entry(name) for name in names)


def _entry(name: str) -> str:
    function = getattr(aggregator, name)
    parameters = inspect.signature(function).parameters.values()
    untyped = inspect.Signature([each.replace(annotation=each.empty) for each in parameters])
    call = textwrap.fill(f"{name}{untyped}", 110, subsequent_indent="    ")
    paragraphs = inspect.cleandoc(function.__doc__).split("\n\n")
    shown = "\n\n".join([call, *paragraphs[: PARAGRAPHS.get(name, 1)]])
    return f"\n## {name}\n\n```text\n{shown}\n```\n"


if __name__ == "__main__":
    print(page(), end="")
