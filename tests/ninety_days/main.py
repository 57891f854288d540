"""Runs a small company for ninety days, operates on its cluster, and judges it from outside.

A control company does the same at the same time, with days so short that all its jobs are from one real day. Both are
measured over the same intervals, so the machine's load and the replicas' periodic work affect them alike.
"""

import argparse
import os
import random
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from multiprocessing.pool import ThreadPool
from pathlib import Path

from company import Company, Plan
from host import DAY_SECONDS, DAYS_MAX
from judges import OVERDUE_CASES, judge_alarms, judge_cost
from operations import OPERATIONS, Operation, close
from readme import run_first_command
from release import age_on_release, upgrade_release
from routines import ninety_days
from sabotage import SABOTAGE


def main() -> None:
    options = parse_arguments()
    plan = Plan(options.program, options.seed, options.jobs, options.stride, options.timeout, options.release)
    print(f"--seed={plan.seed} --jobs={plan.jobs} --stride={plan.stride}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in [name for name in os.environ if name.startswith("STINT_")]:
        del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="stint-ninety-days-") as temporary:
        directory = Path(options.keep or temporary)
        directory.mkdir(exist_ok=True)
        # The clusters must be on the device whose I/O is counted.
        tempfile.tempdir = str(directory)
        aged = Company(plan, directory / "aged", DAY_SECONDS)
        control = Company(plan, directory / "control", DAY_SECONDS // DAYS_MAX)
        with ExitStack() as stack:
            on_both(aged, control, lambda company: company.open(stack))
            stack.callback(on_both, aged, control, stop)
            print(f"{'aged / control':20}{'syncs':>22}{'opens':>22}{'KiB':>28}{'seconds':>9}")
            if options.sabotage:
                run_sabotage(aged, control)
                return
            run_scenario(aged, control)
        run_first_command(aged)
    if findings := Counter(aged.findings + control.findings):
        sys.exit(f"FAILED with --seed={plan.seed}: {dict(findings)}")
    failed = len(aged.ledger.pieces) - len(aged.ledger.done)
    print(f"passed: {len(aged.ledger.done):,} pieces of work were done once, and {failed} reported as failed")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="a dynamically linked build of stint")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31), help="chooses the days and the order")
    parser.add_argument("--jobs", type=int, default=2_000, help="the number of jobs in each company")
    # After a jump of over a week, retention would distrust the clock.
    parser.add_argument(
        "--stride", type=int, default=6, choices=[1, 2, 3, 6], help="the days in each jump of the clock"
    )
    parser.add_argument("--timeout", type=float, default=120, help="the seconds for which a wait may see no progress")
    parser.add_argument("--keep", type=os.path.abspath, metavar="DIR", help="a new directory for the data and the logs")
    parser.add_argument("--release", type=os.path.abspath, metavar="PROGRAM", help="age on this program, then upgrade")
    parser.add_argument("--sabotage", action="store_true", help="only check that each judgement detects its faults")
    return parser.parse_args()


def run_scenario(aged: Company, control: Company) -> None:
    if aged.plan.release:
        measure(aged, control, "age_on_release", age_on_release)
        measure(aged, control, "upgrade_release", upgrade_release)
    else:
        measure(aged, control, "ninety_days", ninety_days)
        assert aged.judged_alarms >= OVERDUE_CASES, f"never overdue: {OVERDUE_CASES - aged.judged_alarms}"
    assert all(aged.host.cost()), f"the preloaded library does not see the program's I/O: {aged.host.cost()}"
    for operation in (*random.Random(aged.plan.seed).sample(OPERATIONS, len(OPERATIONS)), close):
        # Otherwise the control's short day could end during an operation, whose cost would then include a backup.
        if control.host.now() > control.host.time_of(control.host.today() + 0.4):
            measure(aged, control, "night", Company.pass_night)
        measure(aged, control, operation.__name__, operation)


def run_sabotage(aged: Company, control: Company) -> None:
    def in_aged(fault: Operation) -> Operation:
        return lambda company: fault(company) if company is aged else None

    for fault, judgement in SABOTAGE.items():
        aged.findings.clear()
        measure(aged, control, fault.__name__, in_aged(fault))
        if judgement not in aged.findings:
            sys.exit(f"the judgement `{judgement}` did not detect {fault.__name__}")
    print(f"passed: all {len(SABOTAGE)} deliberate faults were detected")


def measure(aged: Company, control: Company, name: str, operation: Operation) -> None:
    """Runs an operation on both companies, waits for its work, and judges it."""

    def operate(company: Company) -> None:
        day = company.host.today()
        operation(company)
        company.settle()
        # The jobs that expired during an operation count for its cost, even if the nightly compaction has left them.
        if company.host.today() > day:
            company.compact()
        judge_alarms(company)
        company.wait_for_quiet_disk()

    started = time.monotonic()
    before = {company: company.host.cost() for company in (aged, control)}
    on_both(aged, control, operate)
    cost, usual = (company.host.cost().since(earlier) for company, earlier in before.items())
    syncs = f"{cost.syncs:,} / {usual.syncs:,}"
    opens = f"{cost.opens:,} / {usual.opens:,}"
    kib = f"{cost.bytes >> 10:,} / {usual.bytes >> 10:,}"
    print(f"{name:20}{syncs:>22}{opens:>22}{kib:>28}{time.monotonic() - started:9.0f}", flush=True)
    judge_cost(aged, name, cost, usual)


def on_both(aged: Company, control: Company, operation: Operation) -> None:
    # Unlike those of an executor, these threads do not delay the cleanup after an interrupt.
    with ThreadPool(2) as pool:
        pool.map(operation, (aged, control))


def stop(company: Company) -> None:
    """Stops the cluster, and moves its logs and data to the company's directory, in the layout of `stint dev`."""
    cluster = company.cluster
    # A stopping worker waits for its jobs, and after sabotage or a failure the long ones are still running.
    (company.directory / "closed").touch()
    for worker in cluster.remote_workers:
        worker.stop()
    cluster.stop_replicas()
    for log in cluster.directory.glob("*/log"):
        shutil.copy(log, company.directory / f"{log.parent.name}.log")
    (company.directory / "data").mkdir()
    for replica in cluster.replicas:
        replica.data_dir.rename(company.directory / "data" / replica.id)


if __name__ == "__main__":
    main()
