"""The state that a light node reports to systemd. It needs none of the control server's modules."""

import structlog

from aggregator.base.text import plural
from aggregator.cluster.light.trouble import BUSY
from node.api.schemas.status import NOT_JOINED, Reloaded
from node.api.services import LightServices
from node.config import ConfigError
from node.config.live import needs_restart

log = structlog.get_logger("node")

CUT_OFF = "this machine's errors do not reach the fleet"


class LightState:
    def __init__(self, services: LightServices) -> None:
        self._services = services

    def summary_line(self) -> str:
        """The state of the node for `systemctl status`."""
        if trouble := self._services.context.store.trouble:
            return f"not accepting errors: {trouble}"
        causes = [cause for cause, _ in find_troubles(self._services)]
        errors = plural(self._services.known.ledger.count_groups(), "error")
        return "; ".join(["light node", errors, *causes[:1]])

    async def reload(self) -> Reloaded:
        """Raises `ConfigError`; then the old settings stay."""
        settings = self._services.context.settings
        try:
            changed = settings.reload()
        except ConfigError as error:
            log.error(
                "could not reload the settings; keeping the old ones", reason=str(error), asked=True
            )
            raise
        for warning in settings.loaded.warnings:
            log.warning("settings", reason=warning)
        log.info("reloaded the settings", changed=changed)
        return Reloaded(changed, [key for key in changed if needs_restart(key)])


def find_troubles(services: LightServices) -> list[tuple[str, str]]:
    """The cause and the remedy for all that keeps errors from the fleet."""
    troubles = [(f"{NOT_JOINED}: {cause}", remedy) for cause, remedy in services.joiner.troubles()]
    if services.sender and (found := services.sender.status()).trouble:
        cause, remedy = found.trouble
        # while nothing waits, the last call may be long ago
        is_cut_off = found.waiting and found.trouble != BUSY
        troubles.append((f"{CUT_OFF}: {cause}" if is_cut_off else cause, remedy))
    return troubles
