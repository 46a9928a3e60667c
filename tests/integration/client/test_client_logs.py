"""An error carries the log lines of its own request or job, and those lines go with no other error."""

import textwrap
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.integration.fake_node import PATIENCE, FakeNode
from tests.integration.forked_programs import run

Play = Callable[..., dict[str, list[str]]]

START = """
import asyncio, contextlib, gc, logging, os, socket, threading, aggregator
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen
logging.basicConfig(level="INFO")
log = logging.getLogger("shop").info
aggregator.install()
log("start")
"""
END = f"""
aggregator.report("outside")
assert aggregator.flush({PATIENCE})
"""
FLASK = """
import flask
app = flask.Flask("shop")
get = app.test_client().get

@app.get("/signup/<name>")
def signup(name):
    log(name)
    return "fine"
"""
FASTAPI = """
import fastapi, httpx, uvicorn

@contextlib.asynccontextmanager
async def lifespan(app):
    log("lifespan")
    yield

app = fastapi.FastAPI(lifespan=lifespan)

@app.middleware("http")
async def in_another_task(request, call_next):
    return await call_next(request)

async def serve(visit):
    logging.getLogger("httpx").disabled = True
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, log_config=None))
    serving = asyncio.create_task(server.serve([listener]))
    url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    async with httpx.AsyncClient(base_url=url, timeout=None) as browser:
        await visit(browser.get)
    server.should_exit = True
    await serving
"""


@pytest.fixture
def play(tmp_path: Path) -> Play:
    """Runs a program, and returns its own lines by the message of each error. Only requests and jobs know Ann."""

    def play(*parts: str) -> dict[str, list[str]]:
        with FakeNode(tmp_path / "ingest.sock") as node:
            ran = run(tmp_path, "".join(map(textwrap.dedent, (START, *parts, END))))
            assert ran.returncode == 0, ran.stderr
            assert "client/logs.py" not in ran.stderr, "a printed traceback would get another signature"
            logs = {record["message"]: record.get("logs", []) for record in node.records}
        assert "Ann" not in str(logs)
        return {
            message: [line.partition(" INFO shop: ")[2] for line in lines if " INFO shop: " in line]
            for message, lines in logs.items()
        }

    return play


def test_a_script_keeps_the_lines_of_all_its_threads_and_tasks(play: Play) -> None:
    assert play("""
        async def main():
            log("task")
            await asyncio.to_thread(log, "pool")
        asyncio.run(main())
        thread = threading.Thread(target=log, args=["thread"])
        thread.start()
        thread.join()
        import _thread
        ended = threading.Event()
        _thread.start_new_thread(lambda: (log("foreign"), ended.set()), ())
        ended.wait()
        aggregator.report("without lines", logs=[])
    """) == {"outside": ["start", "task", "pool", "thread", "foreign"], "without lines": []}


@pytest.mark.long
def test_requests_of_flask_in_one_thread_keep_their_lines_however_they_report(play: Play) -> None:
    found = play(FLASK, """
        import structlog
        @app.get("/<way>")
        def fail(way):
            log(way)
            if way == "raise":
                raise ValueError(way)
            {"report": aggregator.report, "logging": logging.error, "structlog": structlog.get_logger().error}[way](way)
            return "fine"
        for way in ("raise", "report", "logging", "structlog"):
            get("/signup/Ann")
            get(way)
    """)  # fmt: skip
    assert found.pop("outside") == ["start"]
    assert found == {way: [way] for way in ("raise", "report", "logging", "structlog")}


@pytest.mark.long
def test_a_stream_and_the_access_log_belong_to_their_request(play: Play) -> None:
    assert play(FLASK, """
        from werkzeug.serving import make_server
        @app.get("/stream/<name>")
        def stream(name):
            log("view")
            def chunks():
                yield "first"
                log(name)
                if name == "Bob":
                    raise ValueError("stream")
            return chunks()
        server = make_server("127.0.0.1", 0, app)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        for name in ("Ann", "Bob", "Ann"):
            urlopen(f"http://127.0.0.1:{server.port}/stream/{name}").read()
        server.shutdown()
        get("/stream/Ann").text
    """) == {"stream": ["view", "Bob"], "outside": ["start"]}  # fmt: skip


@pytest.mark.long
def test_an_error_that_an_unknown_server_logs_after_the_request_has_its_lines(play: Play) -> None:
    assert play("""
        def app(environ, start_response):
            log(environ["name"])
            if environ["name"] == "Bob":
                raise ValueError("late")
        for name in ("Ann", "Bob", "Ann"):
            try:
                app({"name": name}, None)
            except ValueError:
                logging.exception("the request failed")
    """) == {"late": ["Bob"], "outside": ["start"]}


@pytest.mark.long
def test_a_pool_shares_the_log_of_a_request_and_a_new_thread_has_its_own(play: Play) -> None:
    assert play(FLASK, """
        pool = ThreadPoolExecutor(1)
        def work(name):
            log(f"thread of {name}")
            assert name == "Ann", "thread"
        @app.get("/<name>")
        def order(name):
            pool.submit(log, name).result()
            thread = threading.Thread(target=work, args=[name])
            thread.start()
            thread.join()
            assert name == "Ann", "request"
            return "fine"
        get("/Ann")
        get("/Bob")
    """) == {"request": ["Bob"], "thread": ["thread of Bob"], "outside": ["start"]}  # fmt: skip


@pytest.mark.long
def test_install_and_fork_work_in_the_middle_of_a_request(play: Play) -> None:
    assert play(FLASK, f"""
        aggregator.client.api.uninstall()
        @app.get("/")
        def home():
            aggregator.install()
            log("parent")
            if not os.fork():
                log("child")
                aggregator.report("child")
                aggregator.flush({PATIENCE})
                os._exit(0)
            os.wait()
            raise ValueError("parent")
        get("/")
    """) == {"parent": ["parent"], "child": ["child"], "outside": []}  # fmt: skip


