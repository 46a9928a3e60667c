"""GitHub ignores the case of a repository's name."""

from aggregator.state import Fact, FactKey, IssueState
from node.api.queries import Queries
from tests.integration.view import NOW, ON, some_view
from tests.unit.factories import name, tally


async def test_issue_is_listed_once_if_machines_spell_its_repository_differently(tmp_path):
    view = some_view(tmp_path)
    for error, number in ((3, 12), (2, 13)):
        view.known.shared.put_fact(
            FactKey("ACME/Shop", name(error)), Fact(IssueState.FILED, NOW, number)
        )
    queries = Queries(view.services)
    rows = [(row.repository, row.number, row.count) for row in await queries.issues()]
    assert rows == [("acme/shop", 12, 1000), ("acme/shop", 13, 5)]
    assert [issue.number for issue in (await queries.show(name(3))).errors[0].issues] == [12]


async def test_routes_with_different_case_add_up_to_one_threshold(tmp_path):
    view = some_view(tmp_path, f'{ON}routes.web = "Acme/SHOP"\n')
    view.count(tally(1, 2, service="web"), number=1)
    due = await Queries(view.services).bundles()
    assert [(row.repository, row.count) for row in due if row.group == name(1)] == [("acme/shop", 3)]
