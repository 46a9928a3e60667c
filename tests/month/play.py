"""Plays a month. To save time, the filer polls only after something has ended, and a few times a day."""

from aggregator.issues.task import Caps
from tests.month.actions import VirtualActions
from tests.month.filer import Filer
from tests.month.plan import BEGIN, END, HOUR, draw_plan
from tests.month.runner import Runner
from tests.month.verdicts import Judge

POLL, IDLE = 120, 4 * HOUR  # seconds
SHIPPED = Caps(divides_hour=True, divides_day=True)
TAKEOVERS = 8


def play(seed: int) -> Judge:
    plan, github = draw_plan(seed), VirtualActions(seed)
    Runner(plan, github).run_all()
    world, judge, filer = github.world, Judge(plan, github), Filer(github, caps=SHIPPED)
    draw = world.draw("filer")
    red = {_next_poll(job.ended) for job in github.jobs if job.conclusion == "failure"}
    ends = {_next_poll(attempt.run.ended) for attempts in github.runs for attempt in attempts}
    idle = range(BEGIN, END, IDLE)
    takeovers = {at for moments in (red, ends) for at in draw.sample(sorted(moments), TAKEOVERS // 2)}
    for at in sorted({*red, *ends, *idle}):
        now = world.now = max(world.now, at)
        if at in takeovers:  # before or after it has filed; the next one reads these runs again
            filer.poll(saves_cursor=False)
            if draw.random() < 0.5:
                filer.tick()
            filer = filer.successor()
            judge.story.append((now, "another filer takes over"))
        filer.poll()
        if filer.has_news or filer.changed or at in idle:
            filer.has_news = False
            filer.tick()
        if any(0 < outcome.again <= POLL for outcome in filer.last):
            filer.wait()
            filer.tick()
        judge.look(now)
    judge.finish(filer.largest)
    return judge


def _next_poll(at: int) -> int:
    return at + POLL - at % POLL
