"""Carries out the steps of a plan.

It knows how each kind of fault affects nodes, network and GitHub, and how it ends.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

import msgspec

from aggregator.cluster.messages import PageMessage, StateMessage, encode
from aggregator.counts.page import Origin
from aggregator.counts.writer import PageWriter
from aggregator.github.calls import Issue
from aggregator.state import Fact, FactKey, IssueState
from tests.noisy import declined, signature_of
from tests.simulation import duplicates
from tests.simulation.checks import horizon_of
from tests.simulation.client import SimClient
from tests.simulation.disk import Disk
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.mistakes import Call, sign_call
from tests.simulation.network import Weather, Wires
from tests.simulation.node import WINDOW, Arm, SimNode
from tests.simulation.plan import CALLERS, Step
from tests.simulation.truth import Truth
from tests.simulation.turnover import Turnover
from tests.simulation.workforce import Workforce
from tests.simulation.world import World
from tests.unit.factories import name, seen


@dataclass
class Stage:
    """Everything that belongs to a run."""

    world: World
    truth: Truth
    github: VirtualGitHub
    wires: Wires
    caps: int  # issues per hour
    clients: dict[str, SimClient] = field(default_factory=dict[str, SimClient])
    backups: dict[str, list[Disk]] = field(default_factory=dict[str, list[Disk]])
    calm: bool = False  # no further faults
    follows_duplicates: bool = False  # People change issues only by marking and reopening duplicates.
    originals: dict[int, int] = field(default_factory=dict[int, int])  # by the number of a duplicate

    def __post_init__(self) -> None:
        self.workforce = Workforce(self)

    @property
    def machines(self) -> dict[str, SimNode]:
        """Full nodes and workers."""
        return {**self.nodes, **self.workforce.workers}

    @property
    def nodes(self) -> dict[str, SimNode]:
        return self.wires.nodes

    def on_disk_lost(self) -> None:
        nodes = self.nodes.values()
        left = [node.disk.versions() for node in nodes] + self.workforce.safe_versions()
        self.truth.disk_lost(left, min(map(horizon_of, nodes)))
        self.truth.orders &= {order for node in nodes for order in node.disk.orders()}


class Director:
    """`play` a step when its time has come. Each kind of step has a method with its name."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self._turnover = Turnover(stage)

    def play(self, step: Step) -> None:
        if step.kind not in ("report", "decline"):
            self.stage.world.tell(f"-------- {step}")
        getattr(self, step.kind)(step)

    def heal(self) -> None:
        """End all faults: restart all nodes, and repair clocks and tokens."""
        stage = self.stage
        stage.calm = True
        stage.world.tell("-------- all is healed")
        self._calm_weather()
        stage.github.down, stage.github.slow = False, 0.0
        stage.github.limited = dict.fromkeys(stage.github.limited, 0.0)
        stage.github.faults = Faults()
        for node in stage.machines.values():
            node.armed.clear()
            node.skew = node.lag = node.process.lag = 0.0
            node.full = node.revoked = node.no_refs = False
        for node in stage.nodes.values():
            node.configure(issues=True)

    def _node(self, step: Step) -> SimNode:
        return self.stage.machines[step.who]

    def _later(self, step: Step, end: Callable[[], None]) -> None:
        """Schedule the end of a fault."""
        self.stage.world.after(step.seconds, lambda: None if self.stage.calm else end())

    # Programs, processes and machines.

    def start(self, step: Step) -> None:
        self._node(step).start()

    def _client(self, step: Step) -> SimClient:
        stage = self.stage
        if step.who not in stage.clients:
            node = stage.machines[step.who.partition("/")[0]]
            title = step.who.replace(node.place, node.name) if node.is_newcomer else step.who
            stage.clients[step.who] = SimClient(stage.world, node, title)
        return stage.clients[step.who]

    def decline(self, step: Step) -> None:
        """The noisy statement logs the name of user `what`."""
        user = int(step.what)
        self._client(step).submit(declined(user, count=int(step.amount)), signature_of(user))

    def call(self, step: Step) -> None:
        """A faulty function fails for the caller `what`."""
        call = Call.parse(step.what)
        self._client(step).submit(call.make_record(count=int(step.amount)), sign_call(call))

    def report(self, step: Step) -> None:
        database = int(step.what) // CALLERS
        text = f"connect ECONNREFUSED db{database}:5432" if database else ""
        self._client(step).report(
            int(step.what), int(step.amount), text, with_trace=bool(self.stage.workforce.workers)
        )

    def crash(self, step: Step) -> None:
        node = self._node(step)
        if step.what == "now":
            getattr(node, step.kind)(step.seconds)
        else:
            node.armed.append(Arm(step.what, step.kind, step.seconds))

    sleep = crash

    def slow(self, step: Step) -> None:
        node = self._node(step)
        node.lag = node.process.lag = step.amount

        def end() -> None:
            node.lag = node.process.lag = 0.0

        self._later(step, end)

    def clock(self, step: Step) -> None:
        self._node(step).set_clock(step.amount)

    def full(self, step: Step) -> None:
        node = self._node(step)
        node.full = True
        self._later(step, lambda: setattr(node, "full", False))

    def away(self, step: Step) -> None:
        """The machine shuts down, and returns with its disk."""
        node = self._node(step)
        node.off_until = self.stage.world.now + step.seconds
        node.stop()
        self.stage.world.after(step.seconds, node.start)

    def replace(self, step: Step) -> None:
        self._turnover.replace(step.who, step.what == "cleanly", step.seconds)

    def ban(self, step: Step) -> None:
        self._turnover.ban_last(self._node(step))

    def dismiss(self, step: Step) -> None:
        """A new worker replaces this one."""
        workforce = self.stage.workforce
        workforce.replace(workforce.workers[step.who], step.what == "cleanly")

    def expel(self, step: Step) -> None:
        """An operator bans a worker, on the full node `what`."""
        workforce = self.stage.workforce
        workforce.ban(workforce.workers[step.who], self.stage.nodes[step.what], step.seconds)

    # Disks.

    def backup(self, step: Step) -> None:
        self.stage.backups.setdefault(step.who, []).append(Disk(self._node(step).disk))

    def lose(self, step: Step) -> None:
        self._exchange(self._node(step), Disk(), step.seconds)

    def restore(self, step: Step) -> None:
        kept = self.stage.backups.get(step.who, [])
        if kept:
            self._exchange(self._node(step), Disk(kept[int(step.amount * len(kept))]), step.seconds)

    def _exchange(self, node: SimNode, disk: Disk, seconds: float) -> None:
        node.crash(seconds)
        node.disk = disk
        self.stage.on_disk_lost()

    def clone(self, step: Step) -> None:
        """Start a second machine from the image of the first, with the same key and database.

        It stops after a while.
        """
        stage, place, original = self.stage, f"{step.who}*", self._node(step)
        if len(stage.nodes) == 1 or place in stage.nodes:
            return
        twin = SimNode(stage.world, stage.github, original.name, stage.truth, stage.wires, place)
        twin.disk, twin.config = Disk(original.disk), original.config
        twin.neighbours = list(original.neighbours)
        stage.nodes[place] = twin
        twin.start()
        stage.world.after(step.seconds, lambda: self._end_clone(twin))

    def _end_clone(self, twin: SimNode) -> None:
        twin.process.kill()
        del self.stage.nodes[twin.place]
        self.stage.on_disk_lost()
        twin.tell("is gone")

    def mute(self, step: Step) -> None:
        """An operator mutes an error, if the chosen node runs."""
        self._node(step).rule("mute", name(int(step.amount)), {"until": "forever"})

    def mute_caller(self, step: Step) -> None:
        self._node(step).mute_joined(sign_call(Call.parse(step.what)))

    # The network.

    def weather(self, step: Step) -> None:
        weather = self.stage.wires.weather
        setattr(weather, step.what, step.amount)
        self._later(step, lambda: setattr(weather, step.what, getattr(Weather(), step.what)))

    def cut(self, step: Step) -> None:
        self.stage.wires.sides = dict.fromkeys(step.who.split(), 1)
        self._later(step, lambda: setattr(self.stage.wires, "sides", {}))

    def deaf(self, step: Step) -> None:
        pair = (step.who, step.what)
        self.stage.wires.deaf.add(pair)
        self._later(step, lambda: self.stage.wires.deaf.discard(pair))

    def _calm_weather(self) -> None:
        wires = self.stage.wires
        wires.weather, wires.sides, wires.deaf = Weather(), {}, set()

    def garbage(self, step: Step) -> None:
        """Send garbage from a member or a stranger to all nodes."""
        sender, draw = self._node(step), self.stage.world.draw("garbage")
        if not sender.process.ready:
            return
        presence = encode(sender.cluster.make_presence())
        for _ in range(int(step.amount)):
            data = draw.randbytes(draw.randint(0, 200))
            if step.what == "bent":
                good = bytearray(presence)
                good[draw.randrange(len(good))] ^= 1 << draw.randrange(8)
                data = bytes(good)
            if step.what == "stranger":
                self._spread(sender, "mallory", presence, draw.uniform(0, 5))
            else:
                self._spread(sender, sender.name, data, draw.uniform(0, 5))

    def flood(self, step: Step) -> None:
        """Send much more valid data from a member than it should."""
        sender, draw = self._node(step), self.stage.world.draw("flood")
        if sender.process.ready:
            for number in range(int(step.amount)):
                data = encode(self._much(step.what, sender, number))
                self._spread(sender, sender.name, data, draw.uniform(0, 10))

    def _spread(self, sender: SimNode, peer: str, data: bytes, delay: float) -> None:
        for node in self.stage.nodes.values():
            if node is not sender:
                self.stage.world.after(delay, partial(node.hear, peer, data))

    def _much(self, what: str, sender: SimNode, number: int) -> PageMessage | StateMessage:
        if what == "book":
            key = FactKey("acme/elsewhere", name(1000 + number % 20))
            return StateMessage([(key, Fact(IssueState.PENDING, float(number)))], [])
        # an origin apart from the real counts
        author = PageWriter(Origin(sender.name, "f" * 16), WINDOW)
        written = author.write([seen(900 + number % 5, number + 1)], sender.now(), lambda _: True)
        pages = [msgspec.structs.replace(page, sequence=number + 1) for page, _ in written]
        return PageMessage([sender.cluster.replica.sign(page) for page in pages])

    # GitHub and people.

    def github(self, step: Step) -> None:
        github, what = self.stage.github, step.what
        if what == "down":
            github.down = True
            self._later(step, lambda: setattr(github, "down", False))
        elif what in github.limited:
            github.limited[what] = self.stage.world.now + step.seconds
        elif what == "slow":
            github.slow = step.amount
            self._later(step, lambda: setattr(github, "slow", 0.0))
        else:
            setattr(github.faults, what, step.amount)
            self._later(step, lambda: setattr(github.faults, what, 0.0))

    def person(self, step: Step) -> None:
        github, number = self.stage.github, int(step.amount)
        if step.what == "remake":
            github.touched.update(github.refs)  # each issue is created again when its error returns
            github.remake()
            return
        github.discuss("somebody")
        github.open_hidden_pull("somebody")
        of_root = [
            s for s in github.issues.values() if name(number + 1) in s.issue.body and not s.deleted
        ]
        if not of_root:
            return
        stored = of_root[-1] if "duplicate" in step.what else of_root[0]
        github.touched.add(name(number + 1))
        self._change(step.what, stored.issue)

    def _change(self, what: str, issue: Issue) -> None:
        github, number = self.stage.github, issue.number
        match what:
            case "close" | "not planned" if issue.open:
                github.close(number, "not_planned" if what == "not planned" else "completed")
            case "reopen" | "reopen duplicate" if not issue.open:
                github.excused.add(number)
                github.reopen(number)
            case "delete":
                github.issues[number].deleted = True
            case "retitle":
                github.issues[number].issue = msgspec.structs.replace(issue, title="what is this?")
            case "unlabel":
                github.issues[number].issue = msgspec.structs.replace(issue, labels=())
            case "unmark":
                github.edit(number, "somebody has written here")
            case _:
                pass

    def duplicate(self, step: Step) -> None:
        error, other = map(int, step.what.split())
        duplicates.mark_duplicate(self.stage, error, other, in_words=bool(step.amount))

    def reopen_duplicate(self, step: Step) -> None:
        duplicates.reopen_duplicate(self.stage, int(step.what))

    def token(self, step: Step) -> None:
        node = self._node(step)
        if step.what == "no filing":
            node.configure(issues=False)
            self._later(step, lambda: node.configure(issues=True))
        else:
            attribute = step.what.replace(" ", "_")
            setattr(node, attribute, True)
            self._later(step, lambda: setattr(node, attribute, False))
