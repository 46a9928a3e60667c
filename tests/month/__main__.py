"""Plays many months of CI, and counts the wrong verdicts. Exits with 1 if there is one."""

import argparse
import sys
from collections import Counter
from math import inf

from tests.month.play import play
from tests.month.verdicts import KINDS


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.month", description=__doc__)
    parser.add_argument("--seeds", type=int, default=20, help="how many months")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument(
        "--story", action="store_true", help="print each run and each change of an issue"
    )
    options = parser.parse_args()
    wrong, totals, most = Counter(dict.fromkeys(KINDS, 0)), Counter(), Counter()
    for seed in range(options.first, options.first + options.seeds):
        judge = play(seed)
        if options.story:
            print(*judge.write_story(), sep="\n")
        for (kind, subject), when in judge.wrong.items():
            print(f"seed {seed}, {when}: {kind}: {subject}", flush=True)
            wrong[kind] += 1
        totals["runs"] += len(judge.github.runs)
        totals["breaks with three red runs"] += sum(
            each.third_red < inf for each in judge.courses.values()
        )
        totals["issues"] += len(judge.github.issues)
        totals["comments"] += sum(len(each.comments) for each in judge.github.issues.values())
        for flake in judge.plan.flakes:
            most |= {f"most comments for a flaky test at {flake.rate:3.0%}": judge.comments[flake.word]}
        most |= {
            "most comments for a flaky test and its real break": max(
                judge.all_comments.values(), default=0
            ),
            "most issues for an outage": max(
                len(judge.issues[each.word]) for each in judge.plan.outages
            ),
            "most bytes of a decision": judge.largest,
        }
    for figures in (totals, wrong, dict(sorted(most.items()))):
        print("", *(f"{value:>7,}  {name}" for name, value in figures.items()), sep="\n")
    return int(wrong.total() > 0)


if __name__ == "__main__":
    sys.exit(main())
