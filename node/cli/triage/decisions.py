"""The verbs that decide something about an error: mute, unmute, forget and refile."""

import time
from collections.abc import Sequence

from aggregator.base.times import BadTimeError, seconds_until
from node.api.schemas.decisions import DecisionRequest
from node.api.words.answers import NAME, mute_text
from node.cli.command import Answer, Cli, Usage

EFFECTS = {
    "mute": "{0} is muted{until} and gets no issue. To undo this: aggregator unmute {0}",
    "unmute": "{0} may get an issue again.",
    "forget": "{0} must reach its threshold again to get an issue.",
    "refile": "{0} will get a new issue soon.",
    "merge": "The two errors are now merged. To undo this: aggregator split {0}",
    "split": "{0} is a separate error again.",
    "approve": "The node will propose the fix as soon as its limits allow it.",
    "reset": "The node will look for fixes again.",
}
EFFECTS_ON_MANY = {
    "mute": "{count} errors are muted{until}. To undo this: aggregator unmute",
    "unmute": "{count} errors may get an issue again.",
    "forget": "{count} errors must reach their threshold again to get an issue.",
    "merge": "The errors are now merged. To undo this: aggregator split {0}",
}


def decide(
    cli: Cli,
    action: str,
    name: str,
    other: str = "",
    until_rate: int = 0,
    until_release: str = "",
    until_environment: str = "",
    duration: str | None = None,
    further: Sequence[str] = (),
) -> Answer:
    """Runs each verb of `EFFECTS`."""
    ends = {"rate": until_rate, "release": until_release, "environment": until_environment}
    given = [name for name, value in ends.items() if value]
    if len(given) > 1:
        raise Usage(f"give only one of {', '.join(f'--until-{name}' for name in given)}")
    if given and duration:
        raise Usage(f"give only one of --for, --until-{given[0]}")
    try:
        seconds = 0.0 if duration is None else seconds_until(duration, time.time())
    except BadTimeError as error:
        raise Usage(f"--for, --until: {error}") from None
    request = DecisionRequest(
        action=action,
        subject=name,
        other=other,
        further=list(further),
        until=given[0] if given else "time" if seconds else "forever",
        seconds=seconds,
        count=until_rate,
        release=until_release,
        environment=until_environment,
    )
    decided = cli.node.decide(request)
    count, until = len(decided.decisions), f" {mute_text(decided.value)}" if seconds or given else ""
    effects = EFFECTS_ON_MANY if further and count > 1 else EFFECTS
    effect = effects[action].format(decided.subject[:NAME], count=count, until=until)
    if action == "refile" and decided.notes:
        effect = "\n".join([effect, *decided.notes] if count else decided.notes)
    return Answer(decided, effect)
