"""A package index on loopback, so that no test needs the internet."""

import io
import zipfile
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager
from html import escape
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from urllib.parse import unquote, urlsplit

# Only this form of a page tells pip the dates of releases.
_JSON_PAGE = "application/vnd.pypi.simple.v1+json"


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
    with serve_files(files.get) as url:
        yield f"{url}/simple"


@contextmanager
def serve_files(find: Callable[[str], bytes | None]) -> Generator[str]:
    """The address of a web server that asks `find` for the content of each path. It also answers as a proxy."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            content = find(unquote(urlsplit(self.path).path))
            self.send_response(200 if content is not None else 404)
            is_json = content is not None and content.startswith(b"{")
            self.send_header("Content-Type", _JSON_PAGE if is_json else "text/html")
            self.send_header("Content-Length", str(len(content or b"")))
            self.end_headers()
            if content and self.command == "GET":
                self.wfile.write(content)

        def do_HEAD(self) -> None:
            self.do_GET()

        def do_CONNECT(self) -> None:
            """Yarn asks for a tunnel even without TLS. That tunnel leads to this server."""
            self.close_connection = not self.path.endswith(":80")
            self.send_response(403 if self.close_connection else 200)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            """Be quiet."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
