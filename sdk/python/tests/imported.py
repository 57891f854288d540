"""A module whose import runs the code in the variable `ON_IMPORT`, and a job that runs its argument."""

import os
from typing import Any

import stint

MODULES = "asyncio, fcntl, logging.handlers, mmap, multiprocessing, os, signal, socket, sqlite3, subprocess, threading"
NAMES: dict[str, Any] = {"IMPORTER": os.getpid()}
exec(f"import {MODULES}, time, _thread, concurrent.futures, http.server\n{os.environ['ON_IMPORT']}", NAMES)


@stint.job
async def execute(code: str) -> str:
    """Returns whether the process is a fork, and the variable `result` of the code."""
    exec(code, NAMES)
    return f"{os.getpid() != NAMES['IMPORTER']} {NAMES.get('result', '')}".strip()