@pytest.mark.long
def test_a_log_is_bounded_and_is_freed_with_its_request(play: Play) -> None:
    assert play(FLASK, """
        aggregator.install(log_lines=2)
        @app.get("/")
        def home():
            for number in range(5):
                log(number)
            raise ValueError("long")
        gc.disable()
        for _ in range(20):
            get("/signup/Ann")
        assert [each.text for each in gc.get_objects() if type(each).__name__ == "LogLine"] == ["start"]
        get("/")
    """) == {"long": ["3", "4"], "outside": ["start"]}  # fmt: skip


@pytest.mark.long
def test_overlapping_requests_of_fastapi_keep_their_lines(play: Play) -> None:
    found = play(FASTAPI, """
        WAYS = ("async", "sync", "stream", "background")
        together = asyncio.Barrier(2 * len(WAYS))

        async def child(name):
            log(f"task {name}")

        async def overlap(name: str):
            await asyncio.create_task(child(name))
            await together.wait()
            await asyncio.get_running_loop().run_in_executor(None, log, f"pool {name}")
            await together.wait()

        def end(name: str):
            log(f"end {name}")
            assert name == "Ann", name

        mounted = fastapi.FastAPI(dependencies=[fastapi.Depends(overlap)])
        app.mount("/shop", mounted)
        mounted.get("/sync/{name}")(end)

        @mounted.get("/async/{name}")
        async def at_once(name: str):
            end(name)

        @mounted.get("/stream/{name}")
        async def stream(name: str):
            return fastapi.responses.StreamingResponse(str(end(name)) for _ in range(1))

        @mounted.get("/background/{name}")
        async def later(name: str, tasks: fastapi.BackgroundTasks):
            tasks.add_task(end, name)

        async def visit(get):
            paths = [f"/shop/{way}/{name}" for way in WAYS for name in ("Ann", way)]
            await asyncio.gather(*map(get, paths), return_exceptions=True)

        asyncio.run(serve(visit))
    """)  # fmt: skip
    assert found.pop("outside") == ["start", "lifespan"]
    ways = ("async", "sync", "stream", "background")
    assert found == {way: [f"task {way}", f"pool {way}", f"end {way}"] for way in ways}


@pytest.mark.long
def test_garbage_that_fails_within_another_request_gets_none_of_its_lines(play: Play) -> None:
    assert play(FASTAPI, """
        kept = []

        class Broken:
            def __del__(self):
                raise ValueError("object")

        async def fail():
            raise ValueError("task")

        @app.get("/begin")
        async def begin():
            log("Bob")
            kept.extend([asyncio.create_task(fail()), Broken()])
            await asyncio.wait(kept[:1])

        @app.get("/collect")
        async def collect():
            log("Ann")
            kept.clear()
            gc.collect()

        async def visit(get):
            await get("/begin")
            await get("/collect")

        asyncio.run(serve(visit))
    """) == {"task": ["Bob"], "object": [], "outside": ["start", "lifespan"]}  # fmt: skip


@pytest.mark.parametrize("pool", ["solo", pytest.param("threads", marks=pytest.mark.long)])
@pytest.mark.long
def test_jobs_of_celery_keep_their_lines(play: Play, pool: str) -> None:
    assert play(f"""
        import celery
        from celery.contrib.testing.worker import start_worker
        app = celery.Celery("shop", broker="memory://")
        app.conf.broker_transport_options = {{"polling_interval": 0.01}}
        ended = threading.Semaphore(0)
        celery.signals.task_postrun.connect(lambda **_: ended.release(), weak=False)

        @app.task(name="pay")
        def pay(name):
            log(name)
            asyncio.run(asyncio.to_thread(log, "pool"))
            assert name == "Ann", name
            return name  # Celery logs it

        jobs = [pay.delay(name) for name in ("Ann", "Bob", "Ann")]
        with start_worker(app, pool="{pool}", loglevel="INFO", perform_ping_check=False):
            for _ in jobs:
                ended.acquire()
        pay.apply(["Ann"])
        pay.apply(["eager"])
    """) == {"Bob": ["Bob", "pool"], "eager": ["eager", "pool"], "outside": ["start"]}


@pytest.mark.long
def test_garbage_that_fails_within_another_request_does_not_get_its_route(tmp_path):
    program = START + FLASK + textwrap.dedent("""
        class Broken:
            def __del__(self):
                raise ValueError("object")

        kept = [Broken()]

        @app.get("/collect")
        def collect():
            kept.clear()
            raise ValueError("request")

        get("/collect")
    """) + END  # fmt: skip
    with FakeNode(tmp_path / "ingest.sock") as node:
        assert run(tmp_path, program).returncode == 0
        requests = {each["message"]: each["context"].get("request") for each in node.records}
    assert (requests["request"]["route"], requests["object"]) == ("/collect", None)


@pytest.mark.long
def test_coroutines_on_a_shared_event_loop_keep_the_lines_of_their_request(play):
    assert play(FLASK, """
        loop = asyncio.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()

        async def work(name):
            await asyncio.sleep(0)
            log(f"coroutine of {name}")
            if name == "Bob":
                aggregator.report("failed")

        @app.get("/pay/<name>")
        def pay(name):
            log(name)
            asyncio.run_coroutine_threadsafe(work(name), loop).result()
            return "fine"

        get("/pay/Ann")
        get("/pay/Bob")
    """) == {"failed": ["Bob", "coroutine of Bob"], "outside": ["start"]}  # fmt: skip
