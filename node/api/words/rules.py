"""Rules in words for people. The command line and the web page share them."""

from collections.abc import Iterable

from aggregator.base.rule import Rule
from node.api.schemas.rules import RuleRow


def describe_rule(rule: Rule) -> RuleRow:
    conditions = {
        "service": rule.service,
        "environment": rule.environment,
        "severity": rule.severity,
        "title": rule.title,
    }
    effects = [
        *(["no issue"] if rule.no_issue else []),
        *([f"threshold {rule.threshold:,}"] if rule.threshold else []),
        *(f"assignee {each}" for each in rule.assignees),
        *(f"label {each}" for each in rule.labels),
        *(["no chat"] if rule.no_chat else []),
        *(f"chat {each}" for each in rule.chats),
    ]
    given = ", ".join(f"{name} {value}" for name, value in conditions.items() if value)
    return RuleRow(
        name=rule.name, conditions=given or "all errors", effects=", ".join(effects), rule=rule
    )


def rule_facts(rows: Iterable[RuleRow], label: str = "Rule") -> list[tuple[str, str]]:
    return [(label, f"{row.name} for {row.conditions}: {row.effects}") for row in rows]
