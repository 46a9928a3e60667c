"""Search finds pasted messages, looks into the details of samples, and understands filters."""

import json
from unittest import mock

import pytest

from aggregator.base.steps import finish
from aggregator.notify.chat import LOOK_ALIKES
from aggregator.publishing.text import Reducer
from aggregator.publishing.titles import publish_title
from aggregator.records.otlp import read_exception
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, encode
from aggregator.records.sentry import read_event
from aggregator.search.likeness import Ranking
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from aggregator.state import merge_subject
from aggregator.state.patterns import Pattern
from node.api.errors.search import BadFilterError
from node.api.schemas.errors import ErrorFilter
from node.cli.errors.listing import page_text, search_text
from node.store import sample_index
from tests.integration.search_world import World
from tests.unit.factories import BOB, name

LONG = (
    "could not charge order {} because the payment provider has declined the card of the customer "
    "after several attempts, and the reason was "
)
# A message, the value in its sample, and the value in the search
MESSAGES = [
    ("order {} not found", "48213", "977"),
    ("order {} not found in the warehouse", "15", "977"),
    ("no basket {}", "0b9f4c1e-8d2a-4f6b-9c3d-7e5a1b2c3d4e", "f47ac10b-58cc-4372-a567-0e02b2c3d479"),
    ("cannot read the export {} today", "/srv/a/b.csv", "/home/eve/data/other.csv"),
    ("the replica at {} is behind", "10.0.0.7:5432", "db.example.com:6432"),
    ("mail to {} has bounced", "ann@example.com", "bo.b@shop.example.org"),
    ("the coupon '{}' has expired", "SPRING", "Big Winter Sale"),
    ('the plan "{}" is unknown', "gold", "silver"),
    ("GET {} gave no answer", "https://a.example/x?y=1", "http://b.example/orders"),
    ("invoice {} is locked", "INV-2026-17", "INV-2027-99012"),
    ("{} did not arrive", "1 parcel", "12 parcels"),
    ("login with password={} was refused", "[redacted]", "hunter2hunter2"),
    ("订单 {} 不存在", "31", "977"),
    ("job {} cannot reach service:ledger", "3", "977"),
    ("rollout {} to environment:qa has stalled", "3", "977"),
    (LONG + "fraud", "16", "977"),
    ("the import of batch {} has stopped" + ", and one more row is bad" * 150, "17", "977"),
]
TRACE = """Traceback (most recent call last):
  File "/srv/shop/main.py", line 9, in <module>
    total(cart)
  File "/srv/shop/cart.py", line 31, in total
    raise ShopError(text)
shop.errors.ShopError: {}
"""
FORMS = {
    "alone": lambda text: text,
    "one argument": lambda text: search_text([text]),
    "type": "ShopError: {}".format,
    "log": "2026-12-28 10:15:02,113 ERROR shop.cart: {}".format,
    "logging": "ERROR:shop.cart:{}".format,
    "journal": "Dec 28 10:15:02 web1 shop[812]: {}".format,
    "json": lambda text: json.dumps({"level": "error", "time": 1798452902, "msg": text}),
    "traceback": TRACE.format,
    "search box": lambda text: TRACE.format(text).replace("\n", " "),
    "java": "com.shop.ShopError: {} \tat com.shop.Cart.total(Cart.java:31)".format,
    "ruby": "cart.rb:31:in `total': {} (ShopError) \tfrom main.rb:9:in `run'".format,
    "filter": "{} Environment:PRODUCTION".format,
    "filter in the argument": lambda text: search_text([f"environment:production {text}"]),
}


class Shop(World):
    def fail(self, number, message, *, kind="ShopError", function="total", sampled=True, **fields):
        frames = [Frame(function, "shop.cart", "shop/cart.py", 31, True, fields.pop("source", ""))]
        record = ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=frames)], **fields)
        return self.report(number, record, sampled)

    def report(self, number, record, sampled=True):
        title = sign(record).title
        self.occur(number, 1, title=title, environments={"production": 1})
        if sampled:
            self.keep(number, encode(record))
        return title

    async def check(self, expected):
        found = {text: sorted(number for number, _ in await self.found(text=text)) for text in expected}
        assert found == expected


