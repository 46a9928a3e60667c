"""The verbs of `aggregator pulls`, with their options."""

from pathlib import Path

from node.ci.cli.verbs import add_run
from node.cli.parser import ERROR, Verbs


def add_pulls(verbs: Verbs) -> None:
    verbs.title("Fix an error")
    verbs = Verbs(verbs.add_bare("pulls", "", "view and manage the pull requests that fix errors"))
    verbs.add_query(
        "list",
        "node.pulls.cli.pulls.pulls",
        "list the pull requests, and show why an error has no pull request",
    )
    verb = verbs.add("show", "node.pulls.cli.pulls.show", "show one pull request")
    verb.text("name", "the name of the error, or the number of the pull request", metavar="NAME")
    verb = verbs.add(
        "try",
        "node.pulls.cli.try_fix.try_fix",
        "show the fix for an error, or why there is no fix; change nothing",
    )
    verb.text(
        "name", f"{ERROR} (default: read one record from standard input)", metavar="ERROR", nargs="?"
    )
    verb.text("--checkout", "use the repository in this directory; needs no node", metavar="DIR")
    verb.text("--log", "the log of a failed CI job, or - for standard input", metavar="FILE", type=str)
    add_run(verb, required=False)
    verb.flag("--no-check", "skip the check in the sandbox")
    verbs.add(
        "log",
        "node.pulls.cli.pulls.log",
        "show what this machine has changed on GitHub, and who decided what",
    )
    for name, text, about in (
        ("approve", "allow a fix that waits for an approval", "the name of the error"),
        (
            "reset",
            "look for a fix again, or re-enable a stopped fixer",
            "the name of an error or a fixer",
        ),
    ):
        verb = verbs.add(name, "triage.decisions.decide", text)
        verb.set_defaults(action=name)
        verb.text("name", about, metavar="NAME")
    verb = verbs.add(
        "classify",
        "node.pulls.cli.pulls.classify_lines",
        "classify the cause of an error, and suggest a remedy",
    )
    text = "an error message (default: each line of standard input, as plain text or JSON)"
    verb.text("words", text, metavar="TEXT", nargs="*", default=[])
    verbs.add(
        "analyze",
        "node.pulls.cli.causes.analyze",
        "show errors by cause and month, and each fixer's results",
    )
    verb = verbs.add(
        "train", "node.pulls.cli.causes.train_model", "train the classifier of causes on your own errors"
    )
    verb.text("--custom", 'a file of JSON lines, each with "text" and "category"', metavar="FILE")
    add_actions(
        Verbs(verbs.add_bare("actions", "", "run one job of the workflow from `ci template --fix`"))
    )


def add_actions(verbs: Verbs) -> None:
    claim = verbs.add(
        "claim", "node.pulls.cli.actions.claim", "report a run, and choose one error to fix"
    )
    make = verbs.add("make", "node.pulls.cli.actions.make", "make the fix, and test it")
    propose = verbs.add(
        "propose",
        "node.pulls.cli.actions.propose",
        "open the draft pull request, or explain in the issue why not",
    )
    add_run(claim, required=True)
    for verb in (claim, make):
        verb.text(
            "--error",
            "the file that passes the chosen error from `claim` to `make`",
            metavar="FILE",
            type=Path,
            required=True,
        )
    for verb in (make, propose):
        verb.text("--plan", "the output of `claim`", metavar="JSON", type=str, required=True)
        verb.text(
            "--result",
            "the file that passes the fix from `make` to `propose`",
            metavar="FILE",
            type=Path,
            required=True,
        )
