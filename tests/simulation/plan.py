"""The plan of a run, drawn from a seed before it starts: the nodes, the reports and the faults.

A plan is a list of steps with their times. Everything in a run comes from these steps, and from the random fate of each
message. So a broken plan can be reduced step by step, until the rest explains the problem.
"""

import random
from collections.abc import Callable

import msgspec

from tests.simulation.mistakes import DIRECT, OUTER, Call

ERRORS = 6  # number of different errors
CALLERS = 100  # from this number on, each hundred errors call one database
NOISY_USERS = 40  # their errors fit one page, together with all others
FAULTY_FUNCTIONS = 3
NAMES = ("alice", "bob", "carol", "dave", "erin")
WORKERS = ("worker-a", "worker-b", "worker-c", "worker-d")
HOUR = 3600.0  # seconds
TROUBLE = 1.5 * HOUR  # with reports and faults

CALLS = ("ListIssues", "HighestNumber", "ReadClaim", "CreateClaim", "AdvanceClaim", "CreateIssue")
COMMITS = ("counts", "book", "pages")
POINTS = (
    *("now", "now"),
    *(f"{side} {what}" for what in (*COMMITS, *CALLS) for side in ("before", "after")),
    *("before CreateIssue", "after CreateIssue", "after CreateClaim", "after AdvanceClaim"),
)
WEATHER = ("loss", "double", "slowest")
GITHUB = (
    "lost_request",
    "lost_answer",
    "refused",
    "list_lag",
    "stale_ref",
    "slow",
    "down",
    "all",
    "writes",
    "graphql",
)
PEOPLE = (
    "close",
    "not planned",
    "reopen",
    "delete",
    "retitle",
    "unlabel",
    "unmark",
    "reopen duplicate",
    "remake",
)


class Step(msgspec.Struct, frozen=True, array_like=True):
    """An event `at` seconds after the start. `seconds`: its duration; `amount`: its size, or a number."""

    at: float
    kind: str
    who: str = ""
    what: str = ""
    seconds: float = 0.0
    amount: float = 0.0

    def __str__(self) -> str:
        size = f"{self.amount:g}" if self.amount else ""
        span = f"for {self.seconds:.0f} s" if self.seconds else ""
        return " ".join(filter(None, [self.kind, self.who, self.what, size, span]))


class Plan(msgspec.Struct, frozen=True, array_like=True):
    """One run."""

    seed: int
    nodes: tuple[str, ...]
    caps: int  # issues per hour
    steps: tuple[Step, ...]
    trouble: float = TROUBLE  # seconds until all faults end
    lookback: float = 24 * HOUR
    workers: tuple[str, ...] = ()  # they run light nodes


def single(seed: int) -> Plan:
    """One node without a network, with crashes, a full disk and every fault of GitHub."""
    draw = random.Random(f"single {seed}")
    faults = [crash, crash, crash, sleep, full, restart, github, github, github, person, clock]
    return drawn(seed, draw, 1, faults, draw.randint(2, 12))


def fleet(seed: int) -> Plan:
    """Several nodes with all faults."""
    draw = random.Random(f"fleet {seed}")
    faults = [
        *(crash, crash, crash, sleep, sleep, slow, full, restart, clock, backup, lose, restore),
        *(weather, weather, cut, cut, deaf, garbage, flood, github, github, github, github),
        *(person, token, token, clone, mute),
    ]
    return drawn(seed, draw, draw.randint(2, len(NAMES)), faults, draw.randint(3, 24))


def settling(seed: int) -> Plan:
    """A node that lost its disk restarts at a tick. It must receive earlier mutes before it files."""
    draw = random.Random(f"settling {seed}")
    nodes = NAMES[: draw.randint(2, 4)]
    steps = [Step(draw.uniform(0, 300), "start", name) for name in nodes]
    for number in (1, 2):
        who, back = draw.choice(nodes), draw.choice([1800.0, 2700.0, 3600.0]) - draw.uniform(1, 20)
        steps.append(Step(draw.uniform(400, 800), "mute", draw.choice(nodes), "", 0.0, number))
        # so that it takes a while until it receives the mute
        steps.append(Step(back - 60, "weather", "", "slowest", 180.0, 10.0))
        steps.append(Step(back, "lose", who, "", 1.0))
        steps += [Step(back + 1.5, "report", f"{who}/0", str(number), 0.0, 5)]
    return Plan(seed, nodes, 20, tuple(sorted(steps, key=lambda step: step.at)))


