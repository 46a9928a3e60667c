"""Each released module of `aggregator` that has moved or lost names, with the modules that have them today."""

MOVED: dict[str, list[str]] = {
    "ci.clues": ["upgrade.clues"],
    "ci.forms": ["output.forms"],
    "ci.issue": ["upgrade.ci_issue"],
    "ci.report": ["issues.ci_report"],
    "ci.text": ["issues.ci_text"],
    "issues.phases": ["upgrade.phases"],
    "patterns.plan": ["issues.pattern_plan"],
    "pulls.rules": ["output.categories"],
    "records.parse_traceback": ["records.record", "output.traces"],
    "schedules.issue": ["issues.kinds.job"],
    "upgrade": ["upgrade.formats"],
}
