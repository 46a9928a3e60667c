"""Each function runs one server on loopback with Debian's log format, and provokes three faults among ordinary work."""

import os
import shutil
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import httpx

from tests.fleet.founding import HOST, reserve
from tests.fleet.machines import wait_for

SECONDS = 60
ENVIRONMENT = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}
NGINX = """
daemon off;
pid {folder}/pid;
error_log {log};
events {{}}
http {{
    access_log off;
    {temporary}
    server {{
        listen {host}:{port};
        server_name _;
        root {folder};
        client_max_body_size 1k;
        location /health {{ return 200; }}
        location /api/ {{ proxy_pass http://{host}:{closed}; }}
    }}
}}
"""


class Expected(NamedTuple):
    title: str  # a part of it
    times: int
    shown: str = ""  # in its issue
    hidden: tuple[str, ...] = ()  # statements and rows of other entries


def run(*command, check=True, **options) -> str:
    options |= {"env": ENVIRONMENT, "timeout": SECONDS}
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, **options)
    assert not (check and done.returncode), done
    return done.stdout


@contextmanager
def serving(*command, **options):
    with subprocess.Popen(list(map(str, command)), env=ENVIRONMENT, **options) as server:
        try:
            yield
        finally:
            server.terminate()


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def run_postgresql(folder: Path, log: Path, reserved: ExitStack) -> list[Expected]:
    port, options = reserve(reserved), {"cwd": folder}
    if os.getuid() == 0:  # PostgreSQL refuses root
        shutil.chown(folder, "nobody")
        options["user"] = "nobody"
    run("initdb", "--no-sync", "--auth=trust", "--username=shop", "data", **options)
    settings = [
        f"--listen_addresses={HOST}",
        f"--port={port}",
        "--unix_socket_directories=",
        "--log_line_prefix=%m [%p] %q%u@%d ",
        "--log_timezone=Europe/Berlin",
    ]

    def ask(*statements, database="postgres"):
        commands = (f"--command={each}" for each in statements)
        run("psql", "-X", "-h", HOST, "-p", port, "-U", "shop", *commands, database, check=False)

    with log.open("ab") as output, serving("postgres", "-Ddata", *settings, stderr=output, **options):
        wait_for(lambda: "ready to accept connections" in log.read_text())
        ask("create table customers (name text primary key)", "insert into customers values ('Quimby')")
        ask("set log_min_duration_statement = 0", "select 'ERROR: none',\n 1 as salary")
        for number in range(4):
            ask("insert into customers values ('Quimby')")
            ask(f"select {number} / 0\n  as basket_share", "commit", "checkpoint")
            ask("select 1", database="archive")
    return [
        Expected("duplicate key value", 4, "insert into customers", ("salary", "basket_share")),
        Expected("division by zero", 4, "basket_share", ("salary", "Quimby")),
        Expected("does not exist", 4, "archive", ("salary", "Quimby", "basket_share")),
    ]


def run_nginx(folder: Path, log: Path, reserved: ExitStack) -> list[Expected]:
    port, closed, config = reserve(reserved), reserve(reserved), folder / "nginx.conf"
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = " ".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds)
    text = NGINX.format(folder=folder, log=log, temporary=temporary, host=HOST, port=port, closed=closed)
    config.write_text(("user nobody nogroup;" if os.getuid() == 0 else "") + text)
    with (
        serving("nginx", "-e", log, "-c", config),
        httpx.Client(base_url=f"http://{HOST}:{port}", trust_env=False, timeout=SECONDS) as client,
    ):
        wait_for(lambda: is_listening(port))
        for number in range(4):
            headers = {"Referer": "http://localhost/basket"} if number % 2 else {}  # adds a field
            assert client.get("/health").status_code == 200
            assert client.get(f"/api/orders/{number}", headers=headers).status_code == 502
            assert client.get("/logo.png", headers=headers).status_code == 404
            assert client.post("/upload", content=bytes(2000 + number)).status_code == 413
    return [
        Expected("connect() failed", 4, "/api/orders/"),
        Expected("open()", 4, "logo.png"),
        Expected("too large body", 4, "/upload"),
    ]


def run_redis(folder: Path, log: Path, reserved: ExitStack) -> list[Expected]:
    port, closed, data = reserve(reserved), reserve(reserved), folder / "data"
    data.mkdir()

    def ask(*words):
        return run("redis-cli", "-h", HOST, "-p", port, *words)

    with serving(
        "redis-server", "--bind", HOST, "--port", port, "--dir", data, "--logfile", log, "--save", ""
    ):
        wait_for(lambda: is_listening(port))
        ask("set", "basket", "3")
        data.rmdir()
        for _ in range(4):
            ask("save")
            ask("bgrewriteaof")
        ask("replicaof", HOST, closed)
        wait_for(lambda: log.read_text().count("Connection refused") >= 2)  # it tries once a second
        ask("replicaof", "no", "one")
    return [
        Expected("Failed opening the temp RDB file", 4),
        Expected("append-only dir", 4),
        Expected("Error condition on socket for SYNC", log.read_text().count("Connection refused")),
    ]


SERVERS = {"postgresql": run_postgresql, "nginx": run_nginx, "redis": run_redis}
