"""Installs npm packages once, and hands copies to the sandbox.

The check of a fix runs three times, and each `npm install` of a test runner takes about ten seconds of CPU time.
"""

import json
import socketserver
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

INSTALL = "npm install --prefer-offline --no-audit"


@contextmanager
def serve_installed(packages):
    """Yields a shell command that has the effect of `npm install`. It fetches `node_modules` over loopback.

    The second value has the variables that let the sandbox reach the server.
    """
    archive = _install(json.dumps({"devDependencies": packages}))

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            # The node first connects only to see that the port is in use.
            with suppress(ConnectionError):
                self.request.sendall(archive)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            port = server.server_address[1]
            yield (
                f"bash -c 'cat </dev/tcp/127.0.0.1/{port} | tar x'",
                {"PACKAGES": f"http://127.0.0.1:{port}"},
            )
        finally:
            server.shutdown()


@cache
def _install(manifest):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "package.json").write_text(manifest)
        subprocess.run(INSTALL.split(), cwd=folder, check=True)
        return subprocess.check_output(["tar", "c", "node_modules"], cwd=folder)
