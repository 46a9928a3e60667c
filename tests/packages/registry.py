"""Stands in for PyPI and npm, for the real installers in the sandbox.

The server on loopback acts as the operator's outgoing proxy. So an installer must use the node's own proxy, as it does
for a public registry, and a request for any other host fails even on a machine that has a network.
"""

import hashlib
import io
import json
import tarfile
from contextlib import contextmanager
from pathlib import Path

from packaging.utils import canonicalize_name

from tests.fleet.package_index import serve_files
from tests.packages import find_node_modules, find_wheels

HOST = "packages.test"
_VARIABLES = {
    "PIP_INDEX_URL": f"http://{HOST}/simple",
    "PIP_TRUSTED_HOST": HOST,
    "UV_DEFAULT_INDEX": f"http://{HOST}/simple",
    "npm_config_registry": f"http://{HOST}/npm/",
    "npm_config_audit": "false",
    "npm_config_update_notifier": "false",
    "YARN_NPM_REGISTRY_SERVER": f"http://{HOST}/npm",
    "YARN_UNSAFE_HTTP_WHITELIST": HOST,
}


@contextmanager
def serve_registry(files=None):
    """Yields the variables for `pulls.environment`. The registry has the fetched wheels, and these `files` by path."""
    with serve_files(lambda path: (files or {}).get(path) or _find_python_file(path)) as url:
        yield _VARIABLES | {"http_proxy": url, "https_proxy": url}


def _find_python_file(path):
    match Path(path).parts:
        case "/", "simple", name:
            found = (each.name for each in find_wheels().iterdir())
            found = (each for each in found if canonicalize_name(each.partition("-")[0]) == name)
            return "".join(f'<a href="/wheels/{each}">{each}</a>' for each in found).encode() or None
        case "/", "wheels", name:
            return (find_wheels() / name).read_bytes()
    return None


def publish_npm(name, releases):
    """Returns the registry's files for one package. A release is a date and a directory, and the newest comes last."""
    files, versions, dates = {}, {}, {}
    for date, directory in releases:
        manifest = json.loads((directory / "package.json").read_text())
        version, archive = manifest["version"], io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as tar:
            tar.add(directory, "package")
        path = f"/npm/{name}/-/{name.rpartition('/')[2]}-{version}.tgz"
        files[path], dates[version] = archive.getvalue(), f"{date}T00:00:00.000Z"
        dist = {"tarball": f"http://{HOST}{path}", "shasum": hashlib.sha1(files[path]).hexdigest()}
        versions[version] = manifest | {"dist": dist}
    page = {"name": name, "dist-tags": {"latest": version}, "versions": versions, "time": dates}
    return files | {f"/npm/{name}": json.dumps(page).encode()}


def publish_fetched(*names):
    """Returns the registry's files for these packages of `tests/packages/yarn`, which have no dependencies."""
    modules = find_node_modules("packages/yarn")
    published = (publish_npm(name, [("2020-01-01", modules / name)]) for name in names)
    return {path: content for files in published for path, content in files.items()}
