"""What to do about each category of CI failure."""

import re

from aggregator.redact import redact_lines

SCRIPT_CHARS = 3_000  # the context of a record has room for them
COMMAND, SCRIPT, ACTION = "This command failed:", "This script failed:", "This action failed:"
_ACTION = re.compile(r"[\w\-]++/[^\s@]++@\S++|(?:docker://|\./\.github/actions/)\S++")

ADVICE = {
    "formatting": "Run the project's formatter on the named files, and commit the result.",
    "lint": "Run the linter locally, and correct the lines that it names.",
    "type_error": "Correct the first type error. If that code did not change, look for a new release of a dependency.",
    "compile_error": "Correct the first error of the compiler. The later ones often follow from it.",
    "test_failure": "Run the first failing test locally, at the commit of this run.",
    "coverage": "Add tests for the new code. The report above the key line shows what they miss.",
    "killed": "A signal stopped the step. Look for a lack of memory, a time limit or a runner that shut down.",
    "timeout": "Look at the last output. If the job was still making progress, raise its time limit.",
    "dependency_missing": "Check the name and version of the package, and install it before this step.",
    "vulnerability": "Update the named package to a version without the vulnerability.",
    "outdated_files": "Generate or format the changed files locally, and commit the result.",
    "import_error": "Check the imported name against the installed version, and look for a circular import.",
    "syntax_error": "Correct the syntax at the named line, and check the version of the language in this job.",
    "environment_variable": "Set the variable or secret, and pass it to this step with `env`.",
    "configuration_error": "Correct the named setting or option.",
    "api_contract_mismatch": "Adapt the call to the new version of the library or service, or pin the old one.",
    "file_missing": "Check the path and the working directory, and that an earlier step provides the file.",
    "command_missing": "Install the command before this step.",
    "permission_denied": "Check the job's `permissions`, the rights of its token, and the mode of the file.",
    "network_timeout": "Run the job again. If this happens often, retry or cache the download.",
    "rate_limited": "Authenticate the requests, or make fewer of them.",
    "resource_exhausted": "Free disk space, run less in parallel, or use a larger runner.",
    "docker_build": "Build the image locally, and correct the named instruction of the Dockerfile.",
    "yaml_syntax": "Correct the indentation or the quotes at the named line.",
    "no_output": "The step printed nothing. If it only checks the results of other jobs, look at those.",
    "unknown": "Run the command of the step locally, and look at the commits since the last green run.",
}


def choose_advice(category: str, command: str) -> str:
    """For an unknown category, that is a heading and the lines of the failed command."""
    if not command or (category in ADVICE and category != "unknown"):
        return ADVICE.get(category, ADVICE["unknown"])
    heading = SCRIPT if "\n" in command else ACTION if _ACTION.fullmatch(command) else COMMAND
    text = "\n".join([heading, *redact_lines(command.split("\n"))])
    return text if len(text) <= SCRIPT_CHARS else text[:SCRIPT_CHARS].rpartition("\n")[0] + "\n…"


def split_advice(advice: str) -> tuple[str, str]:
    """Its words, and the command that follows them."""
    heading, _, command = advice.partition("\n")
    return (heading, command) if heading in (COMMAND, SCRIPT, ACTION) else (advice, "")
