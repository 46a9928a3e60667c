"""Every metric: its name, its meaning and its text form for Prometheus.

Each text is the metric's documentation: `/metrics` prints it. Labels have a bounded number of values. Senders choose
only the names of services, and further ones are counted together.
"""

import socket
import threading
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Literal, NamedTuple

import trio
from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from aggregator import __version__
from node.api.services import CommonServices, Services
from node.http_server import BadRequest, HttpServer, Request, Response
from node.identity import remedy_for_copy
from node.store import StoreError

PORT_CONNECTIONS = 8
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
PREFIX = "error_aggregator_"


class Kind(NamedTuple):
    """`labels`: in the order in which values are given."""

    kind: Literal["counter", "gauge"]
    text: str
    labels: tuple[str, ...] = ()


METRICS: Mapping[str, Kind] = {
    # reports of programs
    "records": Kind("counter", "Records that programs reported."),
    "records_repeated": Kind("counter", "Records that came again and were not counted again."),
    "records_refused": Kind("counter", "Records that the node refused.", ("service", "reason")),
    "errors_dropped": Kind("counter", "Errors that programs dropped: queue full or node down.", ("service",)),
    "connections": Kind("counter", "Connections to the ingest socket."),
    "connections_ended": Kind("counter", "Connections closed by the node.", ("reason",)),
    "datagrams": Kind("counter", "Datagrams received."),
    "spool_files": Kind("counter", "Spool files read."),
    "spool_files_refused": Kind("counter", "Spool files removed as invalid."),
    "batches": Kind("counter", "Batches of records stored."),
    "batches_failed": Kind("counter", "Batches of records that the node could not store. Clients send them again."),
    "sessions": Kind("gauge", "Client sessions in memory."),
    "errors": Kind("gauge", "Different errors that occurred within the lookback."),
    "signatures": Kind("gauge", "The old name of `errors`."),
    "roots": Kind("gauge", "Groups that occurred within the lookback."),
    "pages": Kind("gauge", "Pages of counts from all nodes."),
    "commits": Kind("counter", "Database transactions."),
    "database_bytes": Kind("gauge", "Used database space in bytes."),
    # the other nodes
    "members": Kind("gauge", "Nodes in the fleet by state: here, away, left or unknown.", ("state",)),
    "links": Kind("gauge", "Connections to other nodes."),
    "dials": Kind("counter", "Attempts to connect to a node: reached or failed.", ("outcome",)),
    "network_rebuilt": Kind("counter", "Restarts of the network stack."),
    "copied": Kind("gauge", "1 if another machine has used this node's key."),
    "settled": Kind("gauge", "1 if this node knows the fleet well enough to create issues."),
    "lag_seconds": Kind("gauge", "Longest time since the last sync with a neighbour. Up to 30 is normal while idle."),
    "gossip_messages": Kind("counter", "Gossip messages, sent or received.", ("direction",)),
    "gossip_bytes": Kind("counter", "Bytes of gossip that the node sent."),
    "gossip_lost": Kind("counter", "Messages lost because an incoming or outgoing queue was full.", ("place",)),
    "sync_exchanges": Kind("counter", "Syncs: compared, answered, unreachable or nonsense.", ("outcome",)),
    "sync_pages": Kind("counter", "Pages fetched from neighbours."),
    "sync_bytes": Kind("counter", "Bytes that the node fetched from neighbours because gossip had lost them."),
    "refused": Kind("counter", "Messages from other nodes that this node refused.", ("reason",)),
    "light_machines": Kind("gauge", "Light machines that this full node knows."),
    "light_machines_last_error_seconds": Kind("gauge", "Unix time of the last error on these machines, or 0."),
    "light_machines_lost": Kind("gauge", "Occurrences that expired on these machines before a full node had them."),
    "light_requests": Kind("counter", "Requests that light nodes sent to this full node."),
    "light_requests_uncopied": Kind("counter", "Those that it stored, but could not copy to a neighbour."),
    # a light node
    "light": Kind("gauge", "1 if this is a light node."),
    "delivery_time_seconds": Kind("gauge", "Unix time of the last call that a full node answered, or 0."),
    "undelivered": Kind("gauge", "Occurrences by state: waiting, uncopied or lost.", ("state",)),
    "full_nodes": Kind("gauge", "Full nodes that this light node knows: reachable or unreachable.", ("state",)),
    # filing
    "filing_enabled": Kind("gauge", "1 if the settings and the token allow this node to create issues."),
    "candidate": Kind("gauge", "1 for each repository in which this node may create issues.", ("repository",)),
    "outcomes": Kind("counter", "Results of creating or updating issues, one per error and run.", ("reason",)),
    "unfiled": Kind("gauge", "Errors that are due and have no issue, by the reason from the last run.", ("reason",)),
    "bundle_time_seconds": Kind("gauge", "Unix time of the last check for errors that need an issue, or 0."),
    "claims": Kind("counter", "Claim attempts by result.", ("outcome",)),
    "github_calls": Kind("counter", "Calls to GitHub."),
    "github_writes": Kind("counter", "Attempts to write to GitHub.", ("action", "outcome")),
    "github_waiting_seconds": Kind("gauge", "Time until GitHub's rate limit allows calls again."),
    "github_failures": Kind("counter", "Failed calls to GitHub.", ("kind",)),
    "github_remaining": Kind("gauge", "Calls remaining in GitHub's rate limit.", ("resource",)),
    "github_limit": Kind("gauge", "GitHub's rate limit.", ("resource",)),
    # workflows
    "ci_red_since_seconds": Kind("gauge", "Unix time since which a workflow is red, or 0.", ("repository", "workflow")),
    "ci_success_ratio": Kind("gauge", "Share of green runs among the last 120.", ("repository", "workflow")),
    "ci_flaky_ratio": Kind("gauge", "Share of flaky runs among the last 120.", ("repository", "workflow")),
    "ci_duration_seconds": Kind("gauge", "Median duration of a green run.", ("repository", "workflow")),
    "ci_time_to_green_seconds": Kind("gauge", "Median time from red to green.", ("repository", "workflow")),
    # notifications
    "events": Kind("counter", "Events for notifications.", ("kind",)),
    "events_dropped": Kind("counter", "Events left out of a full notification."),
    "notifications": Kind("counter", "Notifications by result.", ("target", "outcome")),
    # this node
    "queue_length": Kind("gauge", "Length of each queue.", ("queue",)),
    "loop_delay_seconds": Kind("gauge", "Longest delay of the event loop within the last minute."),
    "tasks": Kind("gauge", "Tasks in the event loop."),
    "threads": Kind("gauge", "Threads in the node process."),
    "start_time_seconds": Kind("gauge", "Start time of this node in Unix seconds."),
    "build": Kind("gauge", "Always 1. The label holds the version.", ("version",)),
}  # fmt: skip

