"""The verbs that decide something about an error: mute, unmute, forget, refile and resolve."""

import time
from collections.abc import Sequence

from aggregator.base.times import BadTimeError, seconds_until
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.words.answers import safe
from node.api.words.decisions import describe_decision
from node.cli.command import Answer, Cli, Usage
from node.cli.tables import wrap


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
    """`action` is the name of the verb."""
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
    ruled = cli.node.decide(request)
    return Answer(ruled, write_answer(ruled, has_several=bool(further)))


def resolve(cli: Cli, name: str, further: Sequence[str] = (), undo: bool = False) -> Answer:
    return decide(cli, "unresolve" if undo else "resolve", name, further=further)


def write_answer(ruled: Ruled, has_several: bool = False) -> str:
    lines = describe_decision(ruled, has_several)
    return "\n".join(part for line in lines for part in wrap(safe(line), 0))
