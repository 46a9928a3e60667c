"""A real node delivers to a real ntfy and a real mail server on loopback: `python -m tests.compatibility.chat`.

`ntfy` and `mailpit` must be in PATH. `make compatibility-chat` installs them from conda-forge.
"""

import json
import socket
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

import httpx

from tests.fleet.machines import Machine, wait_for

EXPECTED = (
    "New error",
    "PaymentError",
    "für",
    "everyone",
    "service checkout",
    "release 1.4.2",
    f"on {socket.gethostname()[:30]}",
)


def free_addresses(count):
    with ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{each.getsockname()[1]}" for each in servers]


def get(address):
    try:
        return httpx.get(f"http://{address}", trust_env=False).raise_for_status().text
    except httpx.HTTPError:
        return ""


def main():
    ntfy, web, smtp = free_addresses(3)
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for command in (
            f"ntfy serve --listen-http {ntfy}",
            f"mailpit --disable-version-check --smtp-disable-rdns -l {web} -s {smtp}",
        ):
            server = subprocess.Popen(
                command.split(), cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
            )
            stack.enter_context(server)
            stack.callback(server.terminate)
        wait_for(lambda: get(f"{ntfy}/v1/health") and get(f"{web}/api/v1/messages"))

        machine = Machine(directory / "shop", stack)
        addresses = (
            f"ntfy://{ntfy}/errors?mode=private mailto://{smtp}?from=node@example.org&to=ops@example.org"
        )
        machine.environment["AGGREGATOR_NOTIFY_CHAT"] = addresses
        machine.found()
        machine.run(
            "report",
            "--type=PaymentError",
            "--service=checkout",
            "--release=1.4.2",
            "kein Geld für @everyone",
        )

        pushed = json.loads(wait_for(lambda: get(f"{ntfy}/errors/json?poll=1")))
        mail = json.loads(wait_for(lambda: get(f"{web}/api/v1/message/latest")))
        for name, subject, text in (
            ("ntfy", pushed["title"], pushed["message"]),
            ("mailpit", mail["Subject"], mail["Text"]),
        ):
            print(f"{name} received: {subject}\n{text.strip()}\n")
            assert all(part in " ".join(text.split()) for part in EXPECTED), f"expected {EXPECTED}"
            assert "@everyone" not in subject + text
        print(machine.run("notify", "--test"))


if __name__ == "__main__":
    main()
