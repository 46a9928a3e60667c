"""A draft is a conversation: red checks, `/fix` and reviews give it further rounds."""

import pytest
import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.times import DAY
from aggregator.records.record import ExceptionInfo, Frame
from aggregator.state import merge_subject
from node.pulls.tasks import following
from node.pulls.tasks import service as pulls
from tests.integration.mender import Mender, mending
from tests.integration.network_fleet import until
from tests.integration.talker import BRANCH, DRAFT, ISSUE, SECRET, Talker
from tests.unit.factories import name
from tests.unit.pull_desk import FIX


@pytest.fixture
async def bare(tmp_path):
    async with mending(tmp_path, Talker) as made:
        await made.push({"cart.py": "run = 0\n", "tax.py": "a\nb\nc\nd\ne\n"}, "main")
        yield made


@pytest.fixture
async def node(bare):
    await bare.work(1)
    return bare


# Red checks


@pytest.mark.long
async def test_red_checks_get_one_round_with_their_key_lines_and_the_earlier_diff(node):
    await node.fail_checks()
    await node.work()
    assert "total is 7" in node.task
    assert "-run = 0\n+run = 1" in node.task
    assert SECRET not in node.task
    assert (await node.read("cart.py"), await node.count("Diagnosis 2")) == ("run = 2\n", 1)
    await node.fail_checks()
    for node.clock.ahead in (0, 2 * DAY):
        node.change_filer()
        await node.work()
    assert (len(node.checked), node.record().state) == (2, "failed")
    assert [each.reason for each in node.news] == [Reason.PULL_FAILED]
    assert "Pushed" in await node.ask("/fix")
    assert node.record().state == "draft"


@pytest.mark.long
async def test_rounds_of_people_do_not_use_up_the_automatic_one(node):
    await node.ask("/fix one")
    await node.ask("/fix two")
    await node.fail_checks()
    await node.work()
    assert await node.read("cart.py") == "run = 4\n"


@pytest.mark.long
async def test_automatic_round_that_changes_nothing_leaves_the_draft_to_people(node):
    node.writes = {}
    await node.fail_checks()
    await node.work()
    await node.work()
    assert (len(node.checked), node.record().state, await node.count("Diagnosis 2")) == (2, "failed", 1)


@pytest.mark.parametrize(("model", "fixer"), [("openai/gpt-5", "engine"), ("", FIX.fixer)])
@pytest.mark.long
async def test_red_draft_of_a_fixer_goes_to_the_agent_or_is_made_again(bare, model, fixer):
    bare.fix = FIX
    bare.start(model=model)
    await bare.work(1)
    await bare.fail_checks()
    await bare.work()
    assert (bare.record().fixer, bare.record().attempt) == (fixer, 2)
    assert ("Pushed" if model else "pulls.model") in await bare.ask("/fix use another package")


# Words


@pytest.mark.parametrize("number", [ISSUE, DRAFT])
@pytest.mark.long
async def test_only_the_own_words_of_a_writer_reach_the_agent(node, number):
    await node.say("/fix WRONG", number, login="helper", permission="triage")
    await node.world.person(
        "comment", number=number, login="lint[bot]", permission="push", body="/fix WRONG"
    )
    await node.say("WRONG", number)
    words = 'Say "größer".\n' + "Keep the name. " * 400 + "Thanks."
    answer = await node.ask(f"/fix {words}\n\n> WRONG\n<!-- WRONG -->", number)
    assert words in node.task
    assert "WRONG" not in node.task
    assert node.record().head in answer
    assert "Diagnosis 2" in answer
    await node.work()
    assert (len(node.checked), await node.count("Pushed")) == (2, 1)


@pytest.mark.long
async def test_words_reach_the_first_attempt_and_hold_in_later_rounds(bare):
    bare.fix = FIX
    await bare.world.person("open")
    await bare.ask("/fix\nreturn zero", ISSUE)
    await bare.ask("/fix add a docstring")
    assert ["return zero" in each.task for each in bare.checked] == [True, True]


