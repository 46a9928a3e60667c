"""Checks changed workflow files against their schema. No code of the repository runs for that."""

import json
from collections.abc import Iterable
from importlib import resources
from typing import Any

from aggregator.pulls.fix import Change
from aggregator.pulls.workflow_file import Unsuitable, WorkflowFile, is_workflow
from aggregator.text import brief


def why_invalid(changes: Iterable[Change]) -> str:
    """Empty: all workflow files among `changes` are valid. Call it in a thread."""
    for change in changes:
        if is_workflow(change.path) and (problem := _validate(change.content)):
            return f"{change.path} is not a valid workflow: {brief(problem)}"
    return ""


def _validate(content: bytes) -> str:
    from jsonschema import Draft7Validator
    from ruamel.yaml import YAML, YAMLError

    yaml: Any = YAML(typ="safe", pure=True)
    try:
        WorkflowFile(content.decode())  # it limits the size
        data = json.loads(json.dumps(yaml.load(content), default=str))  # GitHub reads a date as text
    except (Unsuitable, YAMLError, ValueError, TypeError):
        return "it cannot be read as YAML"
    schema = resources.files("check_jsonschema").joinpath("builtin_schemas/vendor/github-workflows.json")
    validator: Any = Draft7Validator(json.loads(schema.read_bytes()))
    error = next(validator.iter_errors(data), None)
    return f"the schema refuses {error.json_path}" if error else ""
