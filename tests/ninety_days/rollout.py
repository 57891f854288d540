"""Rollouts and upgrades, which must not repeat or restart any job."""

import os
import signal

from harness import run

from company import Company


def roll_out(company: Company) -> None:
    """Restarts the worker twice while it runs slow jobs and holds prefetched ones. More arrive during each stop."""
    for _ in range(2):
        restart_worker(company)


def upgrade_in_place(company: Company) -> None:
    """Lets each replica and worker execute its program again, while slow jobs run and others arrive."""
    cluster = company.cluster
    hold = company.directory / "hold"
    hold.touch()
    start_shipments(company)
    processes = [*cluster.replicas, *cluster.remote_workers]
    for process in company.random.sample(processes, len(processes)):
        company.submit_keyed([company.order("receipt") for _ in range(50)])
        run([cluster.program, "upgrade", f"--pid={process.pid}"])
    hold.unlink()


def start_shipments(company: Company) -> None:
    """Starts jobs that run for as long as the file `hold` exists."""
    running = [company.order("shipment") for _ in range(2)]
    company.submit_keyed(running)
    company.wait("ledger", lambda: [f"{it.name} has not started" for it in running if not it.starts])


def restart_worker(company: Company) -> None:
    worker = company.cluster.remote_workers[1]
    hold = company.directory / "hold"

    def stops() -> int:
        return worker.log.read_text().count("a second signal exits immediately")

    hold.touch()
    start_shipments(company)
    company.submit_keyed([company.order("receipt") for _ in range(50)])
    earlier_stops = stops()
    os.kill(worker.pid, signal.SIGTERM)
    company.wait("ledger", lambda: ["the worker ignores SIGTERM"] if stops() == earlier_stops else [])
    company.submit_keyed([company.order("shipment")])
    hold.unlink()
    company.wait("ledger", lambda: ["the worker has not exited"] if worker.is_running else [])
    worker.start()
    company.settle()