@pytest.mark.long
async def test_review_starts_one_round_with_the_inline_comments_of_its_author(node):
    inline = [{"path": "cart.py", "line": 1, "body": "WRONG"}]
    await node.review("WRONG", comments=inline, login="reader", permission="pull")
    await node.review("WRONG", "COMMENT", comments=inline, login="other")
    await node.review("", "COMMENT", comments=[{**inline[0], "body": "Add a type."}])
    await node.work()
    assert len(node.checked) == 1
    await node.review("Too clever.", comments=[{**inline[0], "body": "Use a loop."}])
    for _ in range(2):
        node.change_filer()
        await node.work()
    assert "Too clever.\n\nAbout cart.py:1:\nUse a loop.\n\nAbout cart.py:1:\nAdd a type." in node.task
    assert ("WRONG" in node.task, len(node.checked), await node.count("Pushed")) == (False, 2, 1)


@pytest.mark.parametrize("is_review", [False, True])
@pytest.mark.long
async def test_text_that_another_account_has_edited_does_not_count(node, is_review):
    for editor, runs in (("other", 1), ("writer", 2)):
        text = await (node.review if is_review else node.say)("/fix rename it")
        method, path = ("PUT", f"pulls/{DRAFT}/reviews") if is_review else ("PATCH", "issues/comments")
        await node.api(method, f"{path}/{text['id']}", editor, body=f"/fix edit of {editor}")
        await node.work()
        assert len(node.checked) == runs
    assert ("edit of other" in node.task, await node.count("others have edited")) == (False, 1)


@pytest.mark.long
async def test_commands_on_the_pull_request_of_a_person_get_no_answer(node):
    number, _ = await node.open_pull("writer", permission="push")
    for command in ("/fix it", "/approve", "/revert"):
        await node.say(command, number)
    await node.work()
    assert (await node.answers(number), len(node.checked)) == ([], 1)


@pytest.mark.long
async def test_failed_round_is_explained_and_fix_alone_repeats_it(node):
    assert "Say what to change" in await node.ask("/fix")
    node.failing = ["engine"]
    answer = await node.ask("/fix use a loop")
    assert "Nothing was pushed" in answer
    assert "Diagnosis 2" in answer
    assert await node.read("cart.py") == "run = 1\n"
    node.failing = []
    assert "Pushed" in await node.ask("/fix")
    assert "use a loop" in node.task


@pytest.mark.parametrize("allowed", [False, True])
@pytest.mark.long
async def test_variables_of_an_sdk_reach_the_agent_only_with_the_setting(bare, allowed):
    frame = Frame("total", "cart", "cart.py", variables={"street": "9 Wren Lane"})
    bare.sample = replace(bare.sample, exceptions=[ExceptionInfo("ZeroDivisionError", frames=[frame])])
    bare.filing_variables = str(allowed).lower()
    bare.start()
    await bare.work(1)
    await bare.ask("/fix use a loop")
    assert ["Wren Lane" in each.task for each in bare.checked] == [allowed, allowed]


# The branch


@pytest.mark.parametrize("moved", [{}, {"new.py": "new\n"}, {"tax.py": "a\nb\nc\nd\nE\n"}])
@pytest.mark.long
async def test_round_keeps_the_commits_of_people_and_of_the_base_branch(node, moved):
    theirs = await node.push({"tax.py": "A\nb\nc\nd\ne\n", "README.md": None})
    if moved:
        await node.push(moved, "main")
    await node.ask("/fix use a loop")
    assert ("new.py" in node.files) == ("new.py" in moved)
    commit = await node.api("GET", f"git/commits/{node.record().head}")
    if "new.py" in moved:  # the merge lies between them
        commit = await node.api("GET", f"git/commits/{commit['parents'][0]['sha']}")
    assert commit["parents"][0]["sha"] == theirs
    await node.world.person("ready", number=DRAFT, login="writer", permission="push")
    await node.act("merge", DRAFT)
    wanted = {"cart.py": "run = 2\n", "README.md": None, **moved}
    wanted["tax.py"] = moved.get("tax.py", "a\nb\nc\nd\ne\n").replace("a", "A")
    assert {path: await node.read(path, "main") for path in wanted} == wanted


