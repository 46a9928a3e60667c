"""The verbs of `aggregator ci`, with their options."""

from pathlib import Path

from node.cli.parser import Verb, Verbs


def add_ci(verbs: Verbs) -> None:
    verbs.title("Watch GitHub Actions")
    verbs = Verbs(
        verbs.add("ci", "node.ci.cli.health.health", "show the health of each workflow"), required=False
    )
    verb = verbs.add(
        "analyze", "node.ci.cli.analyze.analyze", "find out why a job failed; needs no node"
    )
    verb.text("file", "the log of a job, or - for standard input", metavar="FILE", nargs="?", type=str)
    add_run(verb, required=False)
    verb.text(
        "--patterns",
        "a file with your own patterns for logs (default: the setting ci.patterns)",
        metavar="FILE",
        type=Path,
        default=None,
    )
    verb = verbs.add(
        "report",
        "node.ci.cli.run.report",
        "create or close the issues of one workflow run; needs no node",
    )
    add_run(verb, required=True)
    verb = verbs.add(
        "template", "node.ci.cli.template.template", "print a workflow that runs `ci report`"
    )
    verb.flag("--fix", "print a workflow that also opens a draft pull request with a tested fix")
    verb.flag("--check", "check that the installed workflow lists all workflows of this checkout")
    verb.text(
        "--package", "where pip finds error-aggregator, such as git+https://HOST/PATH", metavar="URL"
    )


def add_run(verb: Verb, *, required: bool) -> None:
    verb.text(
        "--run", "the URL or ID of a workflow run", dest="run_id", metavar="RUN", required=required
    )
    text = "the run's repository, if --run is an ID (default: $GITHUB_REPOSITORY, or github.repository)"
    verb.text("--repo", text, dest="repository", metavar="OWNER/REPO")
