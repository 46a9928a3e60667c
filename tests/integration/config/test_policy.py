"""The conversion of the configuration into the policy of the domain."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.counts.tally import NAME_BYTES
from node.config import Config
from node.config.live import policy_of, settings_of
from node.config.schema import Filing
from node.config.values import Duration
from node.ingest import messages
from node.ingest.known_errors import KnownErrors


@pytest.mark.parametrize(
    ("age", "deadline", "gap"),
    [(600.0, 20.0, 120.0), (60.0, 20.0, 60.0), (6.0, 2.0, 6.0)],
)
def test_shorter_takeover_age_shortens_dependent_times(age: float, deadline: float, gap: float) -> None:
    settings = settings_of(Config(filing=Filing(takeover_age=Duration(age))), "alice", "bot", b"k" * 32)
    assert (settings.create_deadline, settings.relist_gap) == (deadline, gap)
    assert settings.takeover_age > 2 * settings.create_deadline


def test_services_with_long_names_are_distinguished_and_use_their_own_repositories() -> None:
    long = "team-payments-production-europe-west-checkout-worker-"
    config = Config()
    config = replace(
        config, github=replace(config.github, repository="acme/rest", routes={f"{long}1": "acme/a"})
    )
    repeats = KnownErrors()
    filed: dict[str, str] = {}
    for service in (f"{long}1", f"{long}2"):
        body = msgspec.json.encode({"message": "m", "service": service})
        seen = repeats.find(messages.decode_json(body), memoryview(body), json=True, user=0).template
        assert len(seen.service.encode()) == NAME_BYTES
        filed[service] = policy_of(config).repository_of(seen.service)
    assert filed == {f"{long}1": "acme/a", f"{long}2": "acme/rest"}
