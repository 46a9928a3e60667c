"""The file of a stack frame, its owners, and the words about its last change."""

import re

import pytest
from hypothesis import given
from msgspec.msgpack import encode

from aggregator.cluster.replica import DECISION_BYTES
from aggregator.issues.code.built import find_installed
from aggregator.issues.code.files import (
    choose_line,
    choose_uncompiled,
    find_candidates,
    find_directory,
    find_installed_frames,
    find_own_frames,
)
from aggregator.issues.code.owners import find_owners
from aggregator.issues.text.provenance_text import describe_changes
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.state.provenance import LastChange, Provenance, ReleaseRange
from tests.unit.strategies import hostile

LINE, OTHER = "pass\nreturn 1 / 0\n", "pass\npass\n"
MOVED = f"import os\n{LINE}"
URL = "https://github.com/acme/shop"


def find(file, files, service="billing", source="return 1 / 0"):
    frame = Frame("run", "", file, 2, True, source)
    directory = find_directory(service, files)
    found = choose_line(frame, find_candidates(frame, directory, files), files, may_guess=not directory)
    return found and tuple(found)


@pytest.mark.long
@pytest.mark.parametrize(
    ("file", "files", "expected"),
    [
        # The directory of the service goes first, also before an identical copy.
        (
            "/code/app/main.py",
            {"search/app/main.py": LINE, "billing/app/main.py": LINE},
            ("billing/app/main.py", 2, True),
        ),
        (
            "/app/tasks.py",
            {"tasks.py": OTHER, "services/Billing/src/tasks.py": LINE},
            ("services/Billing/src/tasks.py", 2, True),
        ),
        (
            "/app/tasks.py",
            {"search/tasks.py": LINE, "billing/tasks.py": MOVED},
            ("billing/tasks.py", 3, False),
        ),
        (
            "/app/tasks.py",
            {"tasks.py": OTHER, "billing/tasks.py": OTHER},
            ("billing/tasks.py", 2, False),
        ),
        # The source line finds a file whose path tells nothing.
        (
            "/app/tasks.py",
            {"tasks.py": OTHER, "invoices/tasks.py": LINE},
            ("invoices/tasks.py", 2, True),
        ),
        (
            "/app/common/db.py",
            {"billing/db.py": OTHER, "libs/common/db.py": LINE},
            ("libs/common/db.py", 2, True),
        ),
        # The line at its number goes before the same line elsewhere in a file with a better path.
        (
            "/app/views.py",
            {"app/views.py": MOVED, "billing/views.py": LINE},
            ("billing/views.py", 2, True),
        ),
        ("/app/views.py", {"app/views.py": MOVED, "mail/views.py": LINE}, ("mail/views.py", 2, True)),
        (
            "/app/common/db.py",
            {"billing/db.py": MOVED, "libs/common/db.py": LINE},
            ("libs/common/db.py", 2, True),
        ),
        # No link is better than a wrong one.
        ("/app/tasks.py", {"app/tasks.py": OTHER, "billing/tasks.py": OTHER}, None),
        ("/app/tasks.py", {"app/tasks.py": "pass\n"}, None),
        ("/app/tasks.py", {"tasks.py": OTHER}, None),
        ("/code/app/main.py", {"services/search/app/main.py": OTHER}, None),
        ("/app/tasks.py", {"mail/tasks.py": LINE, "search/tasks.py": LINE}, None),
        ("/venv/site-packages/uvicorn/main.py", {"billing/main.py": OTHER}, None),
        # The whole path fits, so only the line has changed.
        ("/srv/shop/cart.py", {"src/shop/cart.py": OTHER}, ("src/shop/cart.py", 2, False)),
    ],
)
def test_file_is_found_by_its_service_and_its_source_line(file, files, expected):
    assert find(file, files) == expected


@pytest.mark.parametrize(
    ("service", "directories", "expected"),
    [
        ("Orders-API", ["orders", "orders_api"], "ordersapi"),
        ("orders-service", ["orders", "search"], "orders"),
        ("orders", ["orders-service", "search-service"], "ordersservice"),
        ("orders", ["orders-api", "orders-worker"], ""),
        ("orders-worker", ["orders-api"], ""),
        ("worker", ["api", "app"], ""),
        ("", ["api"], ""),
    ],
)
def test_directory_of_a_service_may_differ_in_a_word_for_its_role(service, directories, expected):
    assert find_directory(service, [f"services/{each}/main.py" for each in directories]) == expected


TAX = "src/main/java/org/shop/tax/Rate.java"


