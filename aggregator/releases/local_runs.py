"""Turns the programs of one machine into reports, and remembers which release each one followed there."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from aggregator.state.runs import Program, RunReport


def update_reports(reports: Iterable[RunReport], programs: Sequence[Program]) -> list[RunReport]:
    """`reports` is the previous result. The new reports are in the order of their first starts."""
    known, updated = {each.names: each for each in reports}, list[RunReport]()
    released = sorted((each for each in programs if each.release), key=lambda each: each.since)
    for program in released:
        names = program.service, program.environment, program.release
        since, last_seen = int(program.since), int(program.last_seen)
        if old := known.get(names):
            report = replace(old, since=since, last_seen=last_seen, is_running=program.is_running)
        else:
            previous = _find_previous(program, released)
            report = RunReport(*names, since, since, last_seen, program.is_running, *previous)
        updated.append(report)
    return sorted(updated, key=lambda each: each.first_start)


def _find_previous(program: Program, programs: Iterable[Program]) -> tuple[str, int]:
    """The release that ran last before this program started, and when it last ran."""
    earlier = [
        (min(each.last_seen, program.since), each.since, each.release)
        for each in programs
        if (each.service, each.environment) == (program.service, program.environment)
        and each.since < program.since
    ]
    last_seen, _, release = max(earlier, default=(0, 0, ""))
    return release, int(last_seen)