def outages(seed: int) -> Plan:
    """Two databases fail, one of them twice, while the fleet is split and nodes die in the middle of filing."""
    draw = random.Random(f"outages {seed}")
    plan = drawn(seed, draw, draw.randint(2, 4), [crash, cut, github, weather, sleep, clock], 4)
    nodes, steps = plan.nodes, list(plan.steps)
    for database, at in ((1, draw.uniform(300, 700)), (2, draw.uniform(300, 4000)), (1, TROUBLE - 200)):
        steps.append(cut(draw, nodes, at - draw.uniform(0, 100)))
        point = f"{draw.choice(['before', 'after'])} {draw.choice(['CreateClaim', 'CreateIssue'])}"
        steps += [Step(at, "crash", name, point, 300.0) for name in nodes if draw.random() < 0.5]
        for caller in draw.sample(range(20), draw.randint(5, 16)):
            who, error = f"{draw.choice(nodes)}/0", str(database * CALLERS + caller)
            steps.append(Step(at + draw.uniform(0, 150), "report", who, error, 0, draw.choice([1, 5])))
    return Plan(seed, nodes, 20, tuple(sorted(steps, key=lambda step: step.at)))


def replacement(seed: int) -> Plan:
    """Machines are replaced among other faults. Operators mute errors, and ban machines that have left."""
    draw = random.Random(f"replacement {seed}")
    faults = [crash, crash, sleep, slow, full, restart, weather, cut, deaf, github, github, token]
    plan = drawn(seed, draw, draw.randint(3, 4), faults, draw.randint(0, 12))
    steps = [*plan.steps, mute(draw, plan.nodes, draw.uniform(300, 1500))]
    for _ in range(draw.randint(2, 8)):
        steps += replace(draw, plan.nodes, draw.choice(plan.nodes), draw.uniform(300, TROUBLE - 300))
    return Plan(seed, plan.nodes, plan.caps, tuple(sorted(steps, key=lambda step: step.at)))


def generations(seed: int) -> Plan:
    """All machines are replaced again and again, until pages have become history and their members have retired.

    Odd seeds have a lookback of one hour. Even ones have the usual day, and the fleet is turned off between its five
    shifts, which costs no time to simulate. Faults are short, so the history must be exact.
    """
    draw, nodes = random.Random(f"generations {seed}"), NAMES[:3]
    lookback, pause = (HOUR, 0.0) if seed % 2 else (24 * HOUR, draw.randint(9, 14) * HOUR)
    steps = [Step(draw.uniform(0, 60), "start", name) for name in nodes]
    starts, working = [shift * (HOUR + pause) for shift in range(5)], nodes
    if draw.random() < 0.5:  # it returns with pages that have expired, and members that have retired
        steps.append(Step(HOUR - 200, "away", "dave", "", starts[-1] - HOUR + draw.uniform(400, 2000)))
        steps += [Step(0.0, "start", "dave"), Step(draw.uniform(0, 900), "report", "dave/0", "1", 0, 3)]
        nodes = NAMES[:4]
    for number, start in enumerate(starts):
        steps += shift(draw, working, number, start)
        if pause and number:
            steps += [
                Step(start - pause, "away", name, "", pause - draw.uniform(0, 60)) for name in working
            ]
    # The last checks come in the middle of a window, when all nodes have expired the same pages.
    trouble = starts[-1] + HOUR + 450
    return Plan(seed, nodes, 20, tuple(sorted(steps, key=lambda step: step.at)), trouble, lookback)


def shift(draw: random.Random, nodes: tuple[str, ...], number: int, start: float) -> list[Step]:
    """One hour with two replacements. Error 1 always recurs, and the others end after two shifts."""
    steps = [Step(start + draw.uniform(100, 2700), "mute", draw.choice(nodes), "", 0.0, 2 * number + 4)]
    for turn in range(2):
        who = nodes[(2 * number + turn) % len(nodes)]
        steps += replace(draw, nodes, who, start + 1500 * turn + draw.uniform(300, 900))
    for _ in range(draw.randint(10, 25)):
        who, error = f"{draw.choice(nodes)}/0", draw.choice([1, 2 * number + draw.randint(2, 5)])
        steps.append(
            Step(start + draw.uniform(0, 3300), "report", who, str(error), 0, draw.randint(3, 9))
        )
    for fault in draw.sample([crash, sleep, full, weather, cut, github], 2):
        step = fault(draw, nodes, start + draw.uniform(100, 2700))
        steps.append(msgspec.structs.replace(step, seconds=min(step.seconds, 200.0)))
    return steps


