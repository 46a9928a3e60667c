"""Claims on the stand-in: only one of many processes succeeds, and a lost answer creates no second winner."""

from collections.abc import AsyncGenerator
from math import inf

import msgspec
import pytest
import trio
from github import GithubException
from github.Requester import Requester

from aggregator.base.reason import Reason
from aggregator.github.calls import AdvanceClaim, CreateClaim, ReadClaim
from aggregator.github.claims import Claim, ref
from aggregator.github.failures import Failure, GraphQLLimited, NotSent, Rejected, Unsure
from tests.integration.github_world import ROOT, SHOP, World, claim, github_world

REFS = "/git/refs"
THE_REF = "/git/refs/error-aggregator/issue/" + ROOT


@pytest.fixture
async def world() -> AsyncGenerator[World]:
    async with github_world() as made:
        yield made


async def created(world: World, nonce: str = "one") -> Claim:
    head = await world.github().perform(CreateClaim(claim(nonce)))
    assert head is not None
    return head


@pytest.mark.long
async def test_claim_is_created_once_and_can_be_read_back(world: World) -> None:
    github = world.github()
    assert await github.perform(ReadClaim(SHOP, ROOT)) is None
    head = await github.perform(CreateClaim(claim()))
    assert head is not None
    assert head == await github.perform(ReadClaim(SHOP, ROOT))
    assert len(head.sha) == 40
    assert msgspec.structs.replace(head, sha="") == claim()
    assert await github.perform(CreateClaim(claim("two"))) == head


@pytest.mark.long
async def test_only_one_of_many_processes_wins_a_claim(world: World) -> None:
    won: list[str] = []

    async def contend(nonce: str) -> None:
        head = await world.github().perform(CreateClaim(claim(nonce)))
        if head is not None and head.nonce == nonce:
            won.append(nonce)

    async with trio.open_nursery() as nursery:
        for number in range(6):
            nursery.start_soon(contend, f"nonce-{number}")
    head = await world.github().perform(ReadClaim(SHOP, ROOT))
    assert head is not None
    assert won == [head.nonce]


@pytest.mark.long
async def test_repeated_claim_is_the_same_claim(world: World) -> None:
    head = await created(world)
    assert await world.github().perform(CreateClaim(claim())) == head


LOST = [("FLT-01", ""), ("FLT-02", ""), ("FLT-03", "before"), ("FLT-03", "after")]


@pytest.mark.parametrize(("fault", "effect"), LOST)
@pytest.mark.long
async def test_claim_with_a_lost_answer_is_unsure_until_it_is_repeated(
    world: World, fault: str, effect: str
) -> None:
    await world.fault(fault, "POST", "*/git/refs", when=effect)
    with pytest.raises(Unsure):
        await world.github().perform(CreateClaim(claim()))
    assert len(await world.asked("POST", REFS)) == 1
    head = await created(world)
    assert head.nonce == "one"
    assert await created(world, "two") == head


@pytest.mark.long
@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02", "FLT-03", "RTE-01", "RTE-02"])
async def test_claim_with_a_failed_commit_counts_as_not_made(world: World, fault: str) -> None:
    await world.fault(fault, "POST", "*/git/commits")
    with pytest.raises(NotSent):
        await world.github().perform(CreateClaim(claim()))
    assert await world.asked("POST", REFS) == []


@pytest.mark.long
async def test_claim_that_a_proxy_sends_twice_is_still_ours(world: World) -> None:
    await world.fault("FLT-06", "POST", "*/git/refs")
    assert await world.github().perform(CreateClaim(claim())) is not None


@pytest.mark.long
async def test_taken_claim_stays_taken_while_reads_are_stale(world: World) -> None:
    await created(world)
    await world.fault("FLT-05", path="*/git/ref/*", seconds=60)
    assert await world.github().perform(CreateClaim(claim("two"))) is None


@pytest.mark.long
async def test_a_taken_claim_whose_holder_cannot_be_read_is_unsure(world: World) -> None:
    await created(world)
    await world.fault("FLT-02", "GET", "*/git/ref/*", times=9)
    with pytest.raises(Unsure):
        await world.github().perform(CreateClaim(claim("two")))


@pytest.mark.long
async def test_advanced_claim_has_the_new_content(world: World) -> None:
    head = await created(world)
    assert await world.github().perform(AdvanceClaim(head.filed(7, 1_800_000_060.0))) is not None
    now = await world.github().perform(ReadClaim(SHOP, ROOT))
    assert now is not None
    assert (now.state, now.number) == ("filed", 7)


@pytest.mark.long
async def test_only_one_of_two_processes_advances_a_claim(world: World) -> None:
    head = await created(world)
    first, second = (
        msgspec.structs.replace(head, nonce=nonce, parent=head.sha, sha="") for nonce in ("b", "c")
    )
    assert await world.github().perform(AdvanceClaim(first)) is not None
    assert await world.github().perform(AdvanceClaim(second)) is None
    assert await world.github().perform(AdvanceClaim(first)) is not None


