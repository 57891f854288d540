"""Runs commands and servers in the current directory."""

import shlex
import signal
import subprocess
import sys
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

from harness import Daemon, wait_until

STINT = shlex.quote(sys.argv[1])
TIMEOUT = 120

until = partial(wait_until, pause=0.2)


def run(command: str, code: int = 0) -> str:
    """Runs a command without a shell, and returns both output streams."""
    done = subprocess.run(shlex.split(command), capture_output=True, text=True, timeout=TIMEOUT, check=False)
    if done.returncode != code:
        raise ChildProcessError(f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stderr + done.stdout


def running(name: str, command: str) -> AbstractContextManager[Daemon]:
    return Daemon(shlex.split(command), Path(name)).running(signal.SIGKILL)


def log(name: str) -> str:
    return Path(name, "log").read_text()


def self_sign(names: str) -> None:
    """Creates site.pem and site.key."""
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout site.key"
    run(f"openssl req -x509 {key} -out site.pem -subj /CN=site -addext subjectAltName={names}")
