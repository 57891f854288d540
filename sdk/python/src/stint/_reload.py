"""Repeats a deployment whenever a file of the project is saved (`deploy --watch`)."""

import os
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from . import _limits as limits
from . import _project
from ._revision import python_files


def watch(directory: Path) -> int:
    """Runs until Ctrl-C. Each deployment has its own process, because an import cannot be undone."""
    deployed = None
    with suppress(KeyboardInterrupt):
        while True:
            if (current := modification_times(directory)) != deployed:
                for file in current.keys() & (deployed or {}).keys():
                    if deployed and current[file] != deployed[file]:
                        remove_bytecode(file)
                deployed = current
                subprocess.run([sys.executable, "-m", "stint", *sys.argv[1:], "--no-watch"])
                print(f"watching {directory}; stop with Ctrl-C", flush=True)
            time.sleep(limits.WATCH_INTERVAL)
    return 0


def modification_times(directory: Path) -> dict[Path, int]:
    times = {}
    for file in [directory / _project.FILE, *python_files(directory)]:
        with suppress(OSError):
            times[file] = os.stat(file).st_mtime_ns
    return times


def remove_bytecode(file: Path) -> None:
    """Python would keep it after an edit that leaves the file's size and the second of its time unchanged."""
    for cached in file.parent.glob(f"__pycache__/{file.stem}.*.pyc"):
        with suppress(OSError):
            cached.unlink()