def replace(draw: random.Random, nodes: tuple[str, ...], who: str, at: float) -> list[Step]:
    """A machine reports a last error and leaves for good. Some are banned afterwards."""
    steps = [
        Step(at - draw.choice([0.3, 2.0, 30.0]), "report", f"{who}/0", "1", 0, 3),
        Step(at, "replace", who, draw.choice(["cleanly", "killed"]), draw.choice([1.0, 60.0])),
    ]
    if draw.random() < 0.3:
        steps.append(Step(at + draw.uniform(100, 280), "ban", draw.choice(nodes)))
    return steps


def light(seed: int) -> Plan:
    """Workers with light nodes come and go among faults. One is banned, and one full node loses its disk."""
    draw = random.Random(f"light {seed}")
    plan = drawn(seed, draw, draw.randint(2, 4), [crash, sleep, slow, full, restart], draw.randint(1, 6))
    nodes, steps = plan.nodes, list(plan.steps)

    def moment() -> float:
        return draw.uniform(300, TROUBLE - 400)

    def report(worker: str, at: float, error: int) -> Step:
        return Step(at, "report", f"{worker}/0", str(error), 0, draw.choice([1, 3, 5]))

    for worker in WORKERS:
        steps.append(Step(draw.uniform(0, 300), "start", worker))
        steps += [
            report(worker, moment(), draw.randint(1, ERRORS + 2)) for _ in range(draw.randint(0, 25))
        ]
        point = draw.choice(["now", "before counts", "after counts", "before expiry", "after expiry"])
        steps.append(Step(moment(), "crash", worker, point, draw.choice([1.0, 60.0, 1200.0])))
    steps += [draw.choice([full, clock, restart])(draw, WORKERS, moment()) for _ in range(3)]
    steps += [draw.choice([cut, deaf, weather])(draw, nodes + WORKERS, moment()) for _ in range(6)]
    for number in range(draw.randint(2, 8)):  # each has a last error of its own
        worker, at = draw.choice(WORKERS), moment()
        steps.append(report(worker, at - draw.choice([0.3, 2.0, 30.0]), 20 + number))
        steps.append(Step(at, "dismiss", worker, draw.choice(["cleanly", "cleanly", "killed"])))
    steps.append(Step(moment(), "expel", draw.choice(WORKERS), draw.choice(nodes), 300.0))
    loss = lose(draw, nodes, moment())
    steps += [report(each, loss.at - draw.uniform(0, 5), 30 + n) for n, each in enumerate(WORKERS)]
    if draw.random() < 0.5:  # it has no neighbour for its last pages
        steps.append(Step(loss.at - 100, "cut", " ".join([loss.who, *WORKERS[:2]]), "", 200.0))
    if len(nodes) > 2 and draw.random() < 0.5:  # its successor never met the voucher of some workers
        loss = Step(loss.at, "replace", loss.who, "killed", 60.0)
    return Plan(
        seed, nodes, 20, tuple(sorted([*steps, loss], key=lambda step: step.at)), workers=WORKERS
    )


def absence(seed: int) -> Plan:
    """All full nodes are off for days. The workers count errors, and are killed, also while they carry them."""
    draw, nodes, workers = random.Random(f"absence {seed}"), NAMES[:2], WORKERS[:2]
    began, away = draw.uniform(1000, 3000), draw.uniform(20, 80) * HOUR
    # The last checks come in the middle of a window, when all nodes have expired the same pages.
    trouble = (began + away) // 900 * 900 + 2250
    steps = [Step(draw.uniform(0, 300), "start", each) for each in nodes + workers]
    steps += [Step(began + draw.uniform(0, 60), "away", each, "", away) for each in nodes]
    for worker in workers:
        # The outage divides a page, so the full nodes have only a part of it.
        moments = [began + draw.uniform(-600, 600) for _ in range(8)]
        moments += [draw.uniform(300, trouble - 100) for _ in range(draw.randint(3, 25))]
        steps += [
            Step(at, "report", f"{worker}/0", str(draw.randint(1, ERRORS)), 0, draw.randint(3, 9))
            for at in moments
        ]
        # After 21.6 hours, the next transaction of counts carries the errors of the outage's first window.
        for at in (began + 21 * HOUR, *(draw.uniform(began, began + away) for _ in range(3))):
            point = draw.choice(
                ["now", "before counts", "after counts", "before expiry", "after expiry"]
            )
            steps.append(Step(at, "crash", worker, point, draw.choice([1.0, 1200.0])))
        # The worker is off for so long that its pages have expired when it starts.
        if draw.random() < 0.5:
            at = began + draw.uniform(0, 3 * HOUR)
            steps.append(Step(at, "crash", worker, "now", min(30 * HOUR, trouble - at - 600)))
        steps.append(full(draw, (worker,), draw.uniform(began, began + away)))
    steps = [each for each in steps if each.at < trouble]
    return Plan(
        seed, nodes, 20, tuple(sorted(steps, key=lambda step: step.at)), trouble, workers=workers
    )


