"""The fleet file, pages, markers and claims of earlier releases."""

import json
import random
from collections import Counter

import pytest
from msgspec.msgpack import encode

from aggregator.base.old_formats import split_by_service
from aggregator.cluster.invitation import SUCCESSION, Succession, find_fleet_keys, read_token
from aggregator.cluster.membership import vouch
from aggregator.counts.page import BadPage, read_body
from aggregator.github.claims import read_claim
from aggregator.github.markers import event_marker, has_event, hidden_lines, read_issue_marker
from aggregator.issues.listing import event_of
from aggregator.issues.text.issue_status import read_status, replace_status
from node import config
from node.cluster import fleet_file, join
from node.cluster.network.addressbook import AddressBook
from node.identity import IdentityError, from_seed, load, load_or_make, verify_key
from node.upgrade.fleet import keep_port
from tests.upgrade.stored import RELEASES, unpack


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_markers_and_claims_name_the_same_issues(release, tmp_path):
    before = unpack(release, tmp_path)
    key = (tmp_path / "first/state/marker.key").read_bytes()
    assert len(before["claims"]) == 6
    for group, fields in (before["claims"] | before.get("later_claims", {})).items():
        claim = read_claim(json.dumps(fields), "sha")
        body = hidden_lines(before["issues"][claim.number - 1]["body"])
        assert claim.group == group
        assert read_issue_marker(key, body) == (group, claim.generation)
        assert read_issue_marker(bytes(32), body) is None
        assert read_status(body).count >= 3


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_the_status_line_replaces_the_old_table_and_nothing_else(end, tmp_path):
    for issue in unpack("f80939c", tmp_path)["issues"]:
        body = issue["body"].replace("\n", end).replace("reopened=0", "reopened=2")
        head = body.partition("<!-- error-aggregator-status")[0]
        tail = body.partition("<!-- /error-aggregator-status -->")[2]
        assert read_status(body).reopened == 2
        assert replace_status(body, "new line") == f"{head}new line{tail}"


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_a_new_machine_joins_an_upgraded_fleet(release, tmp_path):
    now = unpack(release, tmp_path)["now"]
    state = tmp_path / "first/state"
    first, new = load(state / "key"), load_or_make(tmp_path / "key")
    fleet = join.own_fleet(state, first)
    token = read_token(join.make_invitation(state, fleet, now + 60, 1, []), verify_key, bool)
    member = vouch(join.membership_for(new, token, None), first.peer, now, first.sign)
    join.save_fleet(tmp_path, token, member, [], now)
    joined = join.own_fleet(tmp_path, new)
    second = fleet_file.read(tmp_path / "second/state/fleet.json")
    assert (joined.id, joined.psk(now)) == (second.id, second.psk(now))
    members = [fleet.member, second.member, member]
    for roster in (joined.roster(), second.roster()):
        assert [roster.add(each) or roster.why_not(each.peer) for each in members] == [None] * 3


@pytest.mark.parametrize(("release", "port"), [("f80939c", 4001), ("1705ea1", 4718), ("125679b", 4718)])
def test_a_machine_keeps_its_default_port_unless_the_settings_name_one(release, port, tmp_path):
    unpack(release, tmp_path)
    state, path = tmp_path / "first/state", tmp_path / "config.toml"
    fleet_file.save_keys(state, [])  # the file now has today's form
    fleet = join.own_fleet(state, load(state / "key"))
    for text, expected in (("", port), ('[network]\nlisten = ["/ip4/0.0.0.0/tcp/4718"]', 4718)):
        path.write_text(text)
        listen = keep_port(config.load(path, {}), fleet.port).network.listen
        assert listen == (f"/ip4/0.0.0.0/tcp/{expected}",)


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_the_address_book_opens(release, tmp_path):
    unpack(release, tmp_path)
    book = AddressBook(tmp_path / "second/state/addresses.json", "")
    book.load()
    assert load(tmp_path / "first/state/key").peer in book.peers


@pytest.mark.parametrize("lost", ["successions", "network_keys", "member"])
def test_a_damaged_old_fleet_file_is_refused(lost, tmp_path):
    unpack("f80939c", tmp_path)
    path = tmp_path / "first/state/fleet.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {lost: []}))
    with pytest.raises(IdentityError, match=r"is damaged.*restore the file"):
        fleet_file.read(path)


def test_the_old_comment_on_a_duplicate_is_ours():
    comment = event_marker(bytes(32), "duplicate-3")
    assert has_event(bytes(32), comment, event_of(7, 3))
    assert not has_event(bytes(32), comment, event_of(3, 7))


def test_only_a_fleet_key_can_name_its_successor():
    first, second, third, stranger = (from_seed(bytes([number]) * 32) for number in range(4))
    pairs = [(second, third, second), (first, second, first), (first, stranger, stranger)]
    steps = [
        Succession(old.public, new.public, signer.sign(SUCCESSION + old.public + new.public))
        for old, new, signer in pairs
    ]
    assert find_fleet_keys(first.public, steps, verify_key) == [
        first.public,
        second.public,
        third.public,
    ]


def test_a_split_by_service_keeps_all_sums():
    draw = random.Random(1)
    for count in range(1, 200):
        services = Counter(filter(None, draw.choices(["", "a", "b", "…"], k=count)))
        releases = Counter(filter(None, draw.choices(["", "1", "2"], k=count)))
        parts = list(split_by_service(count, services, releases))
        assert sum(own for _, own, _ in parts) == count
        assert {service: own for service, own, _ in parts if service} == services
        assert sum((Counter(share) for _, _, share in parts), Counter()) == releases
        assert all(sum(share.values()) <= own for _, own, share in parts)


def test_an_old_page_has_the_old_limits():
    def body(errors, count):
        rest = (1.0, 2.0, 0, "m1-0", "title", "", {"a": 1, "b": 1}, {}, [])
        return encode([(f"s1-{number}", count, *rest) for number in range(errors)])

    assert [tally.count for tally in read_body(body(64, 3))] == [1] * 192
    for bad in (body(65, 3), body(1, 1)):
        with pytest.raises(BadPage):
            read_body(bad)
