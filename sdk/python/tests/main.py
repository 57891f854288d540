"""Runs the package's tests against one real cluster: `main.py PROGRAM [NAME PATTERN]`."""

import re
import signal
import sys
import time

import applications
import arguments
import basics
import deployments
import faults
import forks
import functions
import isolation
import manual
import processes
import results
import workflows
from cluster import TIMEOUT, running_cluster


def main(program: str, name_filter: str = "") -> None:
    # Interrupt a hanging test, so that its traceback shows where it hung.
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with running_cluster(program) as cluster:
        groups = [arguments, basics, functions, processes, isolation, deployments, applications, workflows, results]
        groups += [forks, faults, manual]
        for test in [test for group in groups for test in group.TESTS]:
            if re.search(name_filter, test.__name__):
                signal.alarm(2 * TIMEOUT)
                started = time.monotonic()
                cluster.start()
                with cluster.client() as client:
                    test(cluster, client)
                print(f"{test.__name__}: {time.monotonic() - started:.1f} s", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
