"""The clock and the I/O counters that all processes of one company share through host.c."""

import mmap
import shlex
import struct
import time
from pathlib import Path
from typing import NamedTuple

from harness import run

DAY_SECONDS = 86_400
# The clock starts this many days ago, so that the data is never ahead of the real clock.
DAYS_MAX = 120
SYNC_DELAY_MS = 10
ZONE = "Branch"
WRAPPER = """#!/bin/sh
case $1 in serve | restore) export NINETY_DAYS_COUNTED=1 ;; esac
TZDIR={zones} NINETY_DAYS_HOST={shared} LD_PRELOAD={library} exec {program} "$@"
"""


class Cost(NamedTuple):
    syncs: int
    opens: int
    bytes: int

    def since(self, earlier: "Cost") -> "Cost":
        return Cost(*(now - then for now, then in zip(self, earlier, strict=True)))


class Host:
    """A clock whose days last `day_seconds`. `program` is a script that runs stint with this clock and a slow disk."""

    def __init__(self, program: str, directory: Path, day_seconds: int) -> None:
        self.day_seconds = day_seconds
        self.program = directory / "stint"
        self._start = (int(time.time()) // DAY_SECONDS - DAYS_MAX) * DAY_SECONDS
        self._installed = directory / "installed"
        self.install(program)
        paths = {"program": str(self._installed), "shared": f"{directory}/host", "library": f"{directory}/host.so"}
        self._zones = directory / "zones"
        self._zones.mkdir()
        self.set_zone(0)
        paths["zones"] = str(self._zones)
        source = str(Path(__file__).with_suffix(".c"))
        run(["cc", "-O2", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", paths["library"], source, "-ldl"])
        self.program.write_text(WRAPPER.format_map({name: shlex.quote(path) for name, path in paths.items()}))
        self.program.chmod(0o755)
        with open(paths["shared"], "w+b") as file:
            file.truncate(8 * (2 + len(Cost._fields)))
            self._shared = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self.move_to(0)
        self.delay_syncs(SYNC_DELAY_MS)

    def install(self, program: str) -> None:
        """Selects the program of later commands, starts and upgrades."""
        self._installed.unlink(missing_ok=True)
        self._installed.symlink_to(program)

    def now(self) -> float:
        """Returns the shifted Unix time."""
        return time.time() + self._shared[0]

    def today(self) -> int:
        return int(self.now() - self._start) // self.day_seconds

    def time_of(self, day: float) -> float:
        return self._start + day * self.day_seconds

    def duration(self, days: float) -> str:
        return f"{round(days * self.day_seconds)}s"

    def move_to(self, day: int) -> None:
        """Sets the clock to just after the midnight at which a day begins."""
        assert day < DAYS_MAX, f"day {day} is in the future: raise DAYS_MAX"
        self._shared[0] = int(self.time_of(day) - time.time()) + 2

    def set_zone(self, offset_seconds: int) -> None:
        """Gives ZONE a fixed offset, in version 1 of the TZif format. A replica reads it when it starts."""
        rules = struct.pack(">4s16x6LlBB4s", b"TZif", 0, 0, 0, 0, 1, 4, offset_seconds, 0, 0, b"BRA")
        (self._zones / ZONE).write_bytes(rules)

    def delay_syncs(self, milliseconds: int) -> None:
        self._shared[1] = milliseconds

    def cost(self) -> Cost:
        """Returns the total I/O of the replicas."""
        return Cost(*self._shared[2:])