@pytest.fixture
def shop(tmp_path):
    return Shop(tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("sampled", [True, False])
@pytest.mark.parametrize("form", FORMS)
async def test_message_with_other_values_finds_only_its_error(shop, form, sampled):
    for number, (message, kept, _) in enumerate(MESSAGES):
        shop.fail(number, message.format(kept), sampled=sampled)
    await shop.check(
        {FORMS[form](text.format(other)): [n] for n, (text, _, other) in enumerate(MESSAGES)}
    )
    await shop.check({FORMS[form]("order 977 has no items"): []})


@pytest.mark.long
@pytest.mark.parametrize(
    "form", ["{}", "[Auto-Generated] {} #12", "{}, called by main.run", "New error: {}"]
)
async def test_title_from_an_issue_or_a_chat_finds_its_error(shop, form):
    titles = [
        shop.fail(n, text.format(kept), sampled=False) for n, (text, kept, _) in enumerate(MESSAGES)
    ]
    await shop.check({form.format(title.translate(LOOK_ALIKES)): [n] for n, title in enumerate(titles)})


WITH_VALUES = [
    "no insurance covers Eve Maria von Thornbury Smith Jones in this region",
    "no insurance covers Eve Thornbury in any region",
    "Ada Okafor has not paid",
    "Okafor",
    "cannot read data/okafor.csv for 'Ada is away' from https://crm.example/ada",
    LONG.format("Okafor") + "Ada",
]


@pytest.mark.long
@pytest.mark.parametrize("sampled", [True, False])
async def test_title_or_trace_without_values_finds_its_error(shop, sampled):
    expected = {}
    for number, message in enumerate(WITH_VALUES):
        title = publish_title(shop.fail(number, message, sampled=sampled), None)
        assert "…" in title
        reduced = Reducer().reduce(message)
        pastes = [
            title,
            f"{title}, called by main.run",
            f"New error: {title} #12".translate(LOOK_ALIKES),
        ]
        if sampled or len(message) < 80:
            pastes.append(TRACE.format(reduced))
        expected |= {each: [number] for each in pastes if reduced != "…"}
    await shop.check(
        expected
        | {
            "no insurance covers … in this region": [0],
            "ShopError: no clinic covers … in cart.total": [],
        }
    )
    assert 3 in [number for number, _ in await shop.found(text="ShopError: … in cart.total")]


async def test_errors_with_one_beginning_are_told_apart_as_far_as_their_samples_allow(shop):
    shop.fail(1, LONG.format(1) + "fraud")
    shop.fail(2, LONG.format(1) + "an empty account")
    shop.fail(3, LONG.format(1) + "unknown here", sampled=False)
    await shop.check(
        {LONG.format(977) + "fraud": [1, 3], "charge order 977 because the payment": [1, 2, 3]}
    )


async def test_type_place_and_key_choose_among_errors_with_one_message(shop):
    shop.fail(1, "row 5 is bad")
    shop.fail(2, "row 5 is bad", function="load")
    shop.fail(3, "row 5 is bad", kind="ValueError")
    shop.fail(4, "'price'", kind="KeyError")
    shop.fail(5, "'name'", kind="KeyError")
    shop.fail(6, "", kind="AssertionError")
    stack = TRACE.partition("shop.errors")[0]
    await shop.check(
        {
            "row 977 is bad": [1, 2, 3],
            "ShopError: row 977 is bad": [1, 2],
            "TypeError: row 977 is bad": [],
            TRACE.format("row 977 is bad"): [1],
            "KeyError: 'price'": [4],
            "KeyError: price": [4],
            stack + "KeyError: 'name'": [5],
            stack + "AssertionError": [6],
            f"Fix: shop ({name(2)})": [2],
        }
    )


@pytest.mark.long
async def test_pattern_and_format_string_cover_a_word_that_was_never_seen(shop):
    shop.fail(1, "payment declined for user alice")
    shop.fail(2, "tenant acme has no plan", source='raise ShopError(f"tenant {name} has no plan")')
    pattern = Pattern("declined for user *", "declined for user *")
    shop.decide("pattern", pattern.name, pattern.as_value())
    shop.decide("merge", merge_subject(pattern.name, name(1)), True)
    for form in FORMS.values():
        page = await shop.page(text=form("payment declined for user zoe"))
        assert [row.signature for row in page.rows] == [pattern.name]
        await shop.check({form("tenant globex has no plan"): [2]})


async def test_id_and_typed_words_find_only_the_errors_that_have_them(shop):
    shop.fail(1, "order 48213 not found")
    shop.fail(2, "order 5")
    shop.fail(3, "connection refused", context={"order_id": 48213})
    shop.fail(
        4, "upload failed: connection refused", logs=["10:00:01.000 INFO shop: order 48213 begins"]
    )
    shop.fail(5, "order 6 not found", function="load")
    await shop.check(
        {
            "48213": [1, 3, 4],
            "order 48213": [1, 3, 4],
            "order 977": [],
            "order 48213 not found": [1],
            "connection refused upload": [4],
            "failed: connection refused": [4],
            "connection refused mailer": [],
            "2026-12-28 11:00:01,000 INFO shop: order 48213 begins": [4],
        }
    )


async def test_search_covers_context_tags_routes_and_logs_of_each_entrance(shop):
    request = {"method": "POST", "route": "/carts/<id>", "status": 502}
    shop.fail(1, "row 5 is bad", context={"request": request, "tier": "golden", "city": "Zürich Nord"})
    event = {
        "message": "row 5 is bad",
        "tags": {"tier": "Gold"},
        "extra": {"basket": {"sum": 19.5, "gift": True}},
        "request": {"method": "GET", "url": "https://shop.example/wishes"},
        "breadcrumbs": [{"message": "warming the cache"}],
    }
    shop.report(2, read_event(event))
    given = {"exception.message": "boom", "http.route": "/refunds", "app.tenant": "acme"}
    attributes = [{"key": key, "value": {"stringValue": value}} for key, value in given.items()]
    shop.report(3, read_exception({"attributes": attributes}, {"traceId": "5b8efff798038103"}, {}))
    for numbers, texts in {
        (1,): ['"post /carts/<id>"', "status:502", "ZÜRICH", 'city:"zürich nord"', "tier=golden"],
        (2,): [
            "TIER:gold",
            "19.5",
            "basket.gift:true",
            "/wishes",
            "warming",
            "row 977 is bad tier:gold",
        ],
        (3,): ["route:/refunds", "app.tenant:acme", "tenant:acme", "5b8efff798038103"],
        (): ["request", "tags", "status", "tier:gol", "row 977 is bad tier:iron"],
    }.items():
        await shop.check({text: list(numbers) for text in texts})


@pytest.mark.long
async def test_secrets_and_variables_of_the_process_are_not_found(shop):
    context = {"api_key": "opensesame", "env": {"LANG": "klingon"}, "python": "3.12.4", "pid": 48213}
    context["command"] = "python import.py --batch 7001"
    shop.fail(1, "boom", context=context, logs=["login with password=hunter2hunter2"])
    await shop.check(
        {
            text: []
            for text in ("opensesame", "api_key:opensesame", "hunter2", "klingon", "python", "48213")
        }
    )
    await shop.check({text: [1] for text in ("login", "python:3.12.4", "lang:klingon", "7001")})


async def test_filters_in_the_text_select_occurrences_in_any_letter_case(shop):
    shop.occur(1, 2, service="Billing", environments={"Production": 2}, releases={"V2": 2}, severity=3)
    shop.occur(1, 3, service="my shop", environments={"production": 3}, origin=BOB)
    shop.occur(1, 4, service="my shop", environments={"staging": 4})
    shop.occur(2, 1, title="Error: unknown service:billing at http://pay/x", severity=0)
    for text, found in {
        "ENVIRONMENT:production": [(1, 5)],
        "service:billing": [(1, 2)],
        'service:"My Shop" environment:staging': [(1, 4)],
        "release:v2": [(1, 2)],
        "machine:GPU2": [(1, 3)],
        "severity:Critical": [(1, 9)],
        "unknown severity:low pay": [(2, 1)],
        "environment:prod": [],
        '"service:billing"': [(2, 1)],
        "unknown service:billing": [(2, 1)],
        "http://pay/x": [(2, 1)],
    }.items():
        assert await shop.found(text=text) == found, text
    with pytest.raises(BadFilterError, match="use one of low, medium"):
        await shop.page(text="severity:error")
    with pytest.raises(BadFilterError, match="takes one service"):
        await shop.page(text="service:a", service="b")


async def test_paste_is_compared_only_with_errors_that_may_be_like_it(shop):
    shop.fail(1, "row 5 is bad")
    shop.fail(2, "'net_price'", kind="KeyError")
    shop.fail(3, "'NoneType' object has no attribute 'price'", kind="AttributeError")
    shop.fail(4, "[Errno 2] No such file or directory: '/srv/5.csv'", kind="FileNotFoundError")
    with mock.patch.object(Ranking, "add", autospec=True, side_effect=Ranking.add) as add:
        await shop.check({"ERROR shop: ShopError: row 977 is bad": [1]})
    assert {each.args[1] for each in add.call_args_list} == {name(1)}
    await shop.check(
        {
            "ERROR shop: KeyError: 'net_price'": [2],
            "ERROR shop: 'NoneType' object has no attribute 'price'": [3],
            "ERROR shop: [Errno 2] No such file or directory: '/srv/977.csv'": [4],
        }
    )


async def test_repeated_paste_skips_unlike_errors_until_they_get_another_message(shop):
    paste = "ERROR shop: ShopError: row 977 is bad"
    shop.fail(1, "row 5 is bad")
    shop.fail(2, "the cart is empty")
    await shop.check({paste: [1]})
    with mock.patch.object(
        Ranking, "is_candidate", autospec=True, side_effect=Ranking.is_candidate
    ) as test:
        await shop.check({paste: [1]})
    assert test.call_count == 1
    shop.fail(2, "row 6 is bad")
    await shop.check({paste: [1, 2]})


async def test_repeated_search_reads_only_new_samples_and_forgets_deleted_ones(shop, monkeypatch):
    read, original = [], sample_index._read_records
    monkeypatch.setattr(
        sample_index, "_read_records", lambda db, rowids: read.extend(rowids) or original(db, rowids)
    )
    shop.fail(1, "boom", logs=["apple"])
    shop.fail(2, "boom", logs=["pear"])
    await shop.check({"apple": [1]})
    shop.fail(3, "boom", logs=["apple"])
    await shop.check({"apple": [1, 3]})
    assert read == [1, 2, 3]
    shop.store.database.execute("DELETE FROM samples WHERE rowid != 2")
    shop.fail(3, "boom", logs=["plum"])
    monkeypatch.setattr(sample_index, "REMEMBERED", 2)
    monkeypatch.setattr(sample_index, "BYTES", 1)
    await shop.check({"apple": [], "pear": [2], "plum": [3], "fig": []})


async def test_title_of_an_outage_finds_it(shop):
    cause = finish(find_cause(ErrorRecord(message="could not connect to db:5432")))
    for number in range(6):
        shop.occur(number, 5, cause=cause.hash)
    await shop.issues.outages.review()
    for text in (f"Outage: {cause.text}", f"Issue filed: Outage: {cause.text} high, 30 times"):
        assert [row.members for row in (await shop.page(text=text)).rows] == [6]


async def test_cleared_index_keeps_no_text_and_reads_the_remaining_samples(shop):
    index = sample_index.SampleIndex(shop.store)
    shop.fail(1, "apple")
    shop.fail(2, "apple")
    await index.find(["apple"])
    shop.store.database.execute("DELETE FROM samples WHERE rowid = 1")
    index.clear()
    assert "apple" not in repr(vars(index))
    assert await index.find(["apple"]) == {"apple": {name(2)}}


async def test_empty_result_says_that_only_some_occurrences_are_kept(shop):
    for wanted in ({"text": "977"}, {"text": "977", "service": "shop"}):
        assert "A frequent error keeps only some" in " ".join(
            page_text(await shop.page(**wanted), ErrorFilter(**wanted)).split()
        )