@pytest.mark.long
async def test_second_round_on_a_moved_base_survives_a_rebase(node):
    await node.push({"new.py": "new\n"}, "main")
    assert "after a merge of the base branch" in await node.ask("/fix use a loop")
    assert len(await node.world.asked("PATCH", BRANCH)) == 1
    await node.push({"later.py": "later\n"}, "main")
    clone = node.rebase()
    assert [(clone / each).read_text() for each in ("cart.py", "new.py")] == ["run = 2\n", "new\n"]
    await node.push({"notes.txt": "A new head makes the node count its commits.\n"})
    await node.work()
    assert node.record().attempt == 2


@pytest.mark.parametrize("moved", [{}, {"new.py": "new\n"}, {"tax.py": "a\nb\nc\nd\nE\n"}])
@pytest.mark.long
async def test_second_attempt_of_a_fixer_survives_a_rebase(bare, moved):
    bare.fix, bare.writes = replace(FIX, changes=()), {"tax.py": "wrong\nb\nc\nd\ne\n"}
    bare.start(model="")
    await bare.work(1)
    if moved:
        await bare.push(moved, "main")
    bare.writes = {"tax.py": (await bare.read("tax.py", "main")).replace("a", "right")}
    await bare.fail_checks()
    await bare.work()
    await bare.push({"later.py": "later\n"}, "main")
    assert (bare.rebase() / "tax.py").read_text() == await bare.read("tax.py") == bare.writes["tax.py"]


@pytest.mark.long
async def test_round_keeps_a_binary_file_of_a_person(node):
    await node.api("PUT", "contents/logo.png", branch=BRANCH, message="Add the logo", content="/9j/")
    await node.push({"new.py": "new\n"}, "main")
    assert "Pushed" in await node.ask("/fix use a loop")
    assert (await node.api("GET", f"contents/logo.png?ref={BRANCH}"))["content"].strip() == "/9j/"


@pytest.mark.parametrize("has_moved", [False, True])
@pytest.mark.long
async def test_round_takes_back_files_of_the_earlier_diff(node, has_moved):
    node.writes = {"extra.py": "x\n"}
    await node.ask("/fix add a file")
    if has_moved:
        await node.push({"new.py": "new\n"}, "main")
    node.writes = {"extra.py": None, "cart.py": None, "tax.py": "right\n"}
    await node.ask("/fix the cause is in tax.py")
    assert [await node.read(path) for path in node.writes] == [None, "run = 0\n", "right\n"]
    assert node.record().files == ("tax.py",)


@pytest.mark.long
async def test_push_of_a_person_during_a_round_stays_the_head(node):
    node.meanwhile = lambda: node.push({"cart.py": "mine\n"})
    assert "somebody has pushed" in await node.ask("/fix use a loop")
    assert await node.read("cart.py") == "mine\n"


@pytest.mark.long
async def test_draft_that_is_closed_during_a_round_gets_no_commit_and_no_successor(node):
    async def close():
        await node.say("/fix and more")
        await node.comments.poll()
        await node.api("PATCH", f"pulls/{DRAFT}", state="closed")

    node.meanwhile = close
    await node.ask("/fix use a loop")
    await node.work()
    assert await node.count("closed in the meantime") == 2
    assert (await node.read("cart.py"), await node.open_pulls()) == ("run = 1\n", [])


# Approvals and costs


@pytest.mark.long
async def test_round_waits_for_its_approval_and_new_words_replace_its_change(node):
    for text in ("first", "second"):
        node.writes = {"migrations/1.py": text}
        assert f"+{text}" in await node.ask(f"/fix {text} migration")
    assert "shows the diff" in await node.ask("/fix", ISSUE)
    assert await node.read("migrations/1.py") is None
    node.start()
    assert "Pushed" in await node.ask("/approve")
    assert (await node.read("migrations/1.py"), len(node.checked)) == ("second", 3)
    assert "first migration" in node.task
    assert [each.reason for each in node.news] == [Reason.PULL_WAITS] * 2


