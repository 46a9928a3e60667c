"""Starts `aggregator follow --pods` outside of a pod, for an API server on loopback."""

import sys

from tests.integration.scripted import certificate

NAMESPACE = "work"
_READER = """
import sys
from aggregator.reporters.follow.command import main
from aggregator.reporters.pods import api
api.ACCOUNT = sys.argv[1]
sys.exit(main(["--pods"]))
"""


def make_account(folder):
    """Write a service account without its token. Its `ca.crt` is also the server's certificate and key."""
    certificate(folder).rename(folder / "ca.crt")
    (folder / "namespace").write_text(NAMESPACE)


def make_command(account, port):
    variables = "KUBERNETES_SERVICE_HOST=127.0.0.1", f"KUBERNETES_SERVICE_PORT={port}"
    return ["env", *variables, sys.executable, "-c", _READER, str(account)]
