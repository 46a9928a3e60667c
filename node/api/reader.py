"""What all queries of the control socket read from."""

from aggregator.state import machine_name
from node.api.errors.index import ErrorIndex
from node.api.services import Services


class Reader:
    def __init__(self, services: Services) -> None:
        self._services = services
        self._known, self._state = services.known, services.known.shared
        self._clock, self._settings = services.context.clock, services.context.settings
        self._store, self._cluster = services.context.store, services.cluster
        self._issues, self._github = services.issues, services.issues.github
        self._errors = ErrorIndex(services)
        self._started = self._clock.now()

    def _machine(self, peer: str) -> str:
        return machine_name(self._state, peer)
