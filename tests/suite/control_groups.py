"""Control groups with a limit on memory, for the servers of tests and benchmarks."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def control_group() -> Iterator[Path]:
    """Yields the file with the memory limit of a new group below the group of this process. Raises OSError if none can be made."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent, limit = (f"memory{own['memory']}", "memory.limit_in_bytes") if "memory" in own else (own[""], "memory.max")
    group = Path(tempfile.mkdtemp(prefix="darter-", dir=f"/sys/fs/cgroup/{parent}"))
    try:
        if not (group / limit).exists():
            raise OSError(f"{group.parent} passes no memory controller on")
        # Swapping would hide an overrun.
        for swap in filter(Path.exists, [group / "memory.swap.max", group / "memory.swappiness"]):
            swap.write_text("0")
        yield group / limit
    finally:
        group.rmdir()


def entering(group: Path | None) -> list[str]:
    """The words before a command that make it run in this group, if there is one."""
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group)] if group else []
