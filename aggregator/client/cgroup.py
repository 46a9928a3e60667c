"""The control group of this process. Under systemd, it holds the processes of the unit."""

import contextlib

CGROUP, CGROUPS = "/proc/{}/cgroup", "/sys/fs/cgroup"


def is_in_our_group(pid: int) -> bool:
    """Whether a process is in our group or below it. `su` and snaps move to another one."""
    ours, theirs = _read_groups("self"), _read_groups(str(pid))
    return bool(theirs) and all(
        f"{theirs.get(controllers)}/".startswith(path.rstrip("/") + "/")
        for controllers, path in ours.items()
    )


def count_memory_kills() -> int:
    """How many processes of our control group the kernel has killed because no memory was left."""
    kills = 0
    for controllers, path in _read_groups("self").items():
        if controllers not in ("", "memory"):
            continue
        file = f"/memory{path}/memory.oom_control" if controllers else f"{path}/memory.events"
        with contextlib.suppress(OSError, ValueError), open(CGROUPS + file) as counters:
            kills += sum(int(line[9:]) for line in counters if line.startswith("oom_kill "))
    return kills


def _read_groups(process: str) -> dict[str, str]:
    """Paths by controllers. Version 2 has one group, version 1 one for each controller."""
    with contextlib.suppress(OSError, ValueError), open(CGROUP.format(process)) as lines:
        rows = (line.rstrip("\n").split(":", 2) for line in lines)
        return {controllers: path for _, controllers, path in rows}
    return {}
