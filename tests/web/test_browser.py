"""The page in a real Chromium, in front of two real nodes."""

import re
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorFilter
from tests.fleet.shop import eventually
from tests.packages import find_node_modules
from tests.web.browser import BLANK, browser, printed, visit
from tests.web.month import NOTABLE, name_of, occurrence_of, outage
from tests.web.stage import expect, shop_fleet, web_process

__all__ = ["browser", "printed", "visit"]

pytestmark = pytest.mark.long

# Without `resultTypes`, axe also describes every element that passes a rule.
AUDIT = "async () => (await axe.run({preload: false, resultTypes: ['violations']})).violations"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with shop_fleet(tmp_path_factory.mktemp("shop"), ("web1", "gpu1"), threshold=1_000) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def packages():
    return find_node_modules("web")


def state_on(node, place):
    return node.control.show(name_of(place)).errors[0].state


def test_rising_error_is_found_and_muted_for_the_fleet_without_javascript(visit, nodes):
    """This test is expensive, because as the first of its file it starts the nodes and the browser."""
    page = visit(java_script_enabled=False)
    expect(page.locator("li.row").first).to_contain_text("Rising")
    page.locator("li.row", has_text="Rising").get_by_role("link", name="CUDA out of memory").click()
    expect(page.locator(".share", has_text="gpu1")).to_be_visible()
    expect(page.locator(".share", has_text="2.1.0")).to_be_visible()
    expect(page.locator(".source.failed")).to_contain_text("self.model(batch.to(device))")
    page.locator("summary", has_text="Mute").click()
    page.get_by_role("button", name="Forever").click()
    expect(page.get_by_role("button", name="Unmute")).to_be_visible()
    eventually(lambda: state_on(nodes[1], "ranker.embed") == "muted", "the other node has the mute")
    page.locator(".share", has_text="gpu1").click()
    expect(page.locator(".chips")).to_contain_text("gpu1")
    expect(page.locator("li.row", has_not_text="inference")).to_have_count(0)


def test_the_tab_of_releases_leads_to_the_error_that_a_release_brought(visit):
    page = visit()
    expect(page.locator(".releases")).to_contain_text("2.1.0")
    page.get_by_role("link", name="Releases", exact=True).click()
    page.locator("section", has_text="billing").get_by_role("link", name="2.1.0").click()
    expect(page.locator("section", has_text="Rate in 2.0.3").first).to_contain_text("Known")
    page.locator("section", has_text="not seen in 2.0.3 or earlier").get_by_text("reportlab").click()
    expect(page.locator("figcaption span")).to_have_text([re.compile(r"Last \d hours")])


def test_critical_errors_stand_above_the_list_and_lead_to_the_rest(visit, nodes):
    crash = {"message": "killed", "severity": "critical", "service": "trainer9"}
    nodes[0].report_now([crash | {"fingerprint": [name]} for name in "abcdef"])
    page = visit("/?service=trainer9", java_script_enabled=False)
    expect(page.locator("#critical li")).to_have_count(5)
    page.get_by_role("link", name="Show all").click()
    expect(page.locator("#critical")).to_have_count(0)
    expect(page.locator("li.row")).to_have_count(6)
    expect(page.locator(".tiles")).to_contain_text("first seen in the last 7 days")


def test_latest_releases_replace_their_link_without_moving_the_list(visit):
    page, requests = visit(viewport={"width": 390, "height": 900}), []
    expect(page.locator("#latest a")).to_have_count(3)
    place = page.locator(".list").bounding_box()["y"]
    page.route("**/latest-releases", lambda route: requests.append(route))
    page.clock.set_fixed_time(1_000)
    page.goto("/")
    expect(page.locator("#latest a")).to_have_attribute("href", "/releases")
    assert page.locator(".list").bounding_box()["y"] == place
    for text in ("first answer", "renewed answer"):
        eventually(lambda: page.title() and requests, "the page asks for the releases")
        requests.pop().fulfill(body=text)
        expect(page.locator("#latest")).to_have_text(text)
        page.evaluate("void refreshLive()")


