"""The control group of this process. Under systemd, it holds the processes of the unit."""

import contextlib

CGROUP, CGROUPS = "/proc/{}/cgroup", "/sys/fs/cgroup"
# For each version of control groups: the files of the limit and of the usage, and the caches in `memory.stat`.
_MEMORY_FILES = {
    1: ("memory.limit_in_bytes", "memory.usage_in_bytes", ("total_active_file", "total_inactive_file")),
    2: ("memory.max", "memory.current", ("active_file", "inactive_file", "slab_reclaimable")),
}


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


def measure_memory_limits(below: int) -> list[tuple[int, int]]:
    """Return the usage and the limit, in bytes, of each group around this process whose limit is `below` a size.

    The groups above ours count, because Slurm limits the job and not its tasks. Reclaimable caches are not usage.
    """
    groups = _read_groups("self")
    version_1 = [path for controllers, path in groups.items() if "memory" in controllers.split(",")]
    root, path = (f"{CGROUPS}/memory", version_1[0]) if version_1 else (CGROUPS, groups.get("", ""))
    limit_file, usage_file, caches = _MEMORY_FILES[1 if version_1 else 2]
    parts = path.rstrip("/").split("/")
    found: list[tuple[int, int]] = []
    for length in range(len(parts), 0, -1):
        directory = root + "/".join(parts[:length])
        # A container does not see the directories of its host, and a group without a limit has the limit `max`.
        with contextlib.suppress(OSError, ValueError):
            limit = int(_read_file(directory, limit_file))
            if 0 < limit < below:
                statistics = map(str.split, _read_file(directory, "memory.stat").splitlines())
                cached = sum(int(size) for name, size in statistics if name in caches)
                found.append((int(_read_file(directory, usage_file)) - cached, limit))
    return found


def _read_file(directory: str, name: str) -> str:
    with open(f"{directory}/{name}") as file:
        return file.read()


def _read_groups(process: str) -> dict[str, str]:
    """Paths by controllers. Version 2 has one group, version 1 one for each controller."""
    with contextlib.suppress(OSError, ValueError), open(CGROUP.format(process)) as lines:
        rows = (line.rstrip("\n").split(":", 2) for line in lines)
        return {controllers: path for _, controllers, path in rows}
    return {}
