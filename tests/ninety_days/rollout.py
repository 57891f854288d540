"""A rollout of the shop's worker, which must not repeat or restart any job."""

import os
import signal

from company import Company


def roll_out(company: Company) -> None:
    """Restarts the worker twice while it runs slow jobs and holds prefetched ones. More arrive during each stop."""
    for _ in range(2):
        restart_worker(company)


def restart_worker(company: Company) -> None:
    worker = company.cluster.remote_workers[1]
    hold = company.directory / "hold"

    def stops() -> int:
        return worker.log.read_text().count("a second signal exits immediately")

    hold.touch()
    running = [company.order("shipment") for _ in range(2)]
    company.submit_keyed(running)
    company.wait("ledger", lambda: [f"{it.name} has not started" for it in running if not it.starts])
    company.submit_keyed([company.order("receipt") for _ in range(50)])
    earlier_stops = stops()
    os.kill(worker.pid, signal.SIGTERM)
    company.wait("ledger", lambda: ["the worker ignores SIGTERM"] if stops() == earlier_stops else [])
    company.submit_keyed([company.order("shipment")])
    hold.unlink()
    company.wait("ledger", lambda: ["the worker has not exited"] if worker.is_running else [])
    worker.start()
    company.settle()