@pytest.mark.parametrize(("duration", "pause"), [(6, 60), (600, 300)])
def test_slow_releases_are_requested_less_often_while_the_list_stays_live(visit, duration, pause):
    page, requests = visit(), []
    expect(page.locator("#latest a")).to_have_count(3)
    page.route("**/latest-releases", lambda route: requests.append(route))
    page.clock.set_fixed_time(1_000)
    page.goto("/")

    def count_requests_at(second):
        page.clock.set_fixed_time(1_000 + second)
        page.evaluate("refreshLive().then(() => load('/health')).then(() => null)")
        return len(requests)

    eventually(lambda: page.title() and requests, "the page asks for the releases")
    assert count_requests_at(duration) == 1
    requests[0].fulfill(body="slow answer")
    expect(page.locator("#latest")).to_have_text("slow answer")
    assert count_requests_at(duration + pause - 1) == 1
    eventually(lambda: count_requests_at(duration + pause) == 2, "the page asks again")
    requests[1].fulfill(body="next answer")
    expect(page.locator("#latest")).to_have_text("next answer")


def test_common_values_follow_the_stack_trace_on_a_phone(visit):
    page = visit(f"/errors/{name_of('payments.capture')}", viewport={"width": 390, "height": 900})
    places = [page.locator(each).bounding_box()["y"] for each in ("#sample", ".side", "#log")]
    assert places == sorted(places)


@pytest.mark.parametrize(("width", "height"), [(1280, 800), (390, 844)])
def test_failing_line_is_on_the_first_screen_and_the_charts_follow_it(visit, width, height):
    page = visit(BLANK, viewport={"width": width, "height": height})
    for place in ("payments.capture", "invoices.render"):
        page.goto(f"/errors/{name_of(place)}")
        line = page.locator(".source.failed code").first.bounding_box()
        assert line["y"] + line["height"] <= height
        assert line["x"] + line["width"] <= width
        assert line["y"] < page.locator(".charts").bounding_box()["y"]


def test_long_messages_are_folded_and_leave_the_failing_line_on_the_first_screen(visit, nodes):
    message = "the basket has a field with a value that nobody expected, " * 40 + "and that is all"
    record = occurrence_of(NOTABLE[0]._replace(place="basket.check", error=f"ValueError: {message}"), 1)
    record["context"]["logged"] = f"could not pay: {message}"
    failing = record["exceptions"][0]["frames"][-1]
    failing["snippet"] = [
        "    pass",
        "    pass",
        *failing["snippet"],
    ]  # These are the most lines that are kept.
    failing["snippet_start"] -= 2
    nodes[0].report_now([record | {"service": "wordy", "severity": "high"}])
    [row] = nodes[0].control.errors(ErrorFilter(service="wordy"))
    eventually(lambda: nodes[0].control.show(row.signature).records, "the sample is stored")
    for width, height in ((1280, 800), (390, 844)):
        page = visit(
            f"/errors/{row.signature}",
            viewport={"width": width, "height": height},
            java_script_enabled=False,
        )
        line = page.locator(".source.failed").first.bounding_box()
        assert line["y"] + line["height"] <= height
        expect(page.locator(".charts")).to_have_count(0)
        assert "that is all" not in page.locator(".raised").first.inner_text()
        page.locator(".raised summary").click()
        assert page.locator(".raised pre:visible").first.inner_text() == message


def test_hours_of_a_chart_are_local_and_in_utc_without_javascript(visit):
    for is_scripted, minutes in ((False, ":00"), (True, ":30")):
        page = visit(
            f"/errors/{name_of('search.query')}",
            timezone_id="Asia/Kolkata",
            java_script_enabled=is_scripted,
        )
        assert minutes in page.locator(".axis time").first.text_content()
        assert minutes in page.locator(".chart title").first.text_content()


