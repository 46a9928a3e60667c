"""Which machines are missing from a job that several machines run."""

import random
from itertools import permutations

import msgspec
import pytest

from aggregator.base.steps import finish
from aggregator.base.times import DAY
from aggregator.cluster.replica import DECISION_BYTES
from aggregator.schedules.entries import with_check_in, without_watch
from aggregator.schedules.misses import find_miss, group_of, group_of_missing
from aggregator.schedules.missing import judge_machines, update_error
from aggregator.schedules.streaks import add_run
from aggregator.state import Decision, kinds
from aggregator.state.check_ins import CheckIn
from aggregator.state.job_machines import SHARD_MACHINES, JobMachine, MachineState, join_machines
from aggregator.state.jobs import JobRun, ScheduledJob

HOUR = 3600
START = 1_799_625_600 + 3 * HOUR  # a Monday, at 03:00 UTC
DAILY = [{"every": "1d"}, {"schedule": "0 3 * * *"}, {"every": "1d", "grace": "1d"}]


class Job:
    """The judge looks every `step` seconds. The nodes of all machines run, except for those in `silent`."""

    def __init__(self, step=HOUR // 2, **plan):
        self.plan, self.step, self.now = plan, step, START
        self.job, self.error, self.machines = ScheduledJob("db", "backup", ""), None, {}
        self.silent, self.left = set(), {}
        self.history = [()]  # each change of the machines that the error names

    def run(self, *names, **fields):
        for name in names:
            given = {"result": "ok", "at": self.now} | self.plan | fields
            check_in = CheckIn("db", "backup", "", machine=name, **given)
            self.job = with_check_in(self.job, check_in)
            if machine := add_run(check_in, self.job, self._list()):
                self.machines[name] = machine

    def wait(self, seconds):
        end = self.now + seconds
        while self.now < end:
            self._look()
            self.now = min(end, self.now + self.step)

    def repeat(self, times, *names, period=DAY):
        for _ in range(times):
            self.run(*names)
            self.wait(period)

    def _list(self):
        return [each for each in self.machines.values() if each.run.ended > self.job.removed]

    def _look(self):
        for each in self._list():
            if self.now > each.deadline and each.name not in self.silent:
                self.machines[each.name] = max(each, each._replace(state=MachineState.ALIVE))
        verdicts = judge_machines(self.job, self._list(), self.now, lambda name: self.left.get(name, 0))
        self.machines |= {each.name: each for each in finish(verdicts)}
        if entry := update_error(self.job, self._list(), self.error, self.now):
            self.error = entry
            self.history.append(entry.missing.names if entry.is_late else ())


@pytest.mark.parametrize("plan", DAILY)
def test_one_error_names_the_machines_that_stop_until_they_run_again(plan):
    job = Job(**plan)
    job.repeat(3, "a", "b", "c")
    job.repeat(2, "a", "c")
    turn = job.error.turn
    job.repeat(2, "a")
    assert job.error.turn == turn, "it counts once"
    job.repeat(1, "a", "b")
    job.repeat(1, "a", "b", "c")
    job.repeat(2, "a", "c")  # b has run only twice since its gap
    assert job.history == [(), ("b",), ("b", "c"), ("c",), (), ("b",)]
    assert job.error.turn > turn
    assert group_of(job.error) == group_of_missing(job.job) != group_of(job.job)


def test_machine_that_runs_only_now_and_then_is_named_each_time():
    job = Job(every="1d")
    job.repeat(3, "a", "b")
    for _ in range(3):
        job.repeat(2, "a")
        job.repeat(1, "a", "b")
    assert job.history == [(), *[("b",), ()] * 3]


def test_machine_is_named_at_its_first_deadline_although_it_runs_later_than_the_other():
    job = Job(every="1d")
    for day in range(4):
        job.run("a")
        job.wait(120)
        job.run(*["b"] * (day < 3))
        job.wait(DAY - 120 if day < 3 else 3 * HOUR)
    assert job.history == [(), ("b",)]


def test_machines_may_have_their_own_hours():
    job = Job()
    for day in range(7):
        job.run("a", schedule="0 3 * * *")
        job.wait(12 * HOUR)
        job.run(*["b"] * (day < 5), schedule="0 15 * * *")
        job.wait(12 * HOUR)
        assert job.history == ([()] if day < 6 else [(), ("b",)])


def test_weekend_of_a_schedule_is_no_gap():
    job = Job(schedule="0 3 * * 1-5")
    job.wait(3 * DAY)
    job.repeat(2, "a", "b")
    job.wait(2 * DAY)
    job.repeat(1, "a", "b")
    job.repeat(1, "a")
    assert job.history == [(), ("b",)]


def test_random_delays_failures_and_extra_runs_raise_no_alarm():
    job, chance = Job(schedule="0 3 * * *", grace="7h"), random.Random(1)
    for _ in range(20):
        for name in chance.sample("abc", 3) + chance.sample("abc", 1):
            job.wait(chance.randrange(HOUR))
            job.run(name, result=chance.choice(["ok", "failed"]))
        job.wait(DAY - (job.now - START) % DAY)
    assert job.history == [()]
    assert all(each.is_regular for each in job.machines.values())


@pytest.mark.parametrize("machines", [2, 3, 48])
@pytest.mark.parametrize("period", [480, 4 * HOUR])
def test_stop_and_return_of_all_machines_names_none(machines, period):
    job = Job(step=period // 48, every=f"{period}s")
    for _ in range(2):
        for run in range(4 * machines):
            job.repeat(1, f"m{run % machines}", period=period // machines)
        job.wait(4 * period)
        assert find_miss(job.job, job.now)
    assert job.history == [()]


@pytest.mark.parametrize("plan", DAILY)
def test_machine_that_does_not_return_with_the_others_is_named(plan):
    job = Job(**plan)
    job.repeat(4, "a", "b")
    job.wait(3 * DAY)
    job.repeat(3, "a")
    assert job.history == [(), ("b",)]


@pytest.mark.parametrize("plan", DAILY)
@pytest.mark.parametrize("turns", ["ab" * 8, "abc" * 5, "aaaaabbbbbaaaaabbbbb", "abbaabababbbaaab"])
def test_machines_that_take_turns_are_never_missing(plan, turns):
    job = Job(step=4 * HOUR, **plan)
    for name in turns:
        job.repeat(1, name)
    assert job.history == [()]


def test_short_lived_workers_are_never_missing_and_start_anew_under_an_old_name():
    job = Job(step=300, every="5m")
    job.silent = {"b", "c"}
    for _ in range(2):
        job.repeat(24, "a", "b", "c", period=300)
        job.repeat(24, "a", period=300)
    assert job.history == [()]
    assert job.machines["b"].state is MachineState.DROPPED
    assert job.machines["b"].streak_began == START + 4 * HOUR


@pytest.mark.parametrize(
    ("days", "later", "history"), [(7, "a", [()]), (8, "a", [(), ("b",)]), (8, "ac", [()])]
)
def test_silent_machine_is_missing_if_it_ran_for_a_week_and_is_not_replaced(days, later, history):
    job = Job(every="1d")
    job.silent = {"b"}
    job.repeat(days, "a", "b")
    job.repeat(3, *later)
    assert job.history == history


@pytest.mark.parametrize(("days", "history"), [(0, [()]), (1, [(), ("b",), ()])])
def test_machine_that_has_left_is_dropped(days, history):
    job = Job(every="1d")
    job.repeat(9, "a", "b")
    job.repeat(days, "a")
    job.left["b"] = job.now
    job.repeat(2, "a")
    job.left.clear()
    job.repeat(2, "a")
    assert job.history == history


def test_reboot_does_not_end_the_error():
    job = Job(every="1d")
    job.repeat(3, "a", "b")
    job.repeat(1, "a")
    job.left["b"] = job.now
    job.repeat(1, "a", period=HOUR)
    job.left.clear()
    job.wait(DAY)
    assert job.history == [(), ("b",)]


def test_removed_job_forgets_its_machines():
    job = Job(every="1d")
    job.repeat(3, "a", "b")
    job.repeat(1, "a")
    job.job = without_watch(job.job, job.now)
    job.repeat(4, "a")
    assert job.history == [(), ("b",), ()]


def test_starts_repeats_and_late_check_ins_change_nothing():
    job = Job(every="1d")
    job.repeat(3, "a", "b")
    before = dict(job.machines)
    job.run("a", result="started")
    job.run("a", at=job.now - DAY)
    job.run("a", at=START)
    job.run("")
    assert job.machines == before


def entry(name, ended, state=MachineState.RAN, streak=3):
    return JobMachine(
        JobRun(ended, "failed", 10**6, name), state, ended + 60, ended + 90, streak, ended, ended
    )


def test_shards_join_in_any_order_and_fit_into_a_decision():
    versions = [
        [entry(f"{each:064}", START + each) for each in range(30)],
        [entry(f"{each:064}", START + 2 * each) for each in range(20, 50)],
        [entry(f"{49:064}", START + 98, MachineState.DROPPED)],
    ]
    (joined,) = {tuple(join_machines(join_machines(a + b) + c)) for a, b, c in permutations(versions)}
    assert (len(joined), joined[0].state) == (SHARD_MACHINES, MachineState.DROPPED)
    change = kinds.JOB_MACHINES.change("s1-" + "0" * 32, "31", value=list(joined))
    assert len(msgspec.msgpack.encode(Decision(*change, 2**52, "p" * 52))) <= DECISION_BYTES


def test_machines_of_single_runs_do_not_fill_a_shard():
    pods = [entry(f"pod-{each}", START + 60 * each, streak=1) for each in range(100)]
    assert len(join_machines([entry("web1", START), *pods])) == 5