@pytest.mark.long
@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02", "FLT-03"])
async def test_advance_with_a_lost_answer_is_unsure_until_it_is_repeated(
    world: World, fault: str
) -> None:
    following = (await created(world)).filed(7, 1_800_000_060.0)
    for method, path, held_until in (("POST", "/graphql", 0.0), ("PATCH", THE_REF, inf)):
        await world.fault(fault, method, path)
        with pytest.raises(Unsure):
            await world.github().perform(AdvanceClaim(following, held_until))
        assert len(await world.asked(method, path)) == 1
        assert await world.github().perform(AdvanceClaim(following, held_until)) is not None


@pytest.mark.long
async def test_refusal_without_a_type_is_judged_by_the_ref(world: World) -> None:
    head = await created(world)
    ours, theirs = head.filed(7, 1.0), head.filed(8, 1.0)
    await world.fault("FLT-06", "POST", "/graphql")  # GitHub refuses the second delivery.
    assert (await world.github().perform(AdvanceClaim(ours))).number == 7
    assert await world.github().perform(AdvanceClaim(theirs)) is None
    await world.fault("FLT-05", path="*/git/ref/*", seconds=3600)
    with pytest.raises(Unsure, match="Something went wrong") as caught:
        await world.github().perform(AdvanceClaim(theirs))
    assert not caught.value.stops
    assert await world.asked("PATCH") == []


@pytest.mark.parametrize(
    ("error", "failure", "reason"),
    [
        ({}, Unsure, Reason.OUTCOME_UNKNOWN),
        ({"type": "INTERNAL"}, Unsure, Reason.OUTCOME_UNKNOWN),
        ({"type": "FORBIDDEN"}, Rejected, Reason.FORBIDDEN),
        ({"type": "UNPROCESSABLE"}, Rejected, Reason.CLAIM_REFUSED),
        ({"type": "RATE_LIMITED"}, GraphQLLimited, Reason.RATE_LIMITED),
    ],
)
@pytest.mark.long
async def test_refused_move_of_an_unchanged_ref_never_falls_back_to_rest(
    world, monkeypatch, error, failure, reason
):
    def refuse(*_):
        raise GithubException(400, {"errors": [{"message": "No.", **error}]})

    head = await created(world)
    monkeypatch.setattr(Requester, "graphql_query", refuse)
    with pytest.raises(failure) as caught:
        await world.github().perform(AdvanceClaim(head.released(1.0)))
    assert (caught.value.reason, caught.value.text) == (reason, "GraphQL: No.")
    assert await world.asked("PATCH") == []


@pytest.mark.long
async def test_holder_uses_rest_only_until_its_deadline(world: World) -> None:
    head, held_until = await created(world), world.clock.elapsed() + 600
    assert await world.github().perform(AdvanceClaim(head.filed(7, 1.0), held_until))
    assert await world.asked("POST", "/graphql") == []
    world.clock.ahead = 600
    assert await world.github().perform(AdvanceClaim(head.filed(8, 1.0), held_until)) is None
    assert len(await world.asked("PATCH", THE_REF)) == 1


@pytest.mark.long
async def test_holder_whose_request_overlaps_another_has_not_moved_the_claim(world: World) -> None:
    head = await created(world)
    world.standin.world.first_repository.moving_refs.add(ref(ROOT))
    assert await world.github().perform(AdvanceClaim(head.filed(7, 1.0), inf)) is None


@pytest.mark.long
async def test_an_advance_after_the_ref_was_removed_fails(world: World) -> None:
    head = await created(world)
    await remove(world)
    with pytest.raises(Rejected) as caught:
        await world.github().perform(AdvanceClaim(head.filed(7, 1.0), inf))
    assert caught.value.reason is Reason.CLAIM_REFUSED
    with pytest.raises(Unsure):  # A read that lags would not show the ref either.
        await world.github().perform(AdvanceClaim(head.released(1.0)))
    assert await world.github().perform(ReadClaim(SHOP, ROOT)) is None


@pytest.mark.long
@pytest.mark.parametrize("fault", ["RTE-01", "RTE-02"])
@pytest.mark.parametrize("status", [403, 429])
async def test_rate_limited_claim_counts_as_not_made(world: World, fault: str, status: int) -> None:
    await world.fault(fault, "POST", "*/git/refs", status=status)
    with pytest.raises(NotSent) as caught:
        await world.github().perform(CreateClaim(claim()))
    assert caught.value.reason is Reason.RATE_LIMITED
    assert caught.value.retry_after >= 55
    assert await world.github().perform(ReadClaim(SHOP, ROOT)) is None


