"""A real SDK reports over TLS through a real nginx, which has the settings of docs/reference/sdks.md."""

import os
import re
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from node.ingest.sentry import load_key
from tests.compatibility.servers.faults import is_listening, run, serving
from tests.fleet.founding import HOST, reserve
from tests.fleet.harness import ROOT, DaemonProcess
from tests.fleet.machines import wait_for

PROGRAM = """
import sys, sentry_sdk
sentry_sdk.init(sys.argv[1], ca_certs=sys.argv[2], shutdown_timeout=30)
sentry_sdk.capture_exception(KeyError("flour"))
"""


def write_config(folder: Path, outer: int, inner: int) -> Path:
    (server,) = re.findall(r"(?s)```nginx\n(.*?)```", (ROOT / "docs/reference/sdks.md").read_text())
    server = server.replace("listen 443", f"listen {HOST}:{outer}").replace("/etc/ssl", str(folder))
    server = server.replace("127.0.0.1:9466", f"{HOST}:{inner}")
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = " ".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds)
    user = "user nobody nogroup;" if os.getuid() == 0 else ""
    config = folder / "nginx.conf"
    config.write_text(
        f"{user} daemon off; pid {folder}/pid; events {{}} http {{ access_log off; {paths} {server} }}"
    )
    return config


def main() -> None:
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder, outer, inner = Path(name), reserve(stack), reserve(stack)
        certificate = folder / "errors.crt"
        subject = ("-subj", "/CN=errors", "-addext", f"subjectAltName=IP:{HOST}")
        files = ("-out", certificate, "-keyout", folder / "errors.key")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, *files)
        node = stack.enter_context(
            DaemonProcess(folder, f'[sentry]\nremote_listen = "{HOST}:{inner}"\n')
        )
        stack.enter_context(
            serving("nginx", "-e", folder / "log", "-c", write_config(folder, outer, inner))
        )
        wait_for(lambda: is_listening(outer) and is_listening(inner))
        for key in (load_key(folder / "state"), "wrong"):
            run(sys.executable, "-c", PROGRAM, f"https://{key}@{HOST}:{outer}/mill/1", certificate)
        assert list(node.counts().values()) == [1], node.counts()
    print("nginx as a proxy: the event with the key arrived, and the other one did not")


if __name__ == "__main__":
    main()
