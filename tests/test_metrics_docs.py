"""Every metric is documented, and the alerts and the dashboard use only existing metrics and labels."""

import json
import re
from collections.abc import Iterator
from itertools import combinations
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from node.api.metrics import ENDED, METRICS, PREFIX, Families

ROOT = Path(__file__).parents[1]
PAGE = (ROOT / "docs/reference/troubleshooting.md").read_text().split("# Labels\n")[1].split("\n#")[0]
SUFFIX = {"counter": "_total", "gauge": ""}
LABELS = {PREFIX + name + SUFFIX[kind.kind]: set(kind.labels) for name, kind in METRICS.items()}
EVERYWHERE = {"instance", "job"}  # Prometheus itself adds these
NAME = re.compile(r"\b((?:error_aggregator|process)_\w+|up\b)(?:\{([^}]*)\})?")
ALERTS = ROOT / "configs" / "prometheus" / "alerts.yml"
DASHBOARD: dict[str, Any] = json.loads(
    (ROOT / "configs" / "grafana" / "error-aggregator.json").read_text()
)


def rules() -> list[dict[str, Any]]:
    groups: list[dict[str, Any]] = YAML(typ="safe", pure=True).load(ALERTS.read_text())["groups"]  # pyright: ignore[reportUnknownMemberType]  # untyped
    return [rule for group in groups for rule in group["rules"]]


def queries() -> Iterator[tuple[str, str]]:
    """Every expression with the text that shows its labels."""
    for rule in rules():
        yield rule["expr"], json.dumps(rule["annotations"]).replace("$labels.", "")
    for panel in DASHBOARD["panels"]:
        for target in panel.get("targets", []):
            yield target["expr"], target["legendFormat"]
    yield from ((each["expr"], each["titleFormat"]) for each in DASHBOARD["annotations"]["list"])


def test_every_metric_is_printed_with_its_text_before_it_has_a_value():
    printed = re.findall(rf"^# HELP ({PREFIX}\w+) (.+)$", Families().text().decode(), re.MULTILINE)
    assert printed == [(PREFIX + name + SUFFIX[kind.kind], kind.text) for name, kind in METRICS.items()]


def test_the_page_explains_the_labels_of_existing_metrics():
    names = re.findall(r"^\| `(\w+)` \|", PAGE, re.MULTILINE)
    assert names
    assert [name for name in names if not LABELS.get(PREFIX + name)] == []


def test_every_value_of_a_label_is_documented():
    queues = re.findall(
        r'"queue_length", .*?, "(\w+)"\)', (ROOT / "node" / "api" / "metrics.py").read_text()
    )
    assert {"ingest", "notify"} <= set(queues)
    assert [word for word in {*queues, *ENDED.values()} if f"*{word}*" not in PAGE] == []


def test_alerts_and_dashboard_use_existing_metrics_and_labels():
    for expression, shown in queries():
        found = NAME.findall(expression)
        assert found, expression
        names = {name for name, _ in found if name.startswith(PREFIX)}
        assert names <= LABELS.keys(), expression
        known = EVERYWHERE.union(*(LABELS[name] for name in names))
        used = {label for _, matchers in found for label in re.findall(r"(\w+)\s*[=!]", matchers)}
        used |= {
            label.strip()
            for labels in re.findall(r"\b(?:by|on) \(([^)]*)\)", expression)
            for label in labels.split(",")
            if label.strip()
        }
        used |= set(re.findall(r"\{\{ ?(\w+) ?\}\}", shown))
        assert used <= known, expression


def test_rates_use_only_counters():
    for expression, _ in queries():
        for name in re.findall(r"\b(?:rate|increase)\((\w+)", expression):
            assert name.endswith("_total"), expression


def test_every_alert_has_a_condition_and_a_description():
    for rule in rules():
        assert rule["expr"]
        assert rule["annotations"]["summary"]


def test_panels_of_the_dashboard_have_queries_and_do_not_overlap():
    panels = DASHBOARD["panels"]
    assert len({each["id"] for each in panels}) == len(panels)
    assert all(each["title"] and (each["type"] == "row" or each["targets"]) for each in panels)
    for one, other in combinations((each["gridPos"] for each in panels), 2):
        beside = one["x"] + one["w"] <= other["x"] or other["x"] + other["w"] <= one["x"]
        below = one["y"] + one["h"] <= other["y"] or other["y"] + other["h"] <= one["y"]
        assert beside or below, (one, other)
        assert one["x"] + one["w"] <= 24
