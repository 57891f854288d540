"""The tests of the package, against one real cluster: `main.py PROGRAM [PART OF A NAME]`."""

import signal
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

import everyday
import faults
import functions
import pages
from cluster import PATIENCE, Cluster


def main(program: str, part: str = "") -> None:
    # A test that hangs is interrupted, and its traceback says where.
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as work, closing(Cluster(program, Path(work))) as cluster:
        for test in [*everyday.TESTS, *functions.TESTS, *faults.TESTS, *pages.TESTS]:
            if part in test.__name__:
                signal.alarm(2 * PATIENCE)
                began = time.monotonic()
                cluster.start()
                with cluster.client() as client:
                    test(cluster, client)
                print(f"{test.__name__}: {time.monotonic() - began:.1f} s", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
