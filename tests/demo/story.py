"""The steps of both demos. Each step is a function that returns its result in a few words.

`SHORT` and `FULL` at the end list the steps in order. Each line of the short demo must fit into 80 columns.
"""

import base64
import json
from collections.abc import Callable, Sequence
from typing import NamedTuple

import trio

from node import sandbox
from tests.demo import cast, ci, planted, watch
from tests.demo.cast import BUGS, CHECKOUT, NODES, Bug
from tests.demo.process import CHECKING, Broken, wait_until
from tests.demo.stage import SHOP, Stage

HANG = 40.0  # seconds that a broken request hangs; long enough to kill its sender
REQUIREMENTS = "Flask==3.1.0\n"
QUIET_TICKS = 2  # bundles after the last issue; a duplicate would appear in them


class Story(NamedTuple):
    steps: Sequence[tuple[str, Callable[[Stage], str]]]  # Each step has a title and a function.
    bugs: Sequence[Bug]  # The verdict expects exactly these bugs at the end.


def start_github(stage: Stage) -> str:
    return f"{stage.hub.repository} at {stage.hub.url}"


def create_fleet(stage: Stage) -> str:
    """The node finds a token, but filing is not enabled yet."""
    first = NODES[0]
    stage.command([first], "init", "--name", "shop")
    stage.start(first)
    status = stage.actor(first).node.status()
    if not status.github_token.present or status.enabled:
        raise Broken("a new node should find the token, but should not file yet")
    return f"{first} (process {stage.actor(first).pid}) creates no issues yet"


def add_machines(stage: Stage) -> str:
    """Two more machines join with one invitation."""
    first, *others = NODES
    output = stage.command([first], "invite", "--uses", str(len(others)), "--allow-loopback", "--json")
    invitation: str = json.loads(output[0])["token"]
    stage.secrets.add("INVITATION", invitation)
    stage.command(others, "join", given=invitation)
    stage.start(*others)
    watch.wait_linked(stage)
    return f"{' and '.join(others)} joined; all nodes are linked"


def allow_issues(stage: Stage) -> str:
    """Every node may create issues, and the nodes elect the one that does."""
    stage.command(NODES, "enable", "--github-repo", stage.hub.repository)
    stage.order = watch.wait_elected(stage)
    return f"{stage.order[0]} creates them; if it fails, {', then '.join(stage.order[1:])}"


def crash_filer_last(stage: Stage, programs: Sequence[cast.Program]) -> None:
    """Run one program on each machine, so that the third occurrence, which makes the error due, is the filer's own.

    Otherwise the filer could learn that the error is due a moment before it receives the third count, and its issue
    would say "2 times".
    """
    stage.run([each for each in programs if each.node != stage.order[0]])
    watch.wait_counted(stage)
    stage.run([each for each in programs if each.node == stage.order[0]])


def crash_checkout(stage: Stage) -> str:
    crash_filer_last(stage, cast.checkouts())
    return f"checkout.py crashed once on each of {len(NODES)} machines"


def share_counts(stage: Stage) -> str:
    watch.wait_counted(stage)
    return ", ".join(f"{actor.name} counts {watch.counted(actor)}" for actor in stage.running)


def file_checkout(stage: Stage) -> str:
    """The demo starts a run at once, as `aggregator bundle` does, instead of waiting for the next one."""
    stage.actor(stage.order[0]).node.bundle(dry_run=False)
    watch.wait_filed(stage, CHECKOUT.name)
    return watch.filed_by(stage, CHECKOUT.name)


def crash_programs(stage: Stage) -> str:
    """Programs fail in all supported ways. One program ends without an error."""
    programs = cast.crashes(stage.secrets)
    stage.run(programs)
    return f"{len(programs)} processes of {len({p.name for p in programs})} programs crashed on {len(NODES)} nodes"


def report_storm(stage: Stage) -> str:
    processes = cast.storm()
    stage.run(processes)
    return f"{sum(stage.did()['worker'].values()):,} occurrences of one error, from {len(processes)} processes"


def compare_counts(stage: Stage) -> str:
    """Every node counts the errors of all nodes. GitHub has received no request yet."""
    watch.wait_counted(stage)
    watch.wait_equal(stage)
    if calls := stage.hub.requests():
        raise Broken(f"GitHub received {calls} requests before filing was enabled")
    for actor in stage.running:
        if not actor.node.status().gossip["received_pages"]:
            raise Broken(f"{actor.name} received no counts by gossip")
    counts = ", ".join(f"{actor.name} {watch.counted(actor):,}" for actor in stage.running)
    return f"{counts}; no request to GitHub so far"


