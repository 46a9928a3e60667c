"""The library tells the node which parts of a record's texts are code."""

import json

from tests.integration.client.reports import report

PROGRAM = '''
"""Bills patients such as Ada."""
import json, loguru, structlog
log.setLevel("INFO")
row = json.load(open(sys.path[0] + "/row.json"))  # Okafor is an example.
STAGES = ("Abrechnung", "Mahnung")
def say(text):
    log.info(text)
log.info("reminding %s about %s", row["name"], row["illness"])
log.info(
    f"Befund für {row['name']}: "
    f"{', '.join([row['illness']])} at {row['dose']:.1f} %, name unknown"
)
log.info("entering " + STAGES[0])
say(row["illness"])
log.info("%s: %s", row["name"], row["illness"])
loguru.logger.info("sink has {}", row["illness"])
structlog.get_logger().info("checked_in", name=row["name"])
try:
    raise LookupError(f"{STAGES[1]} of {row['name']} has failed")
except LookupError:
    aggregator.capture(context={"stage": STAGES[0], "illness": row["illness"]})
aggregator.report(f"no doctor treats {row['illness']}", logs=[])
class NotCovered(Exception):
    def __init__(self, illness):
        super().__init__(f"the plan excludes {illness} entirely")
try:
    raise NotCovered(row["illness"])
except NotCovered:
    aggregator.capture(logs=[])
aggregator.capture(ValueError(f"nobody handles {row['illness']} now"), logs=[])
'''


def test_formats_and_code_words_have_the_code_and_no_values(tmp_path):
    row = {"name": "Ada Okafor", "illness": "asthma", "dose": 2.5}
    (tmp_path / "row.json").write_text(json.dumps(row))
    captured, reported, own_class, never_raised = report(
        tmp_path, PROGRAM, AGGREGATOR_TAGS="run=sweep-Q7x"
    )
    assert captured["own_formats"] == [
        "reminding … about …",
        "Befund für …: … at … %, name unknown",
        "entering Abrechnung",
        "…",
        "sink has …",
        "checked_in",
    ]
    assert {"Abrechnung", "Mahnung", "stage", "sweep", "Q7x"} <= set(captured["code_words"])
    assert {"Ada", "Okafor", "asthma"}.isdisjoint(captured["code_words"])
    assert reported["own_formats"] == ["no doctor treats …"]
    assert own_class["own_formats"] == ["the plan excludes … entirely"]
    assert never_raised["own_formats"] == ["nobody handles … now"]


TEMPLATES = """
import json, loguru
row = json.load(open(sys.path[0] + "/row.json"))
loguru.logger.info(t"treating {row['illness']} with {row['dose']:.1f} units" t" today")
loguru.logger.info(t"{row['illness']}")
aggregator.report("".join(getattr(each, "value", each) for each in t"no cure for {row['illness']} yet"))
"""


def test_template_string_has_gaps_like_an_f_string(tmp_path):
    (tmp_path / "row.json").write_text(json.dumps({"illness": "gout", "dose": 2.5}))
    (record,) = report(tmp_path, TEMPLATES)
    assert record["own_formats"] == ["treating … with … units today", "…", "no cure for … yet"]