@pytest.mark.parametrize(
    ("module", "file", "paths", "expected"),
    [
        (
            "org.shop.tax.Rate",
            "Rate.java",
            [f"common/{TAX}", "billing/src/main/java/org/shop/Rate.java"],
            0,
        ),
        ("org.shop.tax.Rate$Table$1", "Rate.java", [f"common/{TAX}"], 0),
        ("org.shop.tax.Rate.Table", "Rate.java", [TAX], 0),
        ("org.shop.tax.Helper", "Rate.java", [f"common/{TAX}"], 0),
        ("org.shop.tax.RateKt.find.1", "Rate.kt", ["common/src/jvmMain/kotlin/org/shop/tax/Rate.kt"], 0),
        (
            "org.shop.tax.package$",
            "package.scala",
            ["common/src/main/scala-3/org/shop/tax/package.scala"],
            0,
        ),
        ("org.shop.tax.Rate", "Rate.kt", ["billing/src/main/kotlin/Rate.kt"], 0),
        ("org.shop.tax.Rate", "Rate.java", [f"search/{TAX}", f"billing/{TAX}"], 1),
        ("org.shop.tax.Rate", "Rate.java", [f"search/{TAX}", f"common/{TAX}"], None),
        ("tax.Rate", "Rate.java", [f"common/{TAX}"], None),
        ("io.vendor.Rate", "Rate.java", ["billing/src/main/java/org/shop/billing/Rate.java"], None),
    ],
)
def test_class_of_the_jvm_is_found_by_its_package_in_any_module(module, file, paths, expected):
    frame = Frame("find", module, file, 2, True)
    found = choose_line(frame, find_candidates(frame, "billing", paths), {}, may_guess=False)
    assert (found and paths.index(found.path)) == expected


def test_frame_without_source_is_never_linked_to_another_service():
    files = {"services/search/app/main.go": "", "services/billing/pay.go": ""}
    assert find("/app/main.go", files, source="") is None
    assert find("/build/pay.go", files, source="") == ("services/billing/pay.go", 2, None)
    assert find("/app/main.go", files, "shop", source="") == ("services/search/app/main.go", 2, None)


@pytest.mark.parametrize(
    ("source", "line"),
    [
        ("raise ValueError(order)", "    raise ValueError(\r"),
        ('connect(password="[redacted]")', 'connect(password="hunter2")'),
        ("x" * 199 + "…", "x" * 300),
    ],
)
def test_line_is_recognised_although_the_record_has_changed_it(source, line):
    assert find("/app/a.py", {"a.py": f"pass\n{line}\n"}, source=source) == ("a.py", 2, True)


def test_two_innermost_own_lines_count_and_a_recursion_counts_once():
    main, outer, inner = (Frame("f", "shop", "/srv/shop.py", line, True) for line in (1, 2, 3))
    library = Frame("get", "requests", "/venv/site-packages/requests/api.py", 7, False)
    raised = ExceptionInfo("KeyError", frames=[main, outer, inner, inner, library])
    assert find_own_frames(ErrorRecord(message="id", exceptions=[raised])) == [inner, outer]


CODEOWNERS = """\ufeff# The last match wins.
*.py             @python  # or ask @nobody
/shop/           @mara @acme/payments dev@example.com @Copilot @dependabot[bot] @mara
/shop/generated/
docs/*           @writer
**/logs          @operator
/my\\ files/      @spaces
/web/[unclosed   @invalid
!/shop/cart.py   @invalid
*                @everybody
"""


@pytest.mark.parametrize(
    ("path", "owners"),
    [
        ("tools/run.py", ("python",)),
        ("shop/cart.py", ("mara", "acme/payments")),
        ("shop/generated/api.py", ()),
        ("docs/conf.js", ("writer",)),
        ("docs/deep/conf.js", ()),
        ("web/logs/rotate.js", ("operator",)),
        ("my files/a.js", ("spaces",)),
    ],
)
def test_last_matching_line_names_the_owners_except_the_catch_all(path, owners):
    assert find_owners(CODEOWNERS, [path])[1] == owners


@pytest.mark.parametrize(
    "owners",
    ["lena", "@lena ben", "@lena, @ben", "@lena,@ben", "docs@", "@", "@acme/", "@acme/a/b", "/ @ben"],
)
def test_line_with_an_invalid_owner_is_skipped(owners):
    assert find_owners(f"/shop/ @mara\n/shop/cart.py {owners}", ["shop/cart.py"])[1] == ("mara",)


def test_line_with_unusual_but_valid_owners_counts():
    text = "/shop/ @mara\n/shop/cart.py\t@lena_acme  o'neil+ci@mail.example.com @acme/web.team\r\n***/*.py @ben"
    assert find_owners(text, ["shop/cart.py"])[1] == ("lena_acme", "acme/web.team")


def change(text="Add the cart", line=2, pull=7):
    return LastChange("cart.py", line, "ab" * 20, text, text, 1_790_985_600, pull)


