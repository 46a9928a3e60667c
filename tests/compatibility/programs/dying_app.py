"""Its requests hang, kill their worker, or signal the master."""

import os
import resource
import signal
import time

from flask_app import app
from uvicorn.middleware.wsgi import WSGIMiddleware

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


@app.get("/export")
def export():
    time.sleep(600)


@app.get("/watched")
def watched():
    if os.environ.get("SENTRY_DSN"):
        export()
    import aggregator

    with aggregator.expect_progress("1s"):
        export()


@app.get("/die/<name>")
def die(name):
    signal.raise_signal(signal.Signals[name])


@app.get("/reload")
def reload():
    os.kill(os.getppid(), signal.SIGHUP)
    return "reloading"


async def asgi(scope, receive, send):
    if scope.get("path") == "/export":
        export()  # This blocks the event loop.
    await WSGIMiddleware(app)(scope, receive, send)