# Counter of ingest: value of the label `reason` of `connections_ended`.
ENDED = {
    "busy": "busy",
    "full": "full",
    "slow": "slow",
    "storage": "storage",
    "ended": "sent",
}
# Counter of sync: value of the label `outcome` of `sync_exchanges`.
EXCHANGES = {
    "compared": "compared",
    "answered": "answered",
    "unanswered": "unreachable",
    "bad_answers": "nonsense",
}


class Families(Collector):
    def __init__(self) -> None:
        self._families: dict[str, CounterMetricFamily | GaugeMetricFamily] = {}
        for name, kind in METRICS.items():
            family = CounterMetricFamily if kind.kind == "counter" else GaugeMetricFamily
            self._families[name] = family(PREFIX + name, kind.text, labels=kind.labels)

    def add(self, name: str, value: float, *labels: str) -> None:
        """Raises `KeyError` if the name is not in `METRICS`."""
        self._families[name].add_metric(labels, value)

    def collect(self) -> Iterator[Metric]:
        yield from self._families.values()

    def text(self) -> bytes:
        registry = CollectorRegistry(auto_describe=False)
        ProcessCollector(registry=registry)
        registry.register(self)
        return generate_latest(registry)


Add = Callable[..., None]


class CommonMetrics(ABC):
    """Reads the numbers of the running node when somebody asks for them."""

    def __init__(self, services: CommonServices) -> None:
        self._common = services
        self._started = services.context.clock.now()

    async def serve(
        self, listening: socket.socket, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Answer `GET /metrics` on a port until cancelled, and then close it."""
        await HttpServer(self._answer, PORT_CONNECTIONS).run(listening, task_status)

    async def _answer(self, request: Request) -> Response:
        if (request.method, request.path) != ("GET", "/metrics"):
            raise BadRequest(404, "this port only answers GET /metrics")
        try:
            async with request.take_turn():
                return Response(200, await self.exposition(), {"Content-Type": CONTENT_TYPE})
        except StoreError as error:
            raise BadRequest(507, str(error)) from None

    async def exposition(self) -> bytes:
        """The text that Prometheus reads."""
        services, families = self._common, Families()
        add = families.add
        ledger, store = services.known.ledger, services.context.store
        for name in ("errors", "signatures"):
            add(name, ledger.count_signatures())
        add("roots", len(ledger.groups()))
        add("pages", ledger.archive.count_pages())
        add("commits", store.commits)
        add("copied", bool(remedy_for_copy(store.path.parent)))
        add("database_bytes", await store.size())
        add("loop_delay_seconds", services.loop.worst)
        add("tasks", trio.lowlevel.current_statistics().tasks_living)
        add("threads", threading.active_count())
        add("start_time_seconds", self._started)
        add("build", 1, __version__)
        self._add_ingest(add)
        self._add_role(add)
        return families.text()

    def _add_ingest(self, add: Add) -> None:
        counters = self._common.ingest.statistics()
        for name in (
            "records",
            "records_repeated",
            "connections",
            "datagrams",
            "spool_files",
            "spool_files_refused",
            "batches",
            "sessions",
        ):
            add(name, counters[name])
        add("batches_failed", counters["failed_batches"])
        add("queue_length", counters["records_waiting"], "ingest")
        for name, reason in ENDED.items():
            add("connections_ended", counters[name], reason)
        for (service, reason), loss in self._common.ingest.losses.items():
            if reason == "dropped":
                add("errors_dropped", loss.count, service)
            else:
                add("records_refused", loss.count, service, reason)

    @abstractmethod
    def _add_role(self, add: Add) -> None: ...


class Metrics(CommonMetrics):
    """The metrics of a full node."""

    def __init__(self, services: Services) -> None:
        super().__init__(services)
        self._services = services

    def _add_role(self, add: Add) -> None:
        from node import features  # a light node does without

        cluster = self._services.cluster
        add("light", 0)
        add("settled", cluster.election.is_synced() if cluster else True)
        self._add_cluster(add)
        self._add_filing(add)
        self._add_notifications(add)
        for measure in features.METRICS:
            measure(self._services, add)

    def _add_cluster(self, add: Add) -> None:
        cluster, elapsed = self._services.cluster, self._services.context.clock.elapsed()
        if cluster is None:
            return
        replica, network = cluster.replica, cluster.network.statistics()
        heard = replica.roster.latest([replica.peer, *replica.peers.seen], only=True)
        states = Counter(replica.peers.state(peer, elapsed) for peer in heard if peer != replica.peer)
        states += Counter(unknown=replica.roster.count_members() - len(heard))
        for state, count in states.items():
            add("members", count, state)
        light = replica.state.light.totals()
        add("light_machines", light.machines)
        add("light_machines_last_error_seconds", light.last_error)
        add("light_machines_lost", light.lost)
        add("light_requests", cluster.light.counts["requests"])
        add("light_requests_uncopied", cluster.light.counts["uncopied"])
        add("links", network.links)
        add("lag_seconds", max((elapsed - at for at in cluster.sync.compared.values()), default=0.0))
        add("gossip_messages", cluster.gossip.sent, "sent")
        add("gossip_messages", cluster.gossip.received, "received")
        add("gossip_bytes", cluster.gossip.bytes_sent)
        add("gossip_lost", network.dropped, "neighbour")
        add("gossip_lost", network.overflowed, "inbox")
        add("dials", network.dials["reached"], "reached")
        add("dials", network.dials["failed"], "failed")
        add("network_rebuilt", network.rebuilt)
        for name, outcome in EXCHANGES.items():
            add("sync_exchanges", cluster.sync.counts[name], outcome)
        add("sync_pages", cluster.sync.counts["pages"])
        add("sync_bytes", cluster.sync.counts["bytes"])
        for name, count in cluster.refused().items():
            add("refused", count, name)
        add("queue_length", len(replica.outbox), "gossip")
        add("queue_length", network.messages_waiting, "inbox")
        add("queue_length", network.longest_queue, "neighbour")

    def _add_filing(self, add: Add) -> None:
        issues = self._services.issues
        github, statistics = issues.github, issues.github.statistics
        add("filing_enabled", github.why_not_filing() is None)
        for repository in sorted(github.settings.repositories):
            add("candidate", github.why_no_candidate(repository) is None, repository)
        for reason, count in issues.outcome_counts.items():
            add("outcomes", count, reason)
        unfiled = Counter(each.reason.name for each in issues.unfiled)
        for reason, count in unfiled.items():
            add("unfiled", count, reason)
        add("bundle_time_seconds", issues.last.at if issues.last else 0.0)
        elapsed = self._services.context.clock.elapsed()
        add("github_waiting_seconds", max(statistics.limited_until - elapsed, 0.0))
        add("github_calls", statistics.calls)
        for (action, outcome), count in statistics.writes.items():
            add("github_writes", count, action, outcome)
            if action == "create claim":
                add("claims", count, outcome)
        # Without a 0 before it, `increase()` misses the first failure.
        for kind in sorted({"not_sent", "rejected", "unsure", *statistics.failures}):
            add("github_failures", statistics.failures[kind], kind)
        for resource, (remaining, limit) in statistics.limits.items():
            add("github_remaining", remaining, resource)
            add("github_limit", limit, resource)

    def _add_notifications(self, add: Add) -> None:
        notifier = self._services.notifier
        for (target, outcome), count in notifier.sent.items():
            add("notifications", count, target, outcome)
        for kind, count in notifier.events.items():
            add("events", count, kind)
        add("events_dropped", notifier.dropped)
        add("queue_length", len(notifier.waiting), "notify")