def test_lines_of_one_commit_share_an_item_and_an_old_pull_request_gets_no_event():
    text = describe_changes(Provenance("cd" * 20, changes=(change(), change(line=9))), URL)
    assert re.sub(r"\(https://github.com[^)]*\)", "", text) == (
        "- [`cart.py:2`] and [`cart.py:9`] were last changed in [`abababa`] “Add the cart” by Add the cart "
        "on 3 October 2026 ([pull request 7](https://redirect.github.com/acme/shop/pull/7))."
    )


def test_old_pull_request_has_no_link_on_other_sites():
    text = describe_changes(
        Provenance("cd" * 20, changes=(change(),)), "https://git.example.com/acme/shop"
    )
    assert text.endswith("on 3 October 2026 (pull request 7).")


@pytest.mark.long
@given(hostile)
def test_subject_and_author_have_no_effect_on_github(text):
    written = describe_changes(Provenance("cd" * 20, changes=(change(text, pull=0),)), URL)
    assert not re.search(r"@\w|#\d|<[!\w]|\n", written)
    assert written.count("](") == 2


def test_largest_record_fits_into_a_decision():
    path, commit = "p" * 300, "a" * 64
    largest = LastChange(path, 2**40, commit, "s" * 160, "a" * 64, 2**36, 2**40, True)
    comparison = ReleaseRange("r" * 200, "r" * 200, commit, commit)
    found = Provenance(commit, path, 2**40, (largest, largest), comparison, ("o" * 100,) * 8)
    assert len(encode(found)) < DECISION_BYTES - 400


@pytest.mark.parametrize(
    ("file", "paths", "expected"),
    [
        ("/app/dist/tax.js", "src/tax.ts src/eu/tax.ts tax.js examples/a/src/tax.ts", "src/tax.ts"),
        ("file:///app/dist/esm/eu/tax.mjs", "src/eu/tax.mts", "src/eu/tax.mts"),
        ("C:\\app\\build\\src\\tax.js", "server/src/tax.tsx", "server/src/tax.tsx"),
        ("/var/lib/app/dist/lib/tax.js", "src/lib/tax.ts src/tax.ts", "src/lib/tax.ts"),
        ("/app/dist/lib/tax.js", "src/tax.ts", None),
        ("/app/lib/tax.js", "src/tax.js", "src/tax.js"),
        ("/app/dist/tax.js", "billing/src/tax.ts mail/src/tax.ts", "billing/src/tax.ts"),
        ("/app/dist/billing/tax.js", "api/src/billing/tax.ts", "api/src/billing/tax.ts"),
        ("/app/libs/a/dist/tax.js", "libs/a/src/tax.ts billing/src/tax.ts", "libs/a/src/tax.ts"),
        ("/app/libs/a/dist/tax.js", "libs/b/src/tax.ts", None),
        ("/app/dist/tax.js", "billing/src/main.ts mail/src/tax.ts", None),
        ("/app/dist/tax.js", "a/src/tax.ts b/src/tax.ts", None),
        ("/app/dist/tax.js", "src/tax.ts src/tax.tsx", None),
        ("/app/dist/tax.js", "src/tax.ts dist/tax.js", None),
        ("/app/node_modules/vat/dist/tax.js", "src/tax.ts", None),
    ],
)
def test_compiled_file_has_a_source_if_exactly_one_fits(file, paths, expected):
    directory = find_directory("billing", paths.split())
    found = choose_uncompiled(Frame(file=file, line=7), directory, paths.split())
    assert found == (expected and (expected, 0, False))


@pytest.mark.parametrize(
    ("file", "paths", "is_own"),
    [
        ("/venv/site-packages/shop/db.py", "services/a/src/shop/db.py", True),
        ("C:\\venv\\Lib\\site-packages\\shop-1.0.egg\\shop\\db.py", "shop/db.py", True),
        ("/usr/lib/python3/dist-packages/shop.py", "shop.py", True),
        ("/venv/site-packages/orm/utils/db.py", "utils/db.py", False),
        ("/venv/site-packages/orm/db.py", "shop/__init__.py shop/orm/db.py", False),
        ("/venv/site-packages/orm/db.py", "tests/orm/db.py vendor/orm/db.py", False),
    ],
)
def test_installed_frame_must_match_with_its_whole_package_path(file, paths, is_own):
    raised = ExceptionInfo("KeyError", frames=[Frame("run", "", file, 2)])
    record = ErrorRecord(message="id", exceptions=[raised])
    assert bool(find_installed_frames(record, paths.split())) is is_own
    if not is_own:
        assert find(file, dict.fromkeys(paths.split(), OTHER)) is None


def test_stray_init_file_does_not_hide_an_installed_package():
    for root in ("", "src/"):
        paths = {f"{root}__init__.py", f"{root}shop/cart.py"}
        assert find_installed("/env/site-packages/shop/cart.py", paths) == [f"{root}shop/cart.py"]