def elect_filer(stage: Stage) -> str:
    """So far only one service has a route, and none of its errors is due. The filer has nothing to file."""
    stage.command(NODES, "enable")
    stage.order = watch.wait_elected(stage)
    return f"{stage.order[0]} creates the issues; if it fails, {', then '.join(stage.order[1:])}"


def file_issues(stage: Stage) -> str:
    """From now on all services have a route."""
    stage.command(NODES, "config", "set", "github.repository", stage.hub.repository)
    watch.wait_filed(stage)
    issues = list(watch.filers(stage).values())
    return ", ".join(f"{name} created {issues.count(name)}" for name in stage.order if name in issues)


def kill_before(stage: Stage) -> str:
    """A rare bug occurs for the third time. The request for its issue gets lost, and the node cannot know that."""
    stage.hub.break_next("issues", "FLT-02", HANG)
    kill_filer(stage, cast.python("reports", stage.order[0]))
    stage.lost += 1
    return f"killed {stage.order[0]}; its request for an issue never reached GitHub"


def file_as_next(stage: Stage) -> str:
    """A new bug occurs on the remaining nodes."""
    _, second, third = stage.order
    stage.run([cast.python("coupons", third, f"{n}7") for n in (1, 2)])
    watch.wait_counted(stage)
    # this node is the first to know that the error is due
    stage.run([cast.python("coupons", second, "37")])
    watch.wait_filed(stage, "coupons")
    result = watch.filed_by(stage, "coupons")
    if not result.startswith(second):
        raise Broken(f"{second} is next in rank, but {result}")
    return f"{result} for a new bug"


def crash_alone(stage: Stage) -> str:
    """Programs crash on the machine of the dead node."""
    dead = stage.order[0]
    stage.run([cast.python("invoices", dead, str(n)) for n in (1, 2)])
    return f"2 InvoiceErrors wait on the disk of {dead}'s machine"


def restart_killed(stage: Stage) -> str:
    dead = stage.order[0]
    stage.start(dead)
    watch.wait_linked(stage)
    watch.wait_counted(stage)
    watch.wait_equal(stage)
    actor = stage.actor(dead)
    return f"{dead} (process {actor.pid}) counts {watch.counted(actor):,}, as the other nodes do"


def kill_after(stage: Stage) -> str:
    """GitHub creates the issue, but the answer gets lost. So the node cannot know that the issue exists."""
    watch.wait_filed(stage)  # wait for the lost request first: one broken request at a time
    if watch.wait_elected(stage) != stage.order:
        raise Broken("the nodes should be elected in the same order as before")
    stage.hub.break_next("issues", "FLT-01", HANG)
    kill_filer(stage, cast.python("invoices", stage.order[0], "3"))
    return f"killed {stage.order[0]}; GitHub created #{stage.hub.issues()[-1].number}, but its answer was lost"


def kill_filer(stage: Stage, last: cast.Program) -> None:
    """Kill the filer with SIGKILL while it waits for the answer to its request for an issue.

    `last`: the program that makes an error due. It runs on the machine of the filer.
    """
    stage.run([last])
    watch.wait_counted(stage)
    wait_until(stage.hub.broke, "the elected node asks for an issue")
    if (asking := watch.asking(stage)) != stage.order[0]:
        raise Broken(f"{stage.order[0]} is elected, but {asking} asks for an issue")
    stage.kill(stage.order[0])


def file_rest(stage: Stage) -> str:
    """After the takeover age another node looks for the issues whose requests had no answer."""
    watch.wait_filed(stage)
    watch.wait_equal(stage)
    return f"{len(stage.hub.issues())} issues exist, after {stage.hub.issues_asked_for()} requests"


def miss_package(stage: Stage) -> str:
    worker = (SHOP / "thumbnails.py").read_text()
    stage.hub.commit({"thumbnails.py": worker, "requirements.txt": REQUIREMENTS})
    crash_filer_last(stage, cast.without_yaml())
    watch.wait_filed(stage, "thumbnails")
    return f"No module named 'yaml' on {len(NODES)} machines; {watch.filed_by(stage, 'thumbnails')}"


