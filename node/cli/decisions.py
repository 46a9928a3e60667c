"""Verbs that decide something for the whole fleet, about an error or a machine."""

from node.api.schemas import Ban, Banned, DecisionRequest, Rotate, Rotated
from node.cli.command import Answer, Cli, Usage
from node.cli.tables import NAME

EFFECTS = {
    "mute": "{0} is muted and gets no issue. To undo this: aggregator unmute {0}",
    "unmute": "{0} may get an issue again.",
    "forget": "{0} must reach its threshold again to get an issue.",
    "refile": "{0} will get a new issue soon.",
    "merge": "The two errors are now merged. To undo this: aggregator split {0}",
    "split": "{0} is a separate error again.",
}


def decide(
    cli: Cli,
    action: str,
    name: str,
    other: str = "",
    until_rate: int = 0,
    until_release: str = "",
    until_environment: str = "",
) -> Answer:
    """Runs mute, unmute, forget, refile, merge and split."""
    ends = {"rate": until_rate, "release": until_release, "environment": until_environment}
    given = [name for name, value in ends.items() if value]
    if len(given) > 1:
        raise Usage(f"give only one of {', '.join(f'--until-{name}' for name in given)}")
    request = DecisionRequest(
        action=action,
        subject=name,
        other=other,
        until=given[0] if given else "forever",
        count=until_rate,
        release=until_release,
        environment=until_environment,
    )
    decided = cli.node.decide(request)
    return Answer(decided, lambda: EFFECTS[action].format(decided.subject[:NAME]))


def ban(cli: Cli, name: str, lift: bool = False) -> Answer:
    banned = cli.node.ban(Ban(subject=name, lift=lift))
    return Answer(banned, lambda: banned_text(banned))


def banned_text(banned: Banned) -> str:
    names = ", ".join(banned.machines) or banned.subject
    if not banned.since:
        return f"No longer banned: {names}"
    return f"Banned: {names}. It still has the network key; to replace that: aggregator rotate-key"


def rotate_key(cli: Cli, now: bool = False) -> Answer:
    rotated = cli.node.rotate_key(Rotate(now=now))
    return Answer(rotated, lambda: rotated_text(rotated, now))


def rotated_text(rotated: Rotated, now: bool) -> str:
    lines = [f"All machines use network key {rotated.generation} from {rotated.starts}."]
    if rotated.unconfirmed:
        lines.append("These machines have not confirmed it:")
        for name, peer in zip(rotated.machines, rotated.unconfirmed, strict=True):
            lines.append(f"  {name} ({peer})")
        if now:
            lines.append("Machines that are not connected need a new invitation (aggregator invite).")
        else:
            lines.append(
                "Start them before that time. Otherwise they need a new invitation (aggregator invite)."
            )
    return "\n".join(lines)
