"""Checks jobs that submit to the default addresses. It needs a network namespace of its own.

defaults.py STINT DRIVER...
"""

import os
import shlex
import subprocess
import sys
import tempfile

from harness import HOST, Cluster

TIMEOUT = 60
PROGRAM, *DRIVERS = sys.argv[1:]


def submit_with_each(failure: str = "", exit_code: int = 0, **variables: str) -> None:
    """Submits as a job. The clients would keep trying for longer than they are given."""
    commands = [[*shlex.split(driver), str(2 * TIMEOUT)] for driver in DRIVERS]
    environment = os.environ | {"STINT_JOB_ID": "00000000-0000-4000-8000-000000000000", **variables}
    for command in [*commands, [PROGRAM, "job", "submit", "noop", f"--timeout={2 * TIMEOUT}s"]]:
        done = subprocess.run(
            command, input="submit noop -\n", env=environment, capture_output=True, text=True, timeout=TIMEOUT
        )
        assert all(key in done.stdout + done.stderr for key in ("submits =", "children =")) == bool(failure), done
        if command in commands:
            assert done.stdout.splitlines()[-1].startswith(f"error {failure}" if failure else "ok"), done
        else:
            assert done.returncode == exit_code, done


def main() -> None:
    submit_with_each("unreachable", 6)
    with Cluster(PROGRAM, hosts=[HOST]) as cluster:
        submit_with_each()
        assert len(cluster.call("/jobs?action=noop")["jobs"]) == len(DRIVERS) + 1
    with Cluster(PROGRAM, hosts=[HOST], requires_tokens=True) as cluster:
        submit_with_each("NOT_AUTHENTICATED", 1)
        submit_with_each(STINT_TOKEN=cluster.token)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        os.environ["XDG_CONFIG_HOME"] = work
        main()
