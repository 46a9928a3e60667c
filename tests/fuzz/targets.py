"""All targets by name, with their seeds. Hypothesis and atheris use the same functions."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from tests.fuzz import ingest, issues, nodes, otlp, output, publishing, requests, settings

KEPT = Path(__file__).parent / "kept"


class Target(NamedTuple):
    run: Callable[[bytes], None]  # raises if a law is broken
    seeds: tuple[bytes, ...]


TARGETS: Mapping[str, Target] = {
    "conversation": Target(ingest.conversation, tuple(b"\xff" + seed for seed in ingest.SEEDS)),
    "event": Target(ingest.event, ingest.EVENTS),
    "otlp": Target(otlp.batch, otlp.BATCHES),
    "output": Target(output.output, output.SEEDS),
    "spool": Target(ingest.spool, ingest.SEEDS),
    "page": Target(nodes.page, nodes.PAGES),
    "gossip": Target(nodes.gossip, nodes.GOSSIP),
    "question": Target(nodes.question, nodes.ASKED),
    "answers": Target(nodes.answers, nodes.ANSWERED),
    "chain": Target(nodes.chain, nodes.CHAINS),
    "token": Target(nodes.token, nodes.TOKENS),
    "body": Target(issues.body, issues.BODIES),
    "publishing": Target(publishing.text, publishing.SEEDS),
    "claim": Target(issues.claim, issues.CLAIMS),
    "configuration": Target(settings.configuration, settings.TOML),
    "request": Target(requests.request, requests.REQUESTS),
}


def kept(name: str) -> list[Path]:
    """The inputs that once broke a target."""
    return sorted((KEPT / name).glob("*"))