def test_keyboard_searches_selects_and_merges(visit):
    page = visit()

    def press_until_focused(key, selector):
        """A page that has only just loaded may miss a key."""
        eventually(
            lambda: page.keyboard.press(key) or page.locator(f"{selector}:focus").count(), f"{key} works"
        )

    press_until_focused("/", "#search")
    page.keyboard.type("ZeroDivision billing\n")
    expect(page.locator("li.row")).to_have_count(4)
    press_until_focused("k", ".title")
    page.keyboard.type("xjxa")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.locator("li.row", has_text="2 errors")).to_have_count(1)
    expect(page.locator("li.row")).to_have_count(3)


def test_buttons_copy_approve_and_file(visit, nodes):
    page = visit(f"/errors/{name_of('export.write')}", permissions=["clipboard-read", "clipboard-write"])
    page.get_by_role("button", name="Copy as Markdown").click()
    expect(page.locator("#copy")).to_have_text("Copied")
    page.locator("#copy").blur()
    expect(page.locator("#copy")).to_have_text("Copy as Markdown")
    assert page.evaluate("navigator.clipboard.readText()").startswith("## `OSError")
    page.get_by_role("button", name="File now").click()
    expect(page.locator("main")).to_contain_text("The issue was requested")

    def is_filed():
        for node in nodes:  # these nodes have no regular runs
            node.control.bundle(dry_run=False)
        return state_on(nodes[0], "export.write") == "filed"

    eventually(is_filed, "the rare error has an issue")
    page.goto("/activity")
    expect(page.locator("#issues")).to_contain_text("No space left")
    page.get_by_role("button", name="Approve").click()
    expect(page.locator("#decisions")).to_contain_text("Fix approved")


def test_file_now_works_on_every_machine(visit, nodes):
    page = visit(BLANK, java_script_enabled=False)
    for node in nodes:  # one of them is not the filer, and none has regular runs
        name = node.control.search(ErrorFilter(state="new", sort="count", limit=1)).rows[0].signature
        with web_process(node) as printed:
            address = printed["address"].replace("/?", f"/errors/{name}?")

            def is_filed(address=address):
                """Presses again, because a busy filer may run before the decision reaches it."""
                page.goto(address)
                for button in page.get_by_role("button", name="File now").all():
                    with page.expect_navigation():
                        button.click()
                return page.get_by_role("link", name="Issue acme/webshop#").count()

            eventually(is_filed, f"the page of {node.name} shows the issue")


def test_enter_in_a_checkbox_does_not_mute_without_javascript(visit):
    page, posts = visit(java_script_enabled=False), []
    page.on("request", lambda request: request.method == "POST" and posts.append(request.post_data))
    box = page.locator("li.row input").first
    box.check()
    box.press("Enter")
    page.get_by_role("button", name="Merge").click()
    expect(page.locator("main")).to_contain_text("Select at least two")
    assert ["action=merge" in each for each in posts] == [True]


def test_outage_is_one_row_that_leads_to_its_errors(visit, nodes):
    nodes[0].report_now(list(outage()))

    def is_one_row():
        nodes[0].control.bundle(dry_run=False)
        return nodes[0].control.search(ErrorFilter(text="ConnectionRefused")).total == 1

    eventually(is_one_row, "the outage is known")
    [row] = nodes[0].control.search(ErrorFilter(text="ConnectionRefused")).rows
    page = visit(f"/?text={row.outage[:11]}")
    title = row.title.replace("Outage:", "Outage")  # the page sets the type in bold
    page.locator("li.row", has_text="8 errors").locator(".title", has_text=title).click()
    expect(page.locator("h1")).to_contain_text(title)
    expect(page.locator("section", has_text="8 errors with one cause").locator("li")).to_have_count(8)


def test_ci_page_shows_the_red_workflow_first(visit):
    page = visit()
    page.get_by_role("link", name="CI", exact=True).click()
    expect(page.locator("tbody tr")).to_have_count(4)
    for text in ("Nightly", "Red for", "90% of 30", "40 min"):
        expect(page.locator("tbody tr").first).to_contain_text(text)