def kill_proposing(stage: Stage) -> str:
    """The node checks a fix in its sandbox. GitHub creates the draft, but the answer gets lost."""
    stage.no_sandbox = trio.run(sandbox.why_not)
    if stage.no_sandbox:
        return f"skipped, because {stage.no_sandbox}"
    stage.hub.break_next("pulls", "FLT-01", HANG)
    stage.command(NODES, "config", "set", "pulls.repositories", stage.hub.repository)
    wait_until(lambda: bool(stage.hub.pulls()), "the elected node creates a draft", CHECKING)
    stage.kill(stage.order[0])
    pull = stage.hub.pulls()[0]
    return (
        f"killed {stage.order[0]}; GitHub created the draft #{pull['number']}, but its answer was lost"
    )


def finish_pull(stage: Stage) -> str:
    """The next node finds the draft, and marks it as ready when its checks are green."""
    if stage.no_sandbox:
        return "skipped"
    hub, second = stage.hub, stage.actor(stage.order[1])
    wait_until(
        lambda: any(row.number for row in second.node.pulls()), "the next node finds the draft", CHECKING
    )
    pull = hub.pulls()[0]
    if not pull["draft"]:
        raise Broken("the pull request is ready before its checks are green")
    hub.pass_checks(pull["head"]["sha"])
    wait_until(lambda: not hub.pulls()[0]["draft"], "the pull request is ready for review")
    restart_killed(stage)
    files = [each["filename"] for each in hub.read(f"pulls/{pull['number']}/files")]
    content = hub.read(f"contents/requirements.txt?ref={pull['head']['sha']}")["content"]
    changed = set(base64.b64decode(content).decode().split()) ^ set(REQUIREMENTS.split())
    if files != ["requirements.txt"] or [line.partition("==")[0] for line in changed] != ["PyYAML"]:
        raise Broken(f"the pull request should only add PyYAML, but changes {changed} in {files}")
    return f'{second.name} marked #{pull["number"]} "{pull["title"]}" as ready for review'


def repeat_bundles(stage: Stage) -> str:
    """Further bundles find nothing to file."""
    before = stage.hub.issues_asked_for()
    for _ in range(QUIET_TICKS):
        stage.actor(stage.order[0]).node.bundle(dry_run=False)
    if stage.hub.issues_asked_for() != before:
        raise Broken("another bundle created a duplicate issue")
    if len(stage.hub.pulls()) > 1:
        raise Broken("there is a second pull request")
    return f"{QUIET_TICKS} more runs created nothing"


def search_secrets(stage: Stage) -> str:
    """No secret is in anything that the aggregator stores, logs, sends or shows."""
    looked = 0
    found = stage.secrets.found(stage.hub.everything(), "the requests to GitHub")
    for path, text in planted.files(*(actor.home for actor in stage.actors.values())):
        found += stage.secrets.found(text, str(path.relative_to(stage.directory)))
        looked += 1
    if found:
        raise Broken("; ".join(found))
    return f"none in {looked} files, and none at GitHub"


_START = (
    ("Start a GitHub stand-in", start_github),
    ("Create a fleet", create_fleet),
    ("Add two machines", add_machines),
)
_SHORT_STEPS = (
    *_START,
    ("Allow issues", allow_issues),
    ("Crash a program", crash_checkout),
    ("Share the counts", share_counts),
    ("Create the issue", file_checkout),
    ("Look for duplicates", repeat_bundles),
    ("Search for leaked secrets", search_secrets),
)
_FULL_STEPS = (
    *_START,
    ("Crash programs", crash_programs),
    ("Report an error storm", report_storm),
    ("Compare the counts", compare_counts),
    ("Choose the node that creates issues", elect_filer),
    ("Create the issues", file_issues),
    ("Kill the node while it creates an issue", kill_before),
    ("Create an issue on the next node", file_as_next),
    ("Crash programs without a node", crash_alone),
    ("Restart the killed node", restart_killed),
    ("Kill the node while it creates an issue", kill_after),
    ("Restart the killed node", restart_killed),
    ("Create the missing issues", file_rest),
    ("Crash a worker that lacks a package", miss_package),
    ("Kill the node while it proposes a fix", kill_proposing),
    ("Let the checks turn green", finish_pull),
    ("Look for duplicates", repeat_bundles),
    ("Break the formatting in CI", ci.break_formatting),
    ("Merge the fix", ci.repair_formatting),
    ("Run a flaky test", ci.fail_by_chance),
    ("Search for leaked secrets", search_secrets),
)
SHORT = Story(_SHORT_STEPS, [CHECKOUT])
FULL = Story(_FULL_STEPS, BUGS)
