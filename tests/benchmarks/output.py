#!/usr/bin/env python3
"""Compares what job output costs in two programs, with one job that prints a lot, locally and from a distant worker.

    tests/benchmarks/output.py OLD_STINT NEW_STINT

Needs an idle machine. The data directories are in TMPDIR, which must be on a disk.
"""

import argparse
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import ENVIRONMENT, Cluster, Figures, argument_parser, compare, timed

MB = 1_000_000
ROUND_TRIP_MS = 20
PROBE_PAUSE_SECONDS = 0.005
# Replicas finish their background writes in this time.
SETTLE_SECONDS = 1


def log_lines() -> Iterator[str]:
    """Yields an application's log: timestamps, a few kinds of message, and random numbers."""
    rng, ms = random.Random(1), 0
    while True:
        ms += rng.randrange(20)
        table, number = rng.choice(["orders", "customers", "invoices", "products"]), rng.randrange(100_000)
        messages = [
            f"INFO  [http.server] GET /api/v1/{table}/{number} status=200 duration={rng.randrange(300)}ms",
            f"INFO  [export.writer] wrote {rng.randrange(1000)} rows to /var/lib/export/{table}.csv",
            f"DEBUG [db.pool] SELECT id, name, updated_at FROM {table} WHERE id = {number}",
            f"WARN  [sync.client] retrying {table} record {number}: connection reset by peer",
        ]
        stamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(1_700_000_000 + ms // 1000))
        yield f"{stamp}.{ms % 1000:03}Z {rng.choices(messages, [5, 2, 4, 1])[0]}\n"


def write_log(path: Path, size: float) -> None:
    lines = log_lines()
    with path.open("w") as file:
        while size > 0:
            size -= file.write(next(lines))


def declare(cluster: Cluster, text: Path) -> None:
    cluster.apply(f"""
        [actions.flood]
        command = ["cat", "{text}"]
        lines_max = 50000000
        [actions.printing]
        shell = "head -n 100 {text}"
    """)
    cluster.cli("job", "submit", "printing", "--wait")


def written_bytes(cluster: Cluster) -> int:
    counters = (Path(f"/proc/{replica.pid}/io").read_text().split() for replica in cluster.replicas)
    return sum(int(words[words.index("write_bytes:") + 1]) for words in counters)


def p99_ms(cluster: Cluster, continues: Callable[[], bool]) -> float:
    """Returns the latency of another client, which submits to the replicas in turn."""
    seconds: list[float] = []
    job = {"action": "noop", "scheduledAt": "2099-01-01T00:00:00Z"}
    while len(seconds) < 2 or continues():
        seconds.append(timed(lambda: cluster.replicas[len(seconds) % 3].call("/jobs", job)))
        time.sleep(PROBE_PAUSE_SECONDS)
    return 1000 * statistics.quantiles(seconds, n=100, method="inclusive")[98]


def flood_seconds(cluster: Cluster) -> float:
    return timed(lambda: cluster.cli("job", "submit", "flood", "--wait"))


def read_back_seconds(cluster: Cluster, text: Path) -> float:
    job = cluster.call("/jobs?action=flood")["jobs"][0]["id"]
    started = time.perf_counter()
    if cluster.cli("job", "logs", job) != text.read_text():
        raise RuntimeError(f"the output of job {job} differs from {text}")
    return time.perf_counter() - started


def local_flood(program: str, text: Path) -> Figures:
    with Cluster(program) as cluster:
        declare(cluster, text)
        before, seconds = written_bytes(cluster), flood_seconds(cluster)
        time.sleep(SETTLE_SECONDS)
        files = (cluster.replicas[0].data_dir / "output").rglob("*")
        figures = {
            "flood, s": seconds,
            "written by three replicas, MB": (written_bytes(cluster) - before) / MB,
            "output kept on one, MB": sum(file.stat().st_size for file in files) / MB,
            "reading it back, s": read_back_seconds(cluster, text),
        }
        # The latency has its own flood, because the submissions also write.
        end = time.monotonic() + seconds
        quiet = p99_ms(cluster, lambda: time.monotonic() < end)
        command = cluster.command("job", "submit", "flood", "--wait")
        with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.DEVNULL) as flood:
            busy = p99_ms(cluster, lambda: flood.poll() is None)
        if flood.returncode != 0:
            raise RuntimeError(f"the second flood exited with {flood.returncode}")
    return figures | {"p99 without flood, ms": quiet, "p99 with flood, ms": busy, "p99 with / without": busy / quiet}


def remote_flood(program: str, text: Path) -> Figures:
    with Cluster(program, local_workers=False, round_trip_ms=ROUND_TRIP_MS) as cluster:
        cluster.add_remote_worker()
        declare(cluster, text)
        seconds = flood_seconds(cluster)
        read_back_seconds(cluster, text)
    return {"remote flood, MB/s": text.stat().st_size / MB / seconds}


def main(options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as directory:
        text = options.text.resolve() if options.text else Path(directory) / "log"
        if not options.text:
            write_log(text, options.megabytes * MB)

        def measure(program: str) -> Figures:
            return local_flood(program, text) | remote_flood(program, text)

        compare(options.old, options.new, options.rounds, measure)


if __name__ == "__main__":
    parser = argument_parser(__doc__)
    parser.add_argument("--megabytes", type=float, default=100, help="the size of the flood; default: %(default)s")
    parser.add_argument("--text", type=Path, help="a file of plain lines to print instead of the generated log")
    main(parser.parse_args())