def test_list_renews_itself_unless_rows_are_selected(visit, nodes):
    page = visit(BLANK)
    page.clock.install()
    page.goto("/?service=live")
    nodes[0].report_now([{"message": "arrived later", "service": "live"}])
    eventually(
        lambda: page.clock.fast_forward(16_000) or page.locator("li.row").count(), "the row appears"
    )
    page.get_by_label("Select").check()
    page.mouse.move(0, 0)
    nodes[0].report_now([{"message": "arrived last", "service": "live"}])
    page.evaluate("refreshLive()")
    assert page.locator("li.row").count() == 1
    page.get_by_label("Select").uncheck()
    page.mouse.move(0, 0)
    eventually(
        lambda: page.evaluate("refreshLive()") or page.locator("li.row").count() == 2, "the new row"
    )


def test_page_says_while_the_node_does_not_answer(visit):
    page = visit("/")
    expect(page.locator("#health")).not_to_have_text("Status")
    expect(page.locator("#latest")).to_contain_text("2.1.0")
    page.route("**/*", lambda route: route.fulfill(status=503))
    page.evaluate("refreshLive()")
    expect(page.locator("#stale")).to_be_visible()
    assert page.locator("li.row").count()
    page.unroute("**/*")
    page.evaluate("refreshLive()")
    expect(page.locator("#stale")).to_be_hidden()


def test_order_number_opens_its_occurrence_on_another_machine(visit, nodes):
    bug = next(each for each in NOTABLE if each.place == "cart.totals")
    nodes[-1].report_now([occurrence_of(bug, number) for number in range(91_200, 91_240)])
    eventually(lambda: nodes[0].control.show(name_of(bug.place)).occurrences.kept == 40, "all are kept")
    page = visit("/?text=client:web", java_script_enabled=False)
    assert "2 of 40 kept" in page.locator("li.row").text_content()
    page.goto("/?text=91207")
    assert "<Item 91207>" in page.locator("#sample").text_content()
    assert page.locator(".failed .is-string", has_text="currency").count() == 1
    assert "38 of 40 kept" in page.locator("#common").text_content()
    for button, first in (("Older", "91229"), ("Newer", "91239")):
        page.get_by_role("link", name=button).click()
        assert first in page.locator("#occurrences li").first.text_content()


def test_heading_has_the_real_message_and_one_tab_says_why_there_is_no_issue(visit, nodes):
    message = "no route [GET] /(shop)/orders/17 for @kim"
    nodes[0].report_now([{"message": message, "service": "router"}])
    [row] = nodes[0].control.errors(ErrorFilter(service="router"))
    eventually(lambda: nodes[0].control.show(row.signature).records, "the sample is stored")
    page = visit("/?state=new&service=router&since=90d")
    assert page.locator(".tabs [aria-current]").text_content() == "No issue"
    assert "threshold" in page.locator("li.row .what").text_content()
    assert "cover the last 30 days" in page.locator(".list").text_content()
    page.locator("li.row .title").click()
    assert message in page.locator("h1", has_text="no route").text_content()


def test_markup_in_every_field_stays_text(visit, nodes):
    used = []

    def markup(field):
        used.append(f"\"'></textarea><u {field}>{{{{7*7}}}}")
        return used[-1]

    def fields(*names):
        return {name: markup(name) for name in names}

    frame = fields("function", "file", "source") | {
        "in_app": True,
        "variables": {markup("local"): markup("held")},
    }
    library = {"in_app": False, "line": 1, "snippet": [markup("snippet")], "snippet_start": 1}
    record = fields("message", "type", "service", "release", "environment") | {
        "exceptions": [
            {"type": markup("type"), "frames": [fields("module") | library, frame]},
            {"type": markup("cause"), "link": "cause"},
        ],
        "messages": [markup("inner")],
        "fingerprint": [markup("print")],
        "logs": [markup("log")],
        "context": {
            markup("label"): [markup("item")],
            "request": fields("method", "route", "more"),
            "env": fields("variable"),
            "host": markup("host"),
            "logged": markup("logged"),
            "tags": {markup("tag"): markup("tagged")},
            "task": fields("name", "id"),
        },
    }
    nodes[0].report_now([record | {"user": used[0], "id": used[0]}])
    [row] = nodes[0].control.errors(ErrorFilter(text="textarea"))
    eventually(lambda: nodes[0].control.show(row.signature).records, "the sample is stored")
    page = visit(f"/errors/{row.signature}")
    shown = page.locator("main").text_content().replace(page.locator("#markdown").text_content(), "")
    assert [text for text in used if text not in shown] == []
    nodes[0].control.decide(DecisionRequest(action="mute", subject=row.signature))
    for path in (page.url, "/activity", f"/?state=all&service={record['service']}", f"/?text={used[0]}"):
        assert page.goto(path).ok
        assert "/textarea>" in page.locator("main").text_content()
        assert page.locator("u").count() == 0