@pytest.mark.long
async def test_request_waits_for_the_limit_on_cost_and_says_so_once(node):
    node.start(cost_per_day=1)
    await node.ask("/fix use a loop")
    await node.work()
    assert (await node.count("pulls.cost_per_day"), len(node.checked)) == (1, 1)
    node.clock.ahead = DAY + 1
    await node.work()
    assert await node.count("Pushed") == 1


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.long
async def test_request_during_a_run_gets_the_next_round(bare, is_first):
    async def interject():
        await bare.say("/fix add a docstring", ISSUE)
        await bare.comments.poll()

    if not is_first:
        await bare.work(1)
        await bare.say("/fix use a loop")
    bare.meanwhile = interject
    await bare.work(1)
    await bare.work()
    assert ["docstring" in each.task for each in bare.checked[-2:]] == [False, True]
    assert await bare.count("Pushed", ISSUE) == 1


@pytest.mark.parametrize(
    ("method", "path", "when", "restart"),
    [
        ("PATCH", "*/git/refs/heads/*", "before", Mender.start),
        ("PATCH", "*/git/refs/heads/*", "after", Mender.start),
        ("PATCH", "*/git/refs/heads/*", "after", Mender.change_filer),
        ("POST", "*/comments", "before", Mender.change_filer),
        ("POST", "*/comments", "after", Mender.start),
        ("GET", "*/tarball/*", "before", Mender.change_filer),
    ],
)
@pytest.mark.long
async def test_round_is_paid_pushed_and_answered_once_whatever_fails(node, method, path, when, restart):
    await node.say("/fix use a loop")
    await node.comments.poll()
    await node.world.fault("FLT-03", method, path, when=when, status=502, times=9)
    await node.pulls.work()
    await node.world.heal()
    restart(node)
    await node.work()
    await node.work()
    assert (len(node.checked), node.record().attempt, await node.count("Pushed")) == (2, 2, 1)


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.long
async def test_run_that_died_with_its_machine_is_answered_and_not_paid_again(bare, is_first):
    async def die():
        life.cancel()
        await trio.sleep_forever()

    await (bare.world.person("open") if is_first else bare.work(1))
    with trio.CancelScope() as life:
        bare.meanwhile = die
        await bare.ask("/fix use a loop", ISSUE)
    runs = len(bare.checked)
    bare.change_filer()
    await bare.work()
    assert (len(bare.checked), await bare.count("was lost", ISSUE)) == (runs, 1)
    await bare.ask("/fix", ISSUE)
    assert len(bare.checked) == runs + 1
    assert "use a loop" in bare.task


# New pull requests


@pytest.mark.long
async def test_fix_replaces_a_draft_with_a_conflict_once_the_new_change_passes(node):
    await node.push({"cart.py": "run = None\n"}, "main")
    await node.review("Use a loop.")
    await node.work()
    node.failing = ["engine"]
    await node.ask("/fix")
    assert await node.open_pulls() == [(DRAFT, BRANCH)]
    node.failing = []
    assert "#3" in await node.ask("/fix")
    assert (await node.open_pulls(), len(node.checked)) == ([(3, f"{BRANCH}.2")], 3)
    assert "Use a loop." in node.task
    assert "+run = 1" in node.task
    assert (node.files["cart.py"], node.checked[-1].changes) == ("run = None\n", ())
    assert "to #3" in await node.ask("/fix add a docstring")


