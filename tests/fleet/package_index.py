"""A package index on loopback, so that no test needs the internet."""

import io
import zipfile
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from html import escape
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread


def wheel(name: str, version: str, module: str | Path, code: str = "", metadata: str = "") -> bytes:
    """A package with one module, or with the program at this path."""
    info = f"{name}-{version}.dist-info"
    files = {
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{metadata}",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/RECORD": "",
    }
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", strict_timestamps=False) as archive:
        if isinstance(module, Path):
            archive.write(module, f"{name}-{version}.data/scripts/{module.name}")
        else:
            archive.writestr(f"{module}.py", code)
        for path, text in files.items():
            archive.writestr(path, text)
    return buffer.getvalue()


@contextmanager
def package_index(
    packages: Mapping[str, tuple[str, str | Path]], *further: tuple[str, ...]
) -> Generator[str]:
    """The address of an index with these packages: by name, the version and the module.

    `further`: more releases, each as the arguments of `wheel`.
    """
    files = dict[str, bytes]()
    for name, version, *rest in (*((name, *each) for name, each in packages.items()), *further):
        file, page = f"{name}-{version}-py3-none-any.whl", f"/simple/{name.lower()}/"
        files[f"/{file}"] = wheel(name, version, *rest)
        python = escape(str(rest[-1]).partition("Requires-Python: ")[2])
        link = f'<a href="/{file}" data-requires-python="{python}">{file}</a>'
        files[page] = files.get(page, b"") + link.encode()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            content = files.get(self.path)
            self.send_response(200 if content is not None else 404)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(content or b"")

        def log_message(self, format: str, *args: object) -> None:
            """Be quiet."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/simple"
        finally:
            server.shutdown()
