"""Runs commands and servers in the current directory."""

import contextlib
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

STINT = shlex.quote(sys.argv[1])
TIMEOUT = 120


def run(command: str, code: int = 0) -> str:
    """Runs a command without a shell, and returns both output streams."""
    done = subprocess.run(shlex.split(command), capture_output=True, text=True, timeout=TIMEOUT, check=False)
    if done.returncode != code:
        raise ChildProcessError(f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stderr + done.stdout


@contextlib.contextmanager
def running(name: str, command: str) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs a server, and shows the end of its log after a failure."""
    with Path(f"{name}.log").open("a") as file:
        process = subprocess.Popen(shlex.split(command), stdout=file, stderr=file)
    try:
        yield process
    except Exception:
        print(f"--- {name}\n{log(name)[-1500:]}")
        raise
    finally:
        process.kill()
        process.wait()


def log(name: str) -> str:
    return Path(f"{name}.log").read_text()


def until(what: str, condition: Callable[[], object]) -> None:
    end = time.monotonic() + TIMEOUT
    failure = None
    while time.monotonic() < end:
        try:
            if condition():
                return
        except OSError as error:
            failure = error
        time.sleep(0.2)
    raise AssertionError(f"timed out waiting for {what}; last error: {failure}")


def self_sign(names: str) -> None:
    """Creates site.pem and site.key."""
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout site.key"
    run(f"openssl req -x509 {key} -out site.pem -subj /CN=site -addext subjectAltName={names}")
