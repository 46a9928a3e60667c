"""Commands in comments, links to the source, and a renamed repository, with the real jobs and the stand-in."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.issues.due.verdict import judge
from aggregator.issues.life.changes import ListChangedIssues
from aggregator.issues.life.filed import is_closed
from aggregator.issues.text.source import find_path
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.state import joined
from node.api.triage.deeds import deed_text, deeds_of
from node.clock import SystemClock
from node.store import open_store
from node.store.state import open_state
from tests.github.acts import issues
from tests.integration.github_world import SHOP, github_world
from tests.integration.issues.filer import Filer
from tests.unit.factories import ALICE, name, tally


@pytest.fixture
async def filer(tmp_path):
    async with github_world() as world, open_store(tmp_path) as store:
        made = Filer(world, store, await open_state(store, "alice", SystemClock()))
        await made.file(1)
        yield made


@pytest.mark.long
async def test_triager_mutes_and_unmutes_and_gets_one_answer_each(filer):
    await filer.say(" /Mute \r\nWe know this one.")
    assert filer.mute == {"until": "forever"}
    assert (await filer.issue())["body"].startswith("**Muted.**")
    await filer.say("/unmute")
    filer.start()
    await filer.comments.poll()
    assert filer.mute is None
    assert (await filer.issue())["body"].startswith("**5 times")
    assert len(await filer.answers()) == 2


@pytest.mark.long
async def test_mute_for_a_time_ends(filer):
    await filer.say("/mute 2h")
    assert filer.mute == {"until": "forever", "ends": pytest.approx(filer.clock.now() + 7200, abs=600)}
    filer.clock.ahead = 7202
    await filer.issues.bundle()
    assert filer.mute is None
    assert "Muted" not in (await filer.issue())["body"]


@pytest.mark.long
async def test_mute_keeps_its_reason_until_it_ends(filer):
    await filer.say("/mute 2h known vendor problem")
    assert filer.mute["reason"] == "known vendor problem"
    assert "UTC: known vendor problem. " in (await filer.answers())[0]
    assert "UTC: known vendor problem.**" in (await filer.issue())["body"].partition("\n")[0]
    await filer.say("/mute 3h ask @bob, password=hunter2secret " + "*" * 400)
    body = (await filer.issue())["body"]
    assert body.count("Muted") == 1
    assert "@bob" not in body
    assert "hunter2" not in f"{body}{filer.mute}"
    await filer.say("/unmute")
    assert (await filer.issue())["body"].startswith("**5 times")


@pytest.mark.long
async def test_endless_mute_with_a_reason_wins_a_merge(filer):
    await filer.file(2)
    await filer.say("/mute 2h")
    short = filer.mute
    await filer.say("/mute forever: by design", 2)
    await filer.say("/merge #2")
    assert filer.mute == {"until": "forever", "reason": "by design", "own": short}


@pytest.mark.long
async def test_ambiguous_time_mutes_nothing_and_the_answer_says_why(filer):
    await filer.say("/mute 1M")
    assert filer.mute is None
    assert "ambiguous: it can mean minutes or months" in (await filer.answers())[0]


@pytest.mark.long
async def test_other_people_apps_and_quotes_have_no_effect(filer):
    await filer.say("/mute", login="reader", permission="pull")
    await filer.say("/mute", login="helper[bot]", permission="push")
    for text in ("> /mute", "Shall we /mute it?", "/muted", "/mute/all", "```\n/mute\n```"):
        await filer.say(text)
    assert (filer.mute, await filer.answers()) == (None, [])
    await filer.say("/mute", login="reader", permission="triage")
    assert filer.mute


@pytest.mark.long
async def test_wrong_command_is_explained(filer):
    for text in ("/mute soon", "/mute 9999d", "/merge", "/merge #1", "/merge #77", "/merge a/b#2"):
        await filer.say(text)
    answers = await filer.answers()
    assert ["Nothing was" in each for each in answers] == [True] * 6
    assert "the fleet did not create #77" in answers[4]
    assert "close this issue as a duplicate of #77" in answers[4]
    assert filer.mute is None


@pytest.mark.long
async def test_duplicate_that_a_comment_marks_cannot_mute_its_original_and_can_be_undone(filer):
    await filer.file(2)
    await filer.say("Duplicate of #2")
    await filer.world.person("close", number=1, login="alice", state_reason="not_planned")
    await filer.file(2)
    await filer.say("/mute")
    await filer.say("/unmute")
    assert "Nothing was muted, because this issue is a duplicate of #2" in (await filer.answers())[0]
    assert [each["state"] for each in await filer.world.issues()] == ["closed", "open"]
    assert joined(filer.state.shared, name(1)) == {name(1), name(2)}
    await filer.file(2)
    await filer.world.control("POST", "/clock", advance=10)
    await filer.world.person("unmark_duplicate", number=1, login="alice")
    await filer.file(2)
    assert joined(filer.state.shared, name(1)) == {name(1)}


@pytest.mark.long
async def test_merge_closes_the_later_issue(filer):
    await filer.file(2)
    await filer.say("/merge #1", 2)
    assert joined(filer.state.shared, name(1)) == {name(1), name(2)}
    assert [each["duplicate_of"] for each in await filer.world.issues()] == [None, 1]


@pytest.mark.long
async def test_unmute_reopens_a_declined_issue(filer):
    await filer.world.person("close", number=1, login="trent", state_reason="not_planned")
    await filer.issues.bundle()
    assert [each.value for each in filer.state.shared.decisions("suppress")] == ["NOT_PLANNED"]
    await filer.say("/unmute")
    assert (await filer.issue())["state"] == "open"
    assert [each.value for each in filer.state.shared.decisions("suppress")] == [None]


@pytest.mark.long
async def test_filer_that_has_not_heard_of_a_command_does_not_repeat_it(filer):
    await filer.say("/mute")
    await filer.state.decide("obeyed", SHOP, None)
    await filer.state.decide("mute", name(1), None)
    filer.start()
    await filer.comments.poll()
    assert (filer.mute, len(await filer.answers())) == (None, 1)


@pytest.mark.long
async def test_only_the_filer_reads_comments_and_no_news_cost_nothing(filer):
    filer.reason = Reason.NOT_ELECTED
    await filer.say("/mute")
    assert await filer.world.asked("GET", "/issues/comments") == []
    hub = filer.world.standin.world
    for _ in range(120):
        issues.comment(hub, hub.first_repository.issues[1], hub.user("reader"), hub.now(), "+1")
    filer.reason = None
    for _ in range(3):
        await filer.comments.poll()
    assert filer.mute
    asked = await filer.world.asked("GET", "/issues/comments")
    assert [each["status"] for each in asked] == [200, 200, 200, 304]


@pytest.mark.long
async def test_renamed_repository_is_no_outage_and_has_each_issue_once(filer):
    await filer.world.control("PATCH", f"/repositories/{SHOP}", new_name="store")
    assert await filer.file(2) == [Reason.CREATED]
    filer.start("acme/store")
    await filer.issues.bundle()
    verdicts = finish(judge(name(1), filer.known, filer.settings.policy))
    assert [(each.repository, each.state) for each in verdicts] == [("acme/store", "filed")]
    assert len(await filer.world.issues()) == 2


@pytest.mark.long
async def test_issue_links_its_innermost_own_line(filer):
    files = {"src/shop/my cart.py": "pass\n"}
    commit = await filer.world.control("POST", "/commits", files=files)
    library = Frame("get", "requests.api", "/venv/lib/python3.12/site-packages/requests/api.py", 7)
    for number, file in (2, "/srv/shop/my cart.py"), (3, "/srv/shop/absent.py"):
        frames = [Frame("total", "shop.cart", file, 12), library]
        filer.sample = ErrorRecord(message="id", exceptions=[ExceptionInfo("KeyError", frames=frames)])
        await filer.file(number)
    assert f"/{SHOP}/blob/{commit['sha']}/src/shop/my%20cart.py#L12)" in (await filer.issue(2))["body"]
    assert "/blob/" not in (await filer.issue(3))["body"]


@pytest.mark.long
async def test_source_link_follows_a_release_that_is_a_commit_or_tag(filer):
    world = filer.world
    old, new = [(await world.control("POST", "/commits", files={"cart.py": x}))["sha"] for x in "ab"]
    for ref in ("refs/tags/v1.4", "refs/heads/staging"):
        await world.http.post(
            f"{world.standin.url}/repos/{SHOP}/git/refs",
            json={"ref": ref, "sha": old},
            headers={"Authorization": f"Bearer {world.standin.token}"},
        )
    raised = [ExceptionInfo("KeyError", frames=[Frame("total", "cart", "/srv/cart.py", 1)])]
    cases = {old: old, old[:8]: old, "shop@1.4": old, "staging": new, "../1.4": new}
    for number, (release, commit) in enumerate(cases.items(), 2):
        filer.sample = ErrorRecord(message="id", exceptions=raised, release=release)
        await filer.file(number)
        assert f"/blob/{commit}/cart.py#L1)" in (await filer.issue(number))["body"], release


def test_file_on_a_machine_is_found_in_the_repository_unless_it_is_in_doubt():
    paths = ["main.py", "web/main.py", "src/shop/cart.py", "a/lib/util.js", "b/lib/util.js"]
    cases = {
        "/app/main.py": "main.py",
        "C:\\srv\\web\\main.py": "web/main.py",
        "./cart.py": "src/shop/cart.py",
        "/venv/site-packages/shop/cart.py": "src/shop/cart.py",
        "/venv/site-packages/uvicorn/main.py": "",
        "/app/other/cart.py": "",
        "/app/lib/util.js": "",
        "/": "",
    }
    assert {file: find_path(file, paths) for file in cases} == cases


@pytest.mark.long
async def test_history_names_the_author_of_a_comment(filer):
    await filer.say("/mute 1h")
    assert list(map(deed_text, deeds_of(filer.state.shared, [name(1)]))) == ["Muted for 1 hour by trent"]


@pytest.mark.long
async def test_poll_records_what_people_do_and_is_free_while_nothing_changes(filer):
    shared = filer.state.shared
    for action, closed in (("close", True), ("reopen", False)):
        await filer.world.person(action, number=1, login="trent")
        await filer.changes.poll()
        assert is_closed(shared, name(1), SHOP) is closed
    calls = filer.issues.github.github.client.statistics.calls
    await filer.changes.poll()
    assert filer.issues.github.github.client.statistics.calls == calls + 1
    assert (await filer.world.asked("GET", "/issues"))[-1]["status"] == 304


@pytest.mark.long
async def test_occurrence_after_a_pause_or_in_a_further_release_makes_the_filer_look(filer, monkeypatch):
    start, looks = filer.clock.now(), []
    monkeypatch.setattr(filer.clock, "now", lambda: start + filer.clock.ahead)
    monkeypatch.setattr(filer.clock, "elapsed", lambda: filer.clock.ahead)
    for second, release in ((0, "1"), (6, "1"), (12, "2"), (13, "3"), (18, "3"), (24, "3"), (40, "3")):
        filer.clock.ahead, before = second, len(await filer.world.asked("GET", "/issues"))
        tallies = [tally(1, last=start + second, releases={release: 1})]
        key = PageKey(ALICE, int(start // 900) * 900, 2 + second)
        filer.known.ledger.put(Page(key, 1, write_body(tallies)), tallies)
        await filer.changes.poll_suspected()
        looks += [second] * (len(await filer.world.asked("GET", "/issues")) - before)
    assert looks == [0, 12, 18, 40]


@pytest.mark.long
async def test_filing_does_not_wait_for_the_changed_issues_and_outdates_their_list(filer, monkeypatch):
    github, lists = filer.issues.github.github, []

    async def perform(call, original=github.perform):
        answer = await original(call)
        if isinstance(call, ListChangedIssues):
            lists.append(answer)
            if len(lists) == 1:
                await filer.world.person("reopen", number=1, login="trent")
                assert Reason.CREATED in await filer.file(2)
        return answer

    await filer.world.person("close", number=1, login="trent")
    monkeypatch.setattr(github, "perform", perform)
    await filer.changes.poll()
    assert len(lists) == 2
    assert not is_closed(filer.state.shared, name(1), SHOP)
