"""The control socket: a real Unix socket with the API of a node."""

import socket
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import msgspec
import pytest
import trio

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly, finish
from aggregator.base.text import rfc3339
from aggregator.issues.creating.election import LONGEST
from aggregator.issues.due import schedule
from aggregator.issues.due.verdict import Verdict, judge
from aggregator.issues.task import Outcome
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.state import Fact, FactKey, IssueState, issue_subject, kinds
from node.api.client import Client, Refused, Unreachable
from node.api.commands import Commands
from node.api.errors import index as error_index
from node.api.errors.index import ErrorIndex
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorFilter, ErrorRow
from node.api.schemas.issues import Panic
from node.api.server import serve
from node.cluster.service import Ranking
from node.ingest.sockets import bind
from tests.integration.view import NOW, ON, RECORD, REPOSITORY, WINDOW, FakeView, examine, some_view
from tests.unit.factories import BOB, name, tally


@asynccontextmanager
async def serving(view: FakeView, path: Path) -> AsyncGenerator[Client]:
    with closing(bind(path, socket.SOCK_STREAM, 0o600)) as bound:
        async with trio.open_nursery() as nursery:
            await nursery.start(serve, bound.socket, view.application)
            yield Client(path)
            nursery.cancel_scope.cancel()


def decline(view, number):
    change = kinds.SUPPRESS.change(name(number), REPOSITORY, value=Reason.NOT_PLANNED.name)
    view.known.shared.put_decision(view.known.shared.decide(*change, "filer"))


async def ask[T](question: Callable[..., T], *arguments: Any) -> T:
    return await trio.to_thread.run_sync(question, *arguments)


async def by_signature(client: Client) -> dict[str, ErrorRow]:
    return {row.signature: row for row in await ask(client.errors)}


async def test_errors_are_listed_with_state_reason_and_issue(tmp_path: Path):
    view = some_view(tmp_path)
    view.count(tally(2, 2, severity=2), origin=BOB)
    async with serving(view, tmp_path / "c.sock") as client:
        rows = await ask(client.errors)
    assert [(row.signature, row.state, row.reason) for row in rows] == [
        (name(2), "due", "DUE"),
        (name(3), "filed", "UP_TO_DATE"),
        (name(4), "muted", "MUTED"),
        (name(1), "new", "BELOW_THRESHOLD"),
    ]
    due, filed = rows[:2]
    assert (due.count, due.total, due.nodes, due.severity, due.threshold) == (
        7,
        7,
        ["alice", "bob"],
        "high",
        3,
    )
    assert (due.machines, due.last_seen) == (["machine alice", "machine bob"], "2027-01-15T08:14:50Z")
    assert due.issue is None
    assert filed.issue
    assert filed.issue.url == "https://github.com/acme/shop/issues/12"


@pytest.mark.long
async def test_the_node_filters_and_limits_errors(tmp_path: Path):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        for wanted, numbers in (
            (ErrorFilter(limit=2), [2, 3]),
            (ErrorFilter(state="muted"), [4]),
            (ErrorFilter(state="new"), [1]),
            (ErrorFilter(service="shop"), [1]),
            (ErrorFilter(environment="staging"), [2]),
            (ErrorFilter(severity="high"), [2]),
            (ErrorFilter(state="filed", severity="high"), []),
        ):
            rows = await ask(client.errors, wanted)
            assert [row.signature for row in rows] == [name(number) for number in numbers], wanted


