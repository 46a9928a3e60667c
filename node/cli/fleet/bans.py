"""The verbs that lock machines out: ban and rotate-key."""

from node.api.schemas.fleet import Ban, Banned, Rotate, Rotated
from node.api.words.answers import name_machines, safe
from node.cli.command import Answer, Cli


def ban(cli: Cli, name: str, lift: bool = False) -> Answer:
    return Answer(cli.node.ban(Ban(subject=name, lift=lift)), banned_text)


def banned_text(banned: Banned) -> str:
    names = safe(name_machines(banned.machines)) if banned.machines else banned.subject
    if banned.members and banned.subject not in banned.members:
        names += f" (all machines of the invitation {banned.subject[-8:]})"
    if not banned.since:
        return f"No longer banned: {names}"
    unknown = (
        "" if banned.members else "No known machine has this ID or invitation, so check it for typos.\n"
    )
    return (  # the name of a light machine expires, so the command has the ID
        f"Banned: {names}\n{unknown}"
        "Banned machines keep the network key; to replace it: aggregator rotate-key\n"
        f"To undo the ban: aggregator ban --lift {banned.subject[-8:]}"
    )


def rotate_key(cli: Cli, now: bool = False) -> Answer:
    rotated = cli.node.rotate_key(Rotate(now=now))
    return Answer(rotated, rotated_text(rotated, now))


def rotated_text(rotated: Rotated, now: bool) -> str:
    lines = [f"All machines switch to network key {rotated.generation} at {rotated.starts}."]
    if rotated.unconfirmed:
        lines.append("These machines have not confirmed the new key:")
        for name, peer in zip(rotated.machines, rotated.unconfirmed, strict=True):
            lines.append(f"  {name} ({peer})")
        if now:
            lines.append("Machines that are not connected need a new invitation (aggregator invite).")
        else:
            lines.append(
                "Start their nodes before the switch. Otherwise they need a new invitation (aggregator invite)."
            )
    if now:
        lines.append("All light nodes are locked out, and earlier invitations no longer work.")
        lines.append("Give each worker and image a new invitation (aggregator invite --light).")
    else:
        lines.append("Earlier invitations then stop working. Images, and light nodes that are offline")
        lines.append("until then, need a new invitation (aggregator invite --light).")
    lines.append("Earlier backups lack this key, so make a new one (aggregator backup FILE).")
    return "\n".join(lines)