@pytest.mark.parametrize("fix", [None, FIX])
@pytest.mark.long
async def test_replacement_goes_on_if_the_answer_to_the_closing_is_lost(bare, fix):
    bare.fix = fix
    await bare.work(1)
    await bare.push({"cart.py": "run = None\n"}, "main")
    await bare.world.fault("FLT-03", "PATCH", f"*/issues/{DRAFT}", when="after", status=502, times=9)
    await bare.ask("/fix")
    await bare.world.heal()
    bare.start()
    await bare.work()
    assert await bare.open_pulls() == [(3, f"{BRANCH}.2")]
    assert sum(each.fixer == "engine" for each in bare.checked) == (0 if fix else 2)


@pytest.mark.parametrize("number", [ISSUE, DRAFT])
@pytest.mark.parametrize("end", ["close", "merge"])
@pytest.mark.long
async def test_fix_makes_a_new_draft_after_the_end_of_the_last_one(node, end, number):
    await node.ask("/fix OUTDATED")
    for action in ("ready", end):
        await node.world.person(action, number=DRAFT, login="writer", permission="push")
    if number == ISSUE:
        await node.work()
    assert "#3" in await node.ask("/fix guard the caller", number)
    await node.work()
    assert await node.open_pulls() == [(3, f"{BRANCH}.2")]
    assert "guard the caller" in node.task
    assert "OUTDATED" not in node.task
    assert (await node.world.issues())[0]["state"] == "open"


@pytest.mark.long
async def test_new_draft_waits_for_the_limit_on_pull_requests_and_says_so(node):
    for number in (2, 3, 4):
        await node.api("PATCH", f"pulls/{number}", state="closed")
        answer = await node.ask("/fix", ISSUE)
    assert ("3 pull requests an hour" in answer, len(node.checked)) == (True, 3)


@pytest.mark.long
async def test_merged_errors_share_their_conversation(bare):
    await bare.work(2)
    await bare.state.decide("merge", merge_subject(name(1), name(2)), True)
    assert "Pushed" in await bare.ask("/fix use a loop", ISSUE)
    await bare.push({"cart.py": "run = None\n"}, "main")
    await bare.ask("/fix")
    assert ([number for number, _ in await bare.open_pulls()], len(bare.checked)) == ([3], 3)


# Polls


@pytest.mark.long
async def test_review_is_noticed_without_a_run_of_issues_while_the_agent_works(node, monkeypatch):
    async def review():
        await node.review("Use a loop.")
        await until(lambda: list(node.state.shared.decisions("round-request")))

    monkeypatch.setattr(pulls, "EVERY", 0.1)
    node.meanwhile = review
    await node.fail_checks()
    with trio.fail_after(120):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.pulls.run)
            await until(lambda: node.record().attempt == 3, 120)
            nursery.cancel_scope.cancel()
    assert "Use a loop." in node.task


@pytest.mark.long
async def test_polls_take_turns_and_cost_nothing_while_nothing_changes(bare, monkeypatch):
    async def poll():
        await bare.world.control("DELETE", "/requests")
        await bare.pulls.poll()
        return await bare.world.control("GET", "/requests")

    assert await poll() == []
    for error in (1, 2):
        bare.writes = {f"{error}.py": "pass\n"}
        await bare.work(error)
    await poll()
    monkeypatch.setattr(following, "PER_POLL", 1)
    for number in (2, 4, 2):
        asked = await poll()
        assert [each["status"] for each in asked] == [304] * 6
        assert any(each["path"].endswith(f"/pulls/{number}") for each in asked)


@pytest.mark.parametrize(("fixer", "check"), [("own-stale", ""), ("executable", "make,test")])
@pytest.mark.long
async def test_commands_of_a_team_get_the_python_of_the_project(bare, fixer, check):
    await bare.push({".python-version": "3.9\n"}, "main")
    bare.fix = replace(FIX, fixer=fixer)
    bare.start(check=check)
    await bare.work(1)
    assert [each.pythons for each in bare.checked] == [("3.9",)]


@pytest.mark.long
async def test_new_attempt_after_a_merge_gets_the_merged_diff(node):
    await node.act("merge", DRAFT)
    await node.ask("/fix it missed empty carts", ISSUE)
    assert all(each in node.task for each in ("was merged", "-run = 0\n+run = 1", "empty carts"))