def test_strangers_readers_and_other_sites_change_nothing(visit, nodes, tmp_path):
    operator, reader, stranger = visit(), visit(secret="read_only"), visit(secret=None)
    expect(stranger.locator("h1")).to_have_text("This page needs a secret")
    expect(reader.locator("li.row")).to_have_count(50)
    assert reader.locator("form[method=post]").count() == stranger.locator("li.row").count() == 0
    form = {
        "form": operator.locator("[name=form]").input_value(),
        "action": "mute",
        "error": name_of("cart.totals"),
    }
    for page in (reader, stranger):
        post = "async form => (await fetch('/decide', {method: 'POST', body: new URLSearchParams(form)})).status"
        assert page.evaluate(post, form) == 403
    # another port is the same site, so the browser sends the cookie
    inputs = "".join(f'<input name="{key}" value="{value}">' for key, value in form.items())
    (tmp_path / "index.html").write_text(
        f'<form method="post" action="{operator.url}decide">{inputs}<button>Go</button>'
    )
    with ThreadingHTTPServer(
        ("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)
    ) as other:
        threading.Thread(target=other.serve_forever, daemon=True).start()
        operator.goto(f"http://127.0.0.1:{other.server_port}/")
        other.shutdown()
    operator.get_by_role("button").click()
    expect(operator.locator("body")).to_contain_text("other sites are refused")
    assert state_on(nodes[0], "cart.totals") != "muted"


def test_light_machines_are_summed_up_and_the_latest_lead_to_their_errors(visit):
    page = visit("/machines", java_script_enabled=False)
    card = page.locator("section", has_text="Light machines")
    expect(card).to_contain_text("40 light machines, 20 with errors, the last 2 h ago; 7 errors lost")
    expect(card.locator("tbody tr")).to_have_count(10)
    card.get_by_role("link", name="worker-0").click()
    expect(page.locator(".chips")).to_contain_text("worker-0")


def test_pages_fit_the_screen_and_axe_finds_no_fault(visit, packages):
    """This test is expensive, because axe audits every kind of page in two layouts."""
    page = visit(BLANK)
    axe, faults = (packages / "axe-core" / "axe.min.js").read_text(), []
    for path in (
        "/?service=checkout",
        "/?service=trainer9",
        f"/errors/{name_of('payments.capture')}",
        "/?text=client:web",
        "/?text=91207",
        "/?text=service:wordy+basket",
        "/patterns?like=out+of+*",
        "/releases",
        "/releases/2.1.0?service=billing",
        "/machines",
        "/jobs",
        "/ci",
        "/activity",
    ):
        assert page.goto(path).ok
        expect(page.get_by_text("Show the releases")).to_have_count(0)
        page.evaluate("void (isInUse = () => true)")  # The page must not change during the audit.
        page.evaluate(axe)
        for scheme, width in (("light", 1440), ("dark", 390)):
            page.emulate_media(color_scheme=scheme)
            page.set_viewport_size({"width": width, "height": 900})
            assert page.evaluate("[innerWidth, document.documentElement.scrollWidth]") == [
                width,
                width,
            ], path
            faults += [
                (path, scheme, each["id"], each["nodes"][0]["html"], each["nodes"][0]["failureSummary"])
                for each in page.evaluate(AUDIT)
            ]
    assert not faults