@pytest.mark.long
async def test_limited_list_is_cheap_with_many_errors(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    view, judged = some_view(tmp_path), list[str]()
    for number in range(10, 30):
        view.count(*(tally(number * 1000 + each) for each in range(1000)), number=number)

    def count_and_judge(group: str, known: Knowledge, policy: Policy) -> Slowly[list[Verdict]]:
        judged.append(group)
        return judge(group, known, policy)

    for module in (error_index, schedule):
        monkeypatch.setattr(module, "judge", count_and_judge)
    async with serving(view, tmp_path / "c.sock") as client:
        for question, limit in (
            (lambda: client.errors(ErrorFilter(limit=50)), 50),
            (lambda: client.errors(ErrorFilter(state="due", limit=50)), 10),
            (client.status, 10),
            (client.bundles, 10),
            (client.stats, 50),
        ):
            judged.clear()
            await ask(question)
            assert len(judged) <= limit


@pytest.mark.long
async def test_a_long_list_arrives_complete_and_in_order(tmp_path: Path):
    view = some_view(tmp_path)
    view.count(*(tally(1000 + each) for each in range(250)), number=1)
    async with serving(view, tmp_path / "c.sock") as client:
        rows = await ask(client.errors)
    assert [row.signature for row in rows[3:]] == [name(1), *(name(1000 + each) for each in range(250))]


@pytest.mark.long
async def test_all_answers_agree_about_an_error(tmp_path: Path):
    off = f'[github]\nrepository = "{REPOSITORY}"\n'
    on = f"{off}[filing]\nissues = true\n"
    capped = Outcome(name(2), REPOSITORY, "waiting", Reason.CAP_REACHED)
    for settings, outcome, expected in (
        (on, None, ("due", "DUE")),
        (off, None, ("due", "FILING_OFF")),
        (on, capped, ("waiting", "CAP_REACHED")),
    ):
        view = some_view(tmp_path, settings)
        if outcome:
            view.came(outcome)
        async with serving(view, tmp_path / "c.sock") as client:
            row, status = (await by_signature(client))[name(2)], await ask(client.status)
            plan, detail = await ask(client.preview, name(2)), await ask(client.show, name(2))
            (bundle,) = await ask(client.bundles)
        for each in (row, plan, detail.errors[0], bundle):
            assert (each.state, each.reason) == expected
        assert (status.filing.pending, status.filing.waiting) == (1, {expected[1]: 1})
        assert status.enabled == (settings == on)


@pytest.mark.long
async def test_no_two_answers_contradict_each_other_about_any_error(tmp_path: Path):
    view, state = (
        some_view(tmp_path),
        {1: "new", 2: "due", 3: "filed", 4: "muted", 5: "refused", 6: "waiting"},
    )
    view.count(tally(5, 7), tally(6, 8), number=1)
    for number in (2, 4, 5, 6):  # they became due before anybody decided about them
        view.known.shared.put_fact(FactKey(REPOSITORY, name(number)), Fact(IssueState.PENDING, NOW))
    view.came(Outcome(name(6), REPOSITORY, "waiting", Reason.CAP_REACHED))
    async with serving(view, tmp_path / "c.sock") as client:
        await ask(client.decide, DecisionRequest(action="forget", subject=name(5)))
        rows, bundles = await by_signature(client), await ask(client.bundles)
        status, planned = (
            await ask(client.status),
            (await ask(lambda: client.bundle(dry_run=True))).planned,
        )
        for number, expected in state.items():
            row, plan = rows[name(number)], await ask(client.preview, name(number))
            (shown,) = (await ask(client.show, name(number))).errors
            listed = await ask(client.errors, ErrorFilter(state=expected))
            assert row.state == expected
            assert row == shown
            assert [each.signature for each in listed] == [name(number)]
            assert (plan.state, plan.reason) == (row.state, row.reason)
            assert (plan.action == "create") == (expected in ("due", "waiting"))
    waiting = {name(2), name(6)}
    assert {each.group for each in bundles} == {each.group for each in planned} == waiting
    assert all(
        (each.state, each.reason) == (rows[each.group].state, rows[each.group].reason)
        for each in bundles
    )
    assert (status.errors, status.filing.pending) == (len(state), len(waiting))


@pytest.mark.long
async def test_an_error_that_is_due_tells_why_it_gets_no_issue(tmp_path: Path):
    view = some_view(tmp_path)
    view.github.token = None
    async with serving(view, tmp_path / "c.sock") as client:
        row, plan = (await by_signature(client))[name(2)], await ask(client.preview, name(2))
        status = await ask(client.status)
    assert (row.state, row.reason) == (plan.state, plan.reason) == ("waiting", "NO_TOKEN")
    assert status.filing.trouble == {REPOSITORY: "NO_TOKEN"}


@pytest.mark.parametrize(("candidates", "reason"), [([], Reason.NO_TOKEN), (["bob"], Reason.DUE)])
def test_an_error_in_a_fleet_is_due_only_if_a_machine_can_create_its_issue(
    tmp_path: Path, candidates: list[str], reason: Reason
):
    def rank_candidates(_repository: str) -> Ranking:
        return Ranking(candidates, Reason.NO_TOKEN)

    view = some_view(tmp_path)
    view.github.token = None
    cluster = SimpleNamespace(election=SimpleNamespace(rank_candidates=rank_candidates))
    (verdict,) = finish(ErrorIndex(replace(view.services, cluster=cluster)).judge(name(2)))
    assert verdict.reason is reason


async def test_no_error_is_due_during_a_panic(tmp_path: Path):
    view = some_view(tmp_path)
    await Commands(view.services, examine).panic(Panic())
    (verdict,) = finish(ErrorIndex(view.services).judge(name(2)))
    assert (verdict.state, verdict.reason) == ("waiting", Reason.STOPPED)


@pytest.mark.long
async def test_an_error_is_due_again_as_soon_as_its_obstacle_is_removed(tmp_path: Path):
    """The next run may be 15 minutes away."""
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        for outcome in (
            Outcome(name(2), REPOSITORY, "waiting", Reason.FILING_OFF),
            Outcome(name(2), REPOSITORY, "waiting", Reason.STOPPED),
            Outcome(name(2), REPOSITORY, "waiting", Reason.NO_TOKEN),
            Outcome(name(2), REPOSITORY, "refused", Reason.GONE, 7),  # before `refile`
            Outcome(name(2), REPOSITORY, "refused", Reason.NOT_PLANNED, 7),
        ):
            view.came(outcome)
            assert (await ask(client.preview, name(2))).reason == "DUE", outcome
        public = Outcome(name(2), REPOSITORY, "refused", Reason.REPOSITORY_PUBLIC)
        view.came(public)
        view.github.learn([public])
        view.clock.time += LONGEST + 1
        assert (await ask(client.preview, name(2))).reason == "REPOSITORY_PUBLIC"
        view.github.troubles.clear()  # as a reload does
        assert len((await ask(lambda: client.bundle(dry_run=True))).planned) == 1


async def test_the_outcome_of_a_filed_error_leaves_it_filed(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        for state, reason, number, expected in (
            ("refused", Reason.TRANSFERRED, 12, ("refused", "TRANSFERRED")),
            ("waiting", Reason.RATE_LIMITED, 12, ("filed", "RATE_LIMITED")),
            ("waiting", Reason.OUTCOME_UNKNOWN, 0, ("filed", "UP_TO_DATE")),  # from before it was filed
        ):
            view.came(Outcome(name(3), REPOSITORY, state, reason, number))
            row = (await by_signature(client))[name(3)]
            assert (row.state, row.reason) == expected


async def test_status_shows_the_node_its_settings_and_the_last_bundle(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        summary = await ask(lambda: client.bundle(dry_run=False))
        status = await ask(client.status)
    assert status.bundle == summary
    assert (summary.unique, summary.meeting_threshold, summary.created) == (4, 2, 0)
    assert (status.node, status.machines, status.peers) == ("alice", {"alice": "machine alice"}, [])
    assert (status.errors, status.settled, status.leader) == (4, True, {REPOSITORY: "alice"})
    assert (status.received, status.acknowledged, status.refused) == (7, 5, {"count": 2})
    assert (status.configured, status.repository, status.max_log_lines) == (True, REPOSITORY, 100)
    assert (status.github_token.present, status.github_token.source) == (True, "GITHUB_TOKEN")


async def test_show_has_the_samples_without_their_secrets(tmp_path: Path):
    view = some_view(tmp_path)
    view.keep(2, b"\x81\xa3new\x01", slot=1)  # a sample of another version
    async with serving(view, tmp_path / "c.sock") as client:
        detail = await ask(client.show, name(2))
    assert [record["message"] for record in detail.records] == [RECORD.message]
    assert detail.records[0]["context"]["command"] == "shop run"
    assert "sk-0123456789abcdef" not in str(detail.records)


@pytest.mark.long
async def test_show_has_the_last_lines_of_a_long_log(tmp_path: Path):
    view, logs = some_view(tmp_path), [f"line {number}" for number in range(300)]
    view.keep(2, msgspec.msgpack.encode({"message": "a", "logs": logs}))
    async with serving(view, tmp_path / "c.sock") as client:
        detail = await ask(client.show, name(2))
    assert detail.records[0]["logs"][-1] == "line 299"


async def test_error_can_be_named_by_an_unambiguous_prefix(tmp_path: Path):
    view = some_view(tmp_path)
    view.count(tally(0xAB << 120, 1), number=1)
    async with serving(view, tmp_path / "c.sock") as client:
        assert (await ask(client.show, "s1-ab")).group == name(0xAB << 120)
        with pytest.raises(Refused, match="4 errors begin with s1-0"):
            await ask(client.show, "s1-0")
        view.known.ledger.set_lookback(0, WINDOW + 900)
        assert (await ask(client.show, "s1-ab")).errors[0].total == 1


@pytest.mark.long
async def test_event_loop_runs_while_a_sample_is_redacted_for_an_operator(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    def redact_slowly(*_: object) -> str:
        trio.from_thread.run(trio.lowlevel.checkpoint)  # raises if this call blocks the loop
        return "text"

    def redact_record(_: object) -> dict[str, str]:
        return {"message": redact_slowly()}

    monkeypatch.setattr("aggregator.issues.text.render.body", redact_slowly)
    monkeypatch.setattr("node.api.errors.queries.redact_again", redact_record)
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        assert (await ask(client.preview, name(2))).body == "text"
        assert (await ask(client.show, name(2))).records == [{"message": "text"}]


@pytest.mark.long
async def test_a_dry_run_applies_the_limit_to_each_repository(tmp_path: Path):
    view = FakeView(tmp_path, ON + 'routes = { web = "acme/web" }\n')
    view.count(*[tally(number, 5, service="web" if number > 25 else "shop") for number in range(1, 31)])
    async with serving(view, tmp_path / "c.sock") as client:
        summary = await ask(lambda: client.bundle(dry_run=True))
    assert [plan.repository for plan in summary.planned] == [REPOSITORY] * 10 + ["acme/web"] * 5


async def test_a_dry_run_shows_texts_and_files_nothing(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        summary = await ask(lambda: client.bundle(dry_run=True))
    assert (summary.dry_run, summary.unique, summary.meeting_threshold) == (True, 4, 2)
    assert [plan.group for plan in summary.planned] == [name(2)]
    assert summary.planned[0].labels == ["error-aggregator", "bug", "severity:high"]
    assert "shop/orders.py" in summary.planned[0].body
    assert "<b>" not in summary.planned[0].title
    assert view.last is None


@pytest.mark.long
@pytest.mark.parametrize(("muted", "other"), [(name(2), name(3)), (name(3), name(2))])
async def test_a_mute_covers_a_merged_error_only_until_the_split(tmp_path: Path, muted: str, other: str):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        await ask(client.decide, DecisionRequest(action="mute", subject=muted))
        before = (await by_signature(client))[other].state
        for action, state in (("merge", "muted"), ("split", before)):
            await ask(client.decide, DecisionRequest(action=action, subject=muted, other=other))
            rows = await by_signature(client)
            assert (rows[muted].state, rows[other].state) == ("muted", state)


async def test_a_merge_keeps_a_mute_forever_rather_than_one_with_a_condition(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        await ask(
            client.decide, DecisionRequest(action="mute", subject=name(2), until="rate", count=999)
        )
        await ask(client.decide, DecisionRequest(action="mute", subject=name(3)))
        await ask(client.decide, DecisionRequest(action="merge", subject=name(2), other=name(3)))
    assert [view.known.shared.value("mute", name(each))["until"] for each in (2, 3)] == ["forever"] * 2


async def test_refile_undoes_forget(tmp_path: Path):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        for action in ("forget", "refile"):
            await ask(client.decide, DecisionRequest(action=action, subject=name(2)))
        assert (await by_signature(client))[name(2)].state == "due"


async def test_status_says_for_an_hour_that_programs_had_to_wait(tmp_path: Path):
    view = some_view(tmp_path)
    view.counters.update(slow=1, busy=2)
    view.services.ingest.ended_at.update(slow=NOW - 3_700, busy=NOW - 3_500)
    async with serving(view, tmp_path / "c.sock") as client:
        assert (await ask(client.status)).told_to_wait == {"busy": 2}


@pytest.mark.long
async def test_a_decision_takes_effect_and_is_recorded(tmp_path: Path):
    for decision, state in (
        (DecisionRequest(action="mute", subject=name(2)), "muted"),
        (DecisionRequest(action="mute", subject=name(2), until="rate", count=10), "muted"),
        (DecisionRequest(action="mute", subject=name(2), until="rate", count=4), "due"),
        (DecisionRequest(action="mute", subject=name(2), until="release", release="1.2"), "due"),
        (
            DecisionRequest(action="mute", subject=name(2), until="environment", environment="staging"),
            "due",
        ),
        (
            DecisionRequest(action="mute", subject=name(2), until="environment", environment="live"),
            "muted",
        ),
        (DecisionRequest(action="forget", subject=name(2)), "refused"),
        (DecisionRequest(action="unmute", subject=name(4)), "due"),
        (DecisionRequest(action="refile", subject=name(3)), "due"),
    ):
        view = some_view(tmp_path)
        decline(view, 3)
        async with serving(view, tmp_path / "c.sock") as client:
            ruled = await ask(client.decide, decision)
            assert (await by_signature(client))[decision.subject].state == state
            assert (await ask(client.stats)).actions == {decision.action: 1}
        assert ruled.subject == decision.subject
        assert view.audit == [decision.action]


@pytest.mark.long
async def test_merged_errors_share_one_issue_until_split(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        await ask(client.decide, DecisionRequest(action="merge", subject=name(2), other=name(3)))
        merged = await ask(client.show, name(3))
        assert (merged.group, merged.joined) == (name(2), [name(3)])
        assert {row.issue.number for row in merged.errors if row.issue} == {12}
        with pytest.raises(Refused, match="already merged"):
            await ask(client.decide, DecisionRequest(action="merge", subject=name(3), other=name(2)))
        refile = DecisionRequest(action="refile", subject=name(2))
        assert (await ask(client.decide, refile)).decisions == []
        decline(view, 2)
        await ask(client.decide, refile)
        # though the issue belonged to the other one
        assert (await ask(client.show, name(2))).errors[0].state == "due"
        await ask(client.decide, DecisionRequest(action="split", subject=name(3)))
        assert (await ask(client.show, name(3))).joined == []
        with pytest.raises(Refused, match="was not merged"):
            await ask(client.decide, DecisionRequest(action="split", subject=name(3), other=name(2)))


async def test_invalid_decision_is_refused_with_a_reason(tmp_path: Path):
    view = some_view(tmp_path)
    async with serving(view, tmp_path / "c.sock") as client:
        for decision, why in (
            (DecisionRequest(action="mute", subject="s1-nothing"), "there is no error s1-nothing"),
            (DecisionRequest(action="mute", subject=name(2), until="rate"), "above 0"),
            (DecisionRequest(action="burn", subject=name(2)), "is not a decision"),
            (DecisionRequest(action="merge", subject=name(2)), "empty name"),
        ):
            with pytest.raises(Refused, match=why):
                await ask(client.decide, decision)
    assert view.audit == []


async def test_unmute_names_the_remedy_if_the_issue_was_closed_as_not_planned(tmp_path: Path):
    view = some_view(tmp_path)
    await view.services.state.decide("suppress", issue_subject(name(3), REPOSITORY), "NOT_PLANNED")
    async with serving(view, tmp_path / "c.sock") as client:
        with pytest.raises(Refused, match=r"is not muted: closed as not planned.*aggregator refile"):
            await ask(client.decide, DecisionRequest(action="unmute", subject=name(3)))


@pytest.mark.long
async def test_statistics_add_up(tmp_path: Path):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        stats = await ask(client.stats)
    assert (stats.signatures, stats.occurrences, stats.by_severity["high"]) == (4, 1056, 5)
    assert stats.by_service == {"shop": 1}
    assert [row.signature for row in stats.top] == [name(2), name(3), name(4), name(1)]


async def test_issues_and_due_errors_are_listed(tmp_path: Path):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        (issue,) = await ask(client.issues)
        (due,) = await ask(client.bundles)
    assert (issue.repository, issue.number, issue.count, issue.group) == (REPOSITORY, 12, 1000, name(3))
    assert (due.group, due.count, due.due_since) == (name(2), 5, rfc3339(NOW))


@pytest.mark.long
async def test_a_reload_takes_the_new_values_and_names_what_needs_a_restart(tmp_path: Path):
    view = some_view(tmp_path)
    config = tmp_path / "config.toml"
    async with serving(view, tmp_path / "c.sock") as client:
        config.write_text(f'{config.read_text()}[bundle]\nthreshold = 9\n[ingest]\ngroup = "daemon"\n')
        again = await ask(client.reload)
        assert (again.changed, again.restart) == (["ingest.group", "bundle.threshold"], ["ingest.group"])
        row = (await by_signature(client))[name(2)]
        assert (row.threshold, row.state) == (9, "new")
        config.write_text("[filing]\nissues = 7\n")
        with pytest.raises(Refused, match=r"config\.toml: filing\.issues is 7: expected true or false"):
            await ask(client.reload)
        assert (await by_signature(client))[name(2)].threshold == 9


async def test_bug_in_one_request_affects_no_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        with monkeypatch.context() as patched:
            patched.setattr(ErrorIndex, "judge", None)
            with pytest.raises(Refused, match="see its log"):
                await ask(client.errors)
        assert await ask(client.errors)


@pytest.mark.long
async def test_a_request_that_is_too_large_or_no_json_is_refused(tmp_path: Path):
    async with serving(some_view(tmp_path), tmp_path / "c.sock") as client:
        transport = httpx.AsyncHTTPTransport(uds=str(client.socket), verify=False)
        async with httpx.AsyncClient(transport=transport, base_url="http://node") as http:
            for content in (b"x", b'{"action": 7}', b'{"action":"' + b"x" * 70_000 + b'"}'):
                assert (await http.post("/v1/decisions", content=content)).status_code == 400
            assert (await http.get("/v1/errors?limit=-1")).status_code == 400


async def test_a_socket_that_a_dead_node_left_is_replaced(tmp_path: Path):
    path = tmp_path / "c.sock"
    dead = socket.socket(socket.AF_UNIX)
    dead.bind(str(path))
    dead.close()
    async with serving(some_view(tmp_path), path) as client:
        assert (await ask(client.status)).node == "alice"
    assert not path.exists()


async def test_without_a_node_the_error_names_socket_and_remedy(tmp_path: Path):
    with pytest.raises(Unreachable, match=r"none\.sock.*aggregator node"):
        await ask(Client(tmp_path / "none.sock").status)