@pytest.mark.long
async def test_foreign_ref_is_not_read_as_a_claim(world: World) -> None:
    branch = await world.http.get(
        f"{world.standin.url}/repos/{SHOP}/git/ref/heads/main", headers=headers(world)
    )
    body = {"ref": ref(ROOT), "sha": branch.json()["object"]["sha"]}
    (
        await world.http.post(
            f"{world.standin.url}/repos/{SHOP}/git/refs", headers=headers(world), json=body
        )
    ).raise_for_status()
    with pytest.raises(Rejected) as caught:
        await world.github().perform(ReadClaim(SHOP, ROOT))
    assert caught.value.reason is Reason.CLAIM_UNREADABLE
    with pytest.raises(Rejected) as caught:
        await world.github().perform(CreateClaim(claim()))
    assert caught.value.reason is Reason.CLAIM_UNREADABLE


@pytest.mark.long
async def test_a_claim_is_a_commit_without_parent_and_with_one_small_file(world: World) -> None:
    head = await created(world)
    url = f"{world.standin.url}/repos/{SHOP}/git/commits/{head.sha}"
    commit = (await world.http.get(url, headers=headers(world))).json()
    assert commit["parents"] == []
    tree = (await world.http.get(commit["tree"]["url"], headers=headers(world))).json()
    assert [entry["path"] for entry in tree["tree"]] == ["README"]
    assert commit["author"]["date"] == commit["committer"]["date"] == "2027-01-15T08:00:00Z"


async def test_token_without_write_access_creates_no_claim(world: World) -> None:
    with pytest.raises(Rejected) as caught:
        await world.github(world.standin.readonly_token).perform(CreateClaim(claim()))
    assert caught.value.reason is Reason.FORBIDDEN
    assert await world.asked("POST") == []


@pytest.mark.long
async def test_token_without_permission_for_contents_is_refused(world: World) -> None:
    token = await world.token(login="fleet-bot", kind="fine-grained", permissions={"issues": "write"})
    with pytest.raises(Rejected) as caught:
        await world.github(token).perform(CreateClaim(claim()))
    assert caught.value.reason is Reason.FORBIDDEN


@pytest.mark.long
async def test_empty_repository_is_refused_with_a_reason(world: World) -> None:
    await world.fault("STA-02")
    for call in (CreateClaim(claim()), ReadClaim(SHOP, ROOT)):
        with pytest.raises(Rejected, match="empty") as caught:
            await world.github().perform(call)
        assert caught.value.reason is Reason.CLAIM_REFUSED


@pytest.mark.long
async def test_group_that_is_no_valid_ref_name_is_refused(world: World) -> None:
    bad = msgspec.structs.replace(claim(), group="a..b")
    with pytest.raises(Rejected) as caught:
        await world.github().perform(CreateClaim(bad))
    assert caught.value.reason is Reason.CLAIM_REFUSED


@pytest.mark.long
@pytest.mark.parametrize("what", ["archived", "public", "issues off", "missing", "revoked"])
async def test_nothing_is_written_without_permission(world: World, what: str) -> None:
    expected = {
        "archived": Reason.FORBIDDEN,
        "public": Reason.REPOSITORY_PUBLIC,
        "issues off": Reason.ISSUES_OFF,
        "missing": Reason.REPOSITORY_MISSING,
        "revoked": Reason.BAD_CREDENTIALS,
    }
    changes = {
        "archived": {"archived": True},
        "public": {"private": False},
        "issues off": {"has_issues": False},
    }
    if what in changes:
        await world.control("PATCH", f"/repositories/{SHOP}", **changes[what])
    token = "ghp_" + "x" * 36 if what == "revoked" else None
    wanted = msgspec.structs.replace(claim(), repository="acme/other") if what == "missing" else claim()
    with pytest.raises(Failure) as caught:
        await world.github(token).perform(CreateClaim(wanted))
    assert caught.value.reason is expected[what]
    assert await world.asked("POST") == []


@pytest.mark.long
async def test_restored_permission_to_write_is_soon_noticed(world: World) -> None:
    github = world.github()
    await world.control("PATCH", f"/repositories/{SHOP}", archived=True)
    with pytest.raises(Rejected):
        await github.perform(CreateClaim(claim()))
    await world.control("PATCH", f"/repositories/{SHOP}", archived=False)
    world.clock.ahead += 10
    assert await github.perform(CreateClaim(claim())) is not None


@pytest.mark.long
async def test_allowed_public_repository_is_written_to(world: World) -> None:
    await world.control("PATCH", f"/repositories/{SHOP}", private=False)
    assert await world.github(allowed=frozenset({"Acme/Shop"})).perform(CreateClaim(claim())) is not None


@pytest.mark.long
async def test_a_renamed_repository_keeps_its_claims(world: World) -> None:
    await created(world)
    github = world.github()
    assert await github.perform(ReadClaim(SHOP, ROOT)) is not None
    await world.fault("STA-03")
    head = await github.perform(ReadClaim(SHOP, ROOT))
    assert head is not None
    assert await github.perform(CreateClaim(claim("two"))) == head


def headers(world: World) -> dict[str, str]:
    return {"Authorization": f"Bearer {world.standin.token}", "User-Agent": "test"}


async def remove(world: World) -> None:
    url = f"{world.standin.url}/repos/{SHOP}/git/{ref(ROOT)}"
    (await world.http.delete(url, headers=headers(world))).raise_for_status()
