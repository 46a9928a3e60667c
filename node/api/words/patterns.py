"""Patterns in words for people. The command line and the web page share them."""

from aggregator.base.text import plural
from node.api.schemas.patterns import PatternMerge, PatternRow
from node.api.words.answers import NAME, ago, mute_text

EXAMPLE = "payment declined for user *"


def kind_text(pattern: PatternRow) -> str:
    return "split" if pattern.split else "learned" if pattern.learned else "by hand"


def origin_text(pattern: PatternRow) -> str:
    """Such as `learned 5 min ago, for the service shop`."""
    place = f" on {pattern.machine}" if pattern.machine else ""
    if pattern.split:
        return (
            f"{'learned' if pattern.learned else 'made by hand'}, then split{place}; counts nothing new"
        )
    scope = f"the service {pattern.service}" if pattern.service else "all services"
    if pattern.learned:
        return f"learned {ago(pattern.created)}" + (f", for {scope}" if pattern.service else "")
    return f"made by hand{place} {ago(pattern.created)}, for {scope}"


def pattern_facts(pattern: PatternRow) -> list[tuple[str, str]]:
    facts = [("Pattern", pattern.text), ("Origin", origin_text(pattern))]
    return [*facts, ("Some values", ", ".join(pattern.values))] if pattern.values else facts


def pattern_steps(pattern: PatternRow | None) -> list[tuple[str, str]]:
    """The last steps of `explain`."""
    if pattern is None:
        return []
    return [
        *((name.lower(), text) for name, text in pattern_facts(pattern)),
        ("counted as", pattern.name),
    ]


def merge_summary(merge: PatternMerge) -> str:
    name, errors = merge.pattern.name[:NAME], plural(len(merge.matches), "error")
    if not merge.changed:
        return f"The pattern {name} already exists, with {plural(merge.pattern.total, 'occurrence')}."
    if not merge.matches:
        return f"No error matches yet. {'Would add' if merge.dry_run else 'Added'} the pattern {name}."
    times = plural(sum(each.total for each in merge.matches), "occurrence")
    return f"{'Would merge' if merge.dry_run else 'Merged'} {errors} with {times} into {name}."


def merge_remarks(merge: PatternMerge) -> list[str]:
    """The effects that a person may not expect. A command has a line of its own."""
    name, remarks = merge.pattern.name[:NAME], list[str]()
    is_planned = merge.dry_run and merge.changed
    be, will = ("would be", "would") if is_planned else ("is", "will")
    if merge.changed and not merge.matches:
        service = " The service needs its whole name." if merge.pattern.service else ""
        remarks.append(
            f"A * stands for one word, and upper and lower case differ.{service} "
            "Write * for quoted text, and leave out the function at the end of a title. "
            "Errors that belong to another pattern stay there."
        )
    if merge.left:
        remarks.append(
            f"A pattern takes at most 1,000 earlier errors. The earlier counts of {merge.left:,} more "
            f"{will} stay separate."
        )
    if merge.changed and merge.duplicates and not (merge.declined or merge.mute):
        remarks.append(
            f"The oldest issue {will} stay: {', '.join(merge.issues)}. "
            f"{plural(merge.duplicates, 'other issue')} {will} be closed."
        )
    if merge.mute:
        cause = ", because one of its errors was muted" if merge.changed and merge.matches else ""
        remarks.append(
            f"The whole pattern {be} muted ({mute_text(merge.mute)}){cause}.\n"
            f"To unmute all its errors: `aggregator unmute {name}`"
        )
    if merge.declined:
        remarks.append(
            f"The whole pattern {be} declined, because {', '.join(merge.declined)} was closed as not planned "
            f"or deleted.\nFor a new issue: `aggregator refile {name}`"
        )
    return remarks
