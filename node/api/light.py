"""The answers of a light node: its own errors, and how far they have reached the fleet."""

from collections.abc import Awaitable, Callable

import structlog
from msgspec.structs import replace

from aggregator.cluster.light.trouble import BUSY
from aggregator.issues.triage.orders import read_issue_name
from aggregator.text import plural, rfc3339
from node.api.errors.index import OwnErrors, UnknownNameError
from node.api.errors.queries import NEARBY, ErrorList
from node.api.errors.search import Matches, Selection
from node.api.fleet.own_status import read_own_status
from node.api.metrics import Add, CommonMetrics
from node.api.refusals import LightNodeError
from node.api.schemas.errors import Detail, ErrorFilter, Listed
from node.api.schemas.occurrences import OccurrenceFilter
from node.api.schemas.status import NOT_JOINED, DeliveryStatus, Finding, Reloaded, Status
from node.api.services import LightServices
from node.config import ConfigError
from node.config.live import needs_restart

log = structlog.get_logger("node")

CUT_OFF = "this machine's errors do not reach the fleet"


class LightAnswers(ErrorList):
    """`doctor` runs the checks of that command."""

    def __init__(self, services: LightServices, doctor: Callable[[], Awaitable[list[Finding]]]) -> None:
        super().__init__(services, OwnErrors(services))
        self.doctor = doctor
        self._services, self._started = services, self._clock.now()

    def make_refusal(self) -> LightNodeError:
        return LightNodeError(read_deliveries(self._services).holder, self._services.seeds)

    async def status(self) -> Status:
        own = read_own_status(self._services, self._started)
        troubles = [f"{cause}. To fix it: {remedy}" for cause, remedy in find_troubles(self._services)]
        return replace(
            own,
            warnings=own.warnings + troubles,
            listed=Listed(self._known.ledger.count_groups(), 0),
            deliveries=read_deliveries(self._services),
        )

    def summary_line(self) -> str:
        """The state of the node for `systemctl status`."""
        if self._store.trouble:
            return f"not accepting errors: {self._store.trouble}"
        causes = [cause for cause, _ in find_troubles(self._services)]
        return "; ".join(["light node", plural(self._known.ledger.count_groups(), "error"), *causes[:1]])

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

    async def show(self, name: str, listed: OccurrenceFilter = NEARBY, *, brief: bool = False) -> Detail:
        if read_issue_name(name):
            raise self.make_refusal()
        try:
            return await super().show(name, listed, brief=brief)
        except UnknownNameError as error:
            raise UnknownNameError(f"{error}. A light node has only its own errors") from None

    async def _select(self, wanted: ErrorFilter, *, folded: bool) -> tuple[Selection, Matches]:
        if wanted.state not in ("", self._index.usual.state):
            raise self.make_refusal()
        return await super()._select(wanted, folded=folded)


class LightMetrics(CommonMetrics):
    def __init__(self, services: LightServices) -> None:
        super().__init__(services)
        self._services = services

    def _add_role(self, add: Add) -> None:
        sender, found = self._services.sender, read_deliveries(self._services)
        add("light", 1)
        add("delivery_time_seconds", sender.status().last_call if sender else 0)
        add("undelivered", found.waiting, "waiting")
        add("undelivered", found.uncopied, "uncopied")
        add("undelivered", found.lost, "lost")
        add("full_nodes", found.reachable, "reachable")
        add("full_nodes", found.full_nodes - found.reachable, "unreachable")


def read_deliveries(services: LightServices) -> DeliveryStatus:
    if services.sender is None:
        return DeliveryStatus(waiting=sum(services.known.ledger.severities()))
    found = services.sender.status()
    return DeliveryStatus(
        last_call=rfc3339(found.last_call) if found.last_call else "",
        holder=found.holder,
        waiting=found.waiting,
        uncopied=found.uncopied,
        lost=found.lost,
        full_nodes=found.full_nodes,
        reachable=found.reachable,
    )


def find_troubles(services: LightServices) -> list[tuple[str, str]]:
    """The cause and the remedy for all that keeps errors from the fleet."""
    troubles = [(f"{NOT_JOINED}: {cause}", remedy) for cause, remedy in services.joiner.troubles()]
    if services.sender and (found := services.sender.status()).trouble:
        cause, remedy = found.trouble
        # while nothing waits, the last call may be long ago
        is_cut_off = found.waiting and found.trouble != BUSY
        troubles.append((f"{CUT_OFF}: {cause}" if is_cut_off else cause, remedy))
    return troubles
