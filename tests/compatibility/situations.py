"""Everything that goes wrong in `make compatibility`. To add a situation, add a row, and a program if none fits."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Situation:
    """One row of the table. `errors` is how many errors a user expects to see."""

    title: str
    command: str  # after `python`, in the folder `programs`
    errors: int = 1
    requests: tuple[str, ...] = ()  # paths that a web application is asked for
    serves: bool = False  # it runs until it is stopped
    note: str = ""  # why the libraries differ
    debug: bool = False
    types: tuple[str, ...] = ()  # of the errors, sorted, if they are not obvious
    places: tuple[str, ...] = ()  # the functions that name the errors, sorted, if they matter
    has_same_places: bool = False  # Each of these places must name an error of sentry-sdk too.


ORDER = ("/", "/orders/7?card=4711", "/forbidden", "/missing")
BUSY = (*ORDER, "/busy")

PLAIN = (
    Situation("An exception ends the program", "uncaught.py"),
    Situation("An exception ends a thread", "thread.py"),
    Situation("`__del__` fails", "unraisable.py"),
    Situation("`asyncio.run()` fails", "asyncio_main.py"),
    Situation("An asyncio task fails, and nobody awaits it", "asyncio_task.py"),
    Situation("A trio task fails", "trio_main.py"),
    Situation("A child process fails (fork)", "child_process.py fork"),
    Situation("A child process fails (spawn)", "child_process.py spawn"),
    Situation("A child process fails (forkserver)", "child_process.py forkserver"),
    Situation(
        "The same, and only the parent installs the library (spawn)", "child_process_main.py spawn"
    ),
    Situation("The result of a failed pool task is read", "pool.py"),
    Situation("`sys.exit()`, a cancelled task", "normal.py exit", errors=0),
    Situation("Ctrl-C", "normal.py interrupt", errors=0, note="Somebody stopped the program."),
    Situation("A cell of a notebook fails", "ipython_cells.py"),
    Situation(
        "A test fails",
        "-m pytest -c /dev/null --noconftest -p no:cacheprovider -p aggregator.client.pytest_plugin failing_tests.py",
        note="sentry-sdk has no plugin for pytest.",
    ),
)
LOGS = (
    Situation("`logging`: `error` and `exception`", "log.py", errors=2),
    Situation("`logging`: the text contains a traceback", "log_traceback.py"),
    Situation("An exception is logged twice and ends the program", "log_and_die.py"),
    Situation(
        "A logged exception causes another (`raise … from`), which ends the program",
        "log_and_wrap.py",
    ),
    Situation("loguru: `error` and `exception`", "log_loguru.py", errors=2),
    Situation(
        "loguru after `logger.remove()`",
        "log_loguru.py remove",
        errors=2,
        note="This also removes the sink of sentry-sdk.",
    ),
    Situation(
        "loguru, and a sink passes errors on to `logging`", "log_loguru_sink.py", note="It is one error."
    ),
    Situation("structlog without settings", "log_structlog.py", errors=2),
    Situation("structlog with `logging` and JSON", "log_structlog_json.py", errors=2),
)
WEB = (
    Situation("Flask: `app.run()`", "flask_app.py", requests=ORDER),
    Situation("Flask in debug mode", "flask_app.py", requests=ORDER, debug=True),
    Situation("Flask with gunicorn", "-m gunicorn -b 127.0.0.1:{port} flask_app:app", requests=ORDER),
    Situation(
        "Flask with waitress", "-m waitress --listen=127.0.0.1:{port} flask_app:app", requests=ORDER
    ),
    Situation(
        "Flask, imported before the library",
        "-m gunicorn -b 127.0.0.1:{port} flask_late:app",
        requests=ORDER,
    ),
    Situation("Django: `runserver`", "django_app.py", requests=ORDER),
    Situation("Django with gunicorn", "-m gunicorn -b 127.0.0.1:{port} django_app", requests=ORDER),
    Situation(
        "Django with uvicorn",
        "-m uvicorn --port {port} django_app:asgi",
        requests=ORDER,
        note="sentry-sdk also reports that Django has no `lifespan`, which is normal.",
    ),
    Situation(
        "Starlette with uvicorn", "-m uvicorn --port {port} starlette_app:app", errors=2, requests=BUSY
    ),
    Situation(
        "Starlette with hypercorn",
        "-m hypercorn -b 127.0.0.1:{port} starlette_app:app",
        errors=2,
        requests=BUSY,
    ),
    Situation(
        "FastAPI with uvicorn",
        "-m uvicorn --port {port} fastapi_app:app",
        errors=3,
        requests=(*BUSY, "/sync/7"),
    ),
    Situation(
        "FastAPI, and `dictConfig` disables the log of uvicorn",
        "-m uvicorn --port {port} fastapi_quiet:app",
        requests=ORDER,
    ),
    Situation(
        "FastAPI with hypercorn",
        "-m hypercorn -b 127.0.0.1:{port} fastapi_app:app",
        errors=3,
        requests=(*BUSY, "/sync/7"),
    ),
    Situation(
        "No framework, with gunicorn", "-m gunicorn -b 127.0.0.1:{port} wsgi_app:app", requests=ORDER
    ),
    Situation(
        "No framework, with waitress",
        "-m waitress --listen=127.0.0.1:{port} wsgi_app:app",
        requests=ORDER,
    ),
)
TASKS = (
    Situation("Celery", "celery_app.py prefork", serves=True),
    Situation("Celery with threads", "celery_app.py threads", serves=True),
    Situation("Celery, and `dictConfig` disables its log", "celery_app.py prefork quiet", serves=True),
    Situation(
        "Celery cannot pickle an exception that the task has logged",
        "celery_app.py prefork refund",
        serves=True,
    ),
    Situation(
        "Celery loses a process",
        "celery_app.py prefork die",
        serves=True,
        note="sentry-sdk also sends the log line of the pool.",
    ),
    Situation(
        "RQ",
        "rq_worker.py fork",
        note="sentry-sdk starts inside the job's process, and its count differs between runs.",
    ),
    Situation("RQ without child processes", "rq_worker.py simple"),
    Situation("Huey", "huey_app.py", serves=True),
)
HYDRA = "hydra_app.py hydra.run.dir=${{oc.env:FOLDER}}"
WORKERS = (
    Situation("A Typer command fails", "typer_app.py"),
    Situation("A Hydra job fails", HYDRA),
    Situation("Workers of `with Pool()` log errors", "pool_log.py", errors=6),
    Situation("Workers of joblib log errors", "joblib_app.py", errors=4),
    Situation("Tasks of Dask fail", "dask_app.py", errors=2, types=("KeyError", "ZeroDivisionError")),
    Situation(
        "One call of loguru gets two exceptions",
        "log_arguments.py",
        errors=2,
        types=("KeyError", "OSError"),
    ),
)
STREAMLIT = (
    "-m streamlit run streamlit_app.py --server.port {port} --server.address 127.0.0.1 --server.headless true"
    " --browser.serverAddress 127.0.0.1 --browser.gatherUsageStats false --server.scriptHealthCheckEnabled true"
)
OWN_BUGS = (
    Situation(
        "A Streamlit script fails",
        STREAMLIT,
        requests=("/_stcore/script-health-check",),
        places=("streamlit_app.draw_revenue",),
    ),
    Situation(
        "Gradio refuses two inputs, and has one bug", "gradio_app.py", places=("gradio_app.describe",)
    ),
    Situation(
        "aiohttp has four broken clients, one bug and one lost backend",
        "aiohttp_app.py",
        errors=2,
        places=("aiohttp_app.order", "aiohttp_app.proxy"),
    ),
    Situation(
        "A Django project that pip has installed has two bugs, and gets a foreign host",
        "django_installed.py",
        errors=2,
        places=("urls.book_return", "urls.print_label"),
    ),
    Situation(
        "A command of that project raises `CommandError`",
        "django_installed.py nightly",
        places=("nightly.import_feed",),
    ),
)
GUNICORN = "-m gunicorn -b 127.0.0.1:{port} -c gunicorn_settings.py"
UWSGI = (
    "-c 'import pyuwsgi; pyuwsgi.run()' --http-socket 127.0.0.1:{port} --master --processes 2 --die-on-term"
    " --harakiri 5 --module"
)
SYNC, UNDER_UWSGI = f"{GUNICORN} dying_app:app", f"{UWSGI} dying_app:app"
FAILURE, HANG, LOST = ("LookupError",), ("Hang",), ("WorkerLostError",)
SERVERS = (
    Situation("gunicorn: an exception", SYNC, requests=ORDER, types=FAILURE),
    Situation(
        "gunicorn: a timeout", SYNC, requests=("/export",), types=HANG, places=("dying_app.export",)
    ),
    Situation(
        "gunicorn: a timeout of uvicorn's worker",
        f"{GUNICORN} -k uvicorn.workers.UvicornWorker dying_app:asgi",
        requests=("/export",),
        types=HANG,
    ),
    Situation("gunicorn: a kill", SYNC, requests=("/die/SIGKILL",), types=LOST),
    Situation("gunicorn: a segfault", SYNC, requests=("/die/SIGSEGV",), types=LOST),
    Situation("gunicorn: a reload", SYNC, errors=0, requests=("/reload", "/")),
    Situation(
        "gunicorn: `max_requests` and a stop", f"{SYNC} --max-requests 2", errors=0, requests=("/",) * 4
    ),
    Situation("uWSGI: an exception", UNDER_UWSGI, requests=ORDER, types=FAILURE),
    Situation(
        "uWSGI: an exception without a framework", f"{UWSGI} wsgi_app:app", requests=ORDER, types=FAILURE
    ),
    Situation(
        "uWSGI: a timeout within `expect_progress`",
        UNDER_UWSGI,
        requests=("/watched",),
        types=HANG,
        note="sentry-sdk has no such block. Without it, neither library sees the timeout.",
    ),
    Situation(
        "uWSGI: an exception after two kills",
        UNDER_UWSGI,
        requests=("/die/SIGKILL", "/die/SIGKILL", *ORDER),
        types=FAILURE,
        note="Neither library sees the kills, which only uWSGI's log shows.",
    ),
    Situation("uWSGI: a reload", UNDER_UWSGI, errors=0, requests=("/reload", "/")),
    Situation("uWSGI: a stop", UNDER_UWSGI, errors=0, requests=("/",)),
)
WRAPPING = tuple(
    Situation(
        f"{framework}: two handlers wrap two bugs each without `from`, and one of them logs first",
        command,
        errors=4,
        requests=("/silent/1", "/silent/2", "/logged/1", "/logged/2"),
        places=("wrapping_app.read_price",) * 2 + ("wrapping_app.read_street",) * 2,
        has_same_places=True,
        note="Version 2 of sentry-sdk sends the log call and the exception.",
    )
    for framework, command in (
        ("FastAPI", "-m uvicorn --port {port} --factory wrapping_app:make_fastapi"),
        ("Flask", "-m gunicorn -b 127.0.0.1:{port} wrapping_app:make_flask()"),
        ("Django", "-m gunicorn -b 127.0.0.1:{port} wrapping_app:make_django()"),
    )
)
SECTIONS = {
    "Programs": PLAIN,
    "Logs": LOGS,
    "Web applications": WEB,
    "Handlers that catch everything": WRAPPING,
    "Servers that end their workers": SERVERS,
    "Background tasks": TASKS,
    "Workers": WORKERS,
    "Only the program's own bugs": OWN_BUGS,
}