def noisy(seed: int) -> Plan:
    """One statement logs many names on full nodes and workers, while the fleet is split and nodes die."""
    draw, workers = random.Random(f"noisy {seed}"), WORKERS[:2]
    plan = drawn(
        seed, draw, 3, [crash, crash, sleep, full, restart, weather, github], draw.randint(2, 8)
    )
    machines, began = plan.nodes + workers, draw.uniform(400, 2500)
    steps = [*plan.steps, *(Step(draw.uniform(0, 300), "start", each) for each in workers)]
    steps += [cut(draw, machines, began + draw.uniform(-100, each)) for each in (0, 2000)]
    steps.append(restart(draw, workers, began + draw.uniform(0, 2000)))

    def decline(who: str, user: int, at: float) -> Step:
        return Step(at, "decline", f"{who}/0", str(user), 0, draw.choice([1, 1, 3]))

    for who in machines:
        seconds = draw.choice([1.0, 900.0, 2500.0])
        for user in draw.sample(range(NOISY_USERS), draw.choice([3, 8, 30])):
            steps.append(decline(who, user, began + draw.uniform(0, seconds)))
    last = draw.choice(plan.nodes)  # it has enough names, even if it is cut off
    steps += [decline(last, user, TROUBLE - 100) for user in range(10)]
    return Plan(seed, plan.nodes, 20, tuple(sorted(steps, key=lambda step: step.at)), workers=workers)


