"""The verbs of `aggregator pulls`, with their options."""

from pathlib import Path

from node.ci.cli.verbs import add_run
from node.cli.parser import ERROR, Verbs


def add_pulls(verbs: Verbs) -> None:
    verbs = Verbs(verbs.add_bare("pulls", "", "view and manage the pull requests that fix errors"))
    verbs.add_query(
        "list",
        "node.pulls.cli.pulls.pulls",
        "list the pull requests, and show why some errors have none",
    )
    verb = verbs.add("show", "node.pulls.cli.pulls.show", "show one pull request")
    verb.text("name", "the name of the error, or the number of the pull request", metavar="NAME")
    verb = verbs.add(
        "try",
        "node.pulls.cli.try_fix.try_fix",
        "show the fix of an error, or why it has none; write nothing",
    )
    verb.text(
        "name", f"{ERROR} (default: read one record from standard input)", metavar="ERROR", nargs="?"
    )
    verb.text("--checkout", "use the repository in this folder; needs no node", metavar="DIR")
    verb.text("--log", "the log of a failed CI job, or - for standard input", metavar="FILE", type=str)
    add_run(verb, required=False)
    verb.flag("--no-check", "skip the check in the sandbox")
    verbs.add(
        "log",
        "node.pulls.cli.pulls.log",
        "show what this machine has changed on GitHub, and who decided what",
    )
    for name, text, about in (
        ("approve", "allow a fix that changes many files or protected files", "the name of the error"),
        ("reset", "look for a fix again, or re-enable a stopped fixer", "an error, or a fixer"),
    ):
        verb = verbs.add(name, "triage.decisions.decide", text)
        verb.set_defaults(action=name)
        verb.text("name", about, metavar="NAME")
    verb = verbs.add(
        "classify", "node.pulls.cli.pulls.classify_lines", "name the cause of an error, and what to do"
    )
    text = "an error message (default: each line of standard input, as plain text or JSON)"
    verb.text("words", text, metavar="TEXT", nargs="*", default=[])
    verbs.add(
        "analyze",
        "node.pulls.cli.causes.analyze",
        "show errors by cause and month, and each fixer's results",
    )
    verb = verbs.add(
        "train", "node.pulls.cli.causes.train_model", "teach the classifier your own errors"
    )
    verb.text("--custom", 'JSON lines, each with "text" and "category"', metavar="FILE")
    add_actions(Verbs(verbs.add_bare("actions", "", "the three jobs that `ci template --fix` writes")))


def add_actions(verbs: Verbs) -> None:
    claim = verbs.add(
        "claim", "node.pulls.cli.actions.claim", "report a run, and choose one error to fix"
    )
    make = verbs.add("make", "node.pulls.cli.actions.make", "make and check the change")
    propose = verbs.add(
        "propose", "node.pulls.cli.actions.propose", "open the draft, or say in the issue why not"
    )
    add_run(claim, required=True)
    for verb in (claim, make):
        verb.text("--error", "the file with the chosen error", metavar="FILE", type=Path, required=True)
    for verb in (make, propose):
        verb.text("--plan", "the output of `claim`", metavar="JSON", type=str, required=True)
        verb.text("--result", "the file with the change", metavar="FILE", type=Path, required=True)
