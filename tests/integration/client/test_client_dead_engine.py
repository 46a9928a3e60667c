"""A program with the library imitates the log calls of vLLM when its engine dies."""

import pytest

from tests.integration.client.reports import report
from tests.unit.output.named import sign_fields

SERVER = """
Dead = type("EngineDeadError", (Exception,), {"__module__": "vllm.v1.engine.exceptions"})
def chat():
    raise Dead("EngineCore encountered an issue.")
def stream():
    raise ExceptionGroup("unhandled errors in a TaskGroup", [Dead("EngineCore encountered an issue.")])

logging.getLogger("vllm.logging_utils.dump_input").error("Dumping input data")
for work in (weigh, chat, stream):
    try:
        work()
    except Exception:
        log.exception("failed")
logging.getLogger("vllm.entrypoints.launcher").critical("MQLLMEngine is already dead")
"""


@pytest.mark.long
def test_waiting_requests_make_one_error_beside_the_cause(tmp_path):
    cause, chat, stream = (sign_fields(**each) for each in report(tmp_path, SERVER))
    assert cause.title == "KeyError: 'grams' in program.weigh"
    assert chat == stream