def callers(seed: int) -> Plan:
    """Faulty functions fail for several callers while the fleet is split, and operators mute some of the callers."""
    draw = random.Random(f"callers {seed}")
    faults = [crash, crash, sleep, full, restart, weather, github, clock]
    plan = drawn(seed, draw, draw.randint(2, 4), faults, draw.randint(0, 6))
    nodes, steps = plan.nodes, list(plan.steps)
    for function in range(FAULTY_FUNCTIONS):
        began, seconds = 400 + 1300 * function + draw.uniform(0, 400), draw.choice([5.0, 300.0, 1200.0])
        aside = " ".join(draw.sample(nodes, len(nodes) // 2))
        steps.append(Step(began - draw.uniform(0, 50), "cut", aside, "", draw.choice([200.0, 1000.0])))
        # The last outer caller is reserved for `further_callers_get_no_issue`.
        for direct in draw.sample(range(len(DIRECT)), draw.choice([1, 2, 3, 4, 5])):
            for outer in draw.choices(range(len(OUTER) - 1), k=draw.randint(1, 3)):
                who, call = draw.choice(nodes), str(Call(function, direct, outer))
                at = began + draw.uniform(0, seconds)
                steps.append(Step(at, "call", f"{who}/0", call, 0, draw.choice([1, 1, 1, 3])))
                if draw.random() < 0.1:
                    steps.append(Step(at + draw.choice([1.0, 30.0, 150.0]), "mute_caller", who, call))
    return Plan(seed, nodes, 20, tuple(sorted(steps, key=lambda step: step.at)))


def duplicates(seed: int) -> Plan:
    """A maintainer closes issues as duplicates of each other and reopens some, among crashes and partitions."""
    draw = random.Random(f"duplicates {seed}")
    faults = [crash, crash, sleep, full, restart, weather, cut, cut, github, github, clock]
    plan = drawn(seed, draw, draw.randint(2, 4), faults, draw.randint(2, 12))
    steps = list(plan.steps)
    steps += [Step(400.0, "report", "alice/0", str(error), 0, 3) for error in range(1, ERRORS + 1)]
    for _ in range(draw.randint(3, 8)):
        at, (error, other) = draw.uniform(1000, TROUBLE - 100), draw.sample(range(1, ERRORS + 1), 2)
        steps.append(Step(at, "duplicate", "", f"{error} {other}", 0.0, draw.randint(0, 1)))
        if draw.random() < 0.5:
            steps.append(Step(draw.uniform(at + 2, TROUBLE), "reopen_duplicate", "", str(error)))
    return Plan(seed, plan.nodes, 20, tuple(sorted(steps, key=lambda step: step.at)))


Fault = Callable[[random.Random, tuple[str, ...], float], Step]


def drawn(seed: int, draw: random.Random, size: int, faults: list[Fault], how_many: int) -> Plan:
    """Draw a plan with so many nodes, programs that report at random times, and this number of faults."""
    nodes = NAMES[:size]
    steps = [Step(draw.uniform(0, 300) if size > 1 else 0.0, "start", name) for name in nodes]
    for name in nodes:
        for program in range(2 if size > 1 else 3):
            for _ in range(draw.randint(3, 20)):
                count = draw.choice([1, 1, 1, 2, 5])
                at, error = draw.uniform(0, TROUBLE), str(draw.randint(1, ERRORS))
                steps.append(Step(at, "report", f"{name}/{program}", error, 0, count))
    # Only a few kinds per run, so that each occurs often.
    kinds = draw.sample(faults, draw.randint(min(2, len(faults)), min(8, len(faults))))
    for _ in range(how_many):
        steps.append(draw.choice(kinds)(draw, nodes, draw.uniform(0, TROUBLE)))
    return Plan(seed, nodes, draw.choice([20, 20, 3]), tuple(sorted(steps, key=lambda step: step.at)))


SCENARIOS = {
    "single_node": single,
    "fleet": fleet,
    "settling": settling,
    "outages": outages,
    "replacement": replacement,
    "generations": generations,
    "light": light,
    "absence": absence,
    "noisy": noisy,
    "callers": callers,
    "duplicates": duplicates,
}


# Processes and machines.


def crash(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    down = draw.choice([1.0, 5.0, 60.0, 1200.0])
    return Step(at, "crash", draw.choice(nodes), draw.choice(POINTS), down)


def sleep(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    seconds = draw.choice([15.0, 30.0, 300.0, 660.0, 1500.0])
    return Step(at, "sleep", draw.choice(nodes), draw.choice(POINTS), seconds)


def slow(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    seconds, lag = draw.choice([300.0, 1800.0]), draw.choice([0.2, 1.0, 4.0])
    return Step(at, "slow", draw.choice(nodes), "", seconds, lag)


def restart(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "crash", draw.choice(nodes), "now", 2.0)


def clock(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    ahead = draw.choice([-7200.0, -3000.0, -600.0, -5.0, 5.0, 600.0, 3000.0, 7200.0])
    return Step(at, "clock", draw.choice(nodes), "", 0.0, ahead)


def full(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "full", draw.choice(nodes), "", draw.choice([10.0, 300.0, 1800.0]))


def backup(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "backup", draw.choice(nodes))


def lose(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "lose", draw.choice(nodes), "", draw.choice([1.0, 60.0, 1200.0]))


def restore(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    """Restore an earlier state of the disk: the newest backup or an older one."""
    return Step(at, "restore", draw.choice(nodes), "", draw.choice([1.0, 60.0]), draw.uniform(0, 0.99))


def clone(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "clone", draw.choice(nodes), "", draw.choice([60.0, 1800.0]))


def mute(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "mute", draw.choice(nodes), "", 0.0, draw.randint(1, ERRORS))


# The network.


def weather(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    what = draw.choice(WEATHER)
    amounts = {"loss": [0.1, 0.3, 0.9], "double": [0.3], "slowest": [1.0, 10.0]}
    return Step(at, "weather", "", what, draw.choice([300.0, 1800.0]), draw.choice(amounts[what]))


def cut(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    aside = [name for name in nodes if draw.random() < 0.5]
    return Step(at, "cut", " ".join(aside), "", draw.choice([60.0, 900.0, 2400.0]))


def deaf(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    """`who` does not receive messages of `what`, but the other direction works."""
    who, what = draw.sample(nodes, 2)
    return Step(at, "deaf", who, what, draw.choice([300.0, 2400.0]))


def garbage(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "garbage", draw.choice(nodes), draw.choice(["bytes", "bent", "stranger"]), 0.0, 20)


def flood(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "flood", draw.choice(nodes), draw.choice(["presence", "pages", "book"]), 0.0, 200)


# GitHub and people.


def github(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    what = draw.choice(GITHUB)
    amount = {"list_lag": draw.choice([30.0, 500.0]), "slow": draw.choice([5.0, 40.0])}.get(
        what, draw.uniform(0.1, 0.9)
    )
    return Step(at, "github", "", what, draw.choice([60.0, 900.0, 2400.0]), round(amount, 2))


def person(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    return Step(at, "person", "", draw.choice(PEOPLE), 0.0, draw.randint(0, ERRORS - 1))


def token(draw: random.Random, nodes: tuple[str, ...], at: float) -> Step:
    what = draw.choice(["revoked", "no refs", "no filing"])
    return Step(at, "token", draw.choice(nodes), what, draw.choice([300.0, 2400.0, 1e5]))
