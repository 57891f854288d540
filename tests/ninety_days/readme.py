"""Runs the README's first command on the aged data, with the real clock and without the preloaded library."""

import stint
from harness import HOST, Daemon, free_port, wait_until

from company import HERE, Company
from judges import judge_output


def run_first_command(company: Company) -> None:
    """Expects the data of the stopped replicas in the company's directory `data`."""
    port = free_port(6)
    jobs_file = HERE.parents[1] / "examples/jobs.toml"
    options = [f"--data-dir={company.directory}/data", f"--client-port={port}", f"--peer-port={port + 3}"]
    dev = Daemon([company.plan.program, "dev", "--apply", str(jobs_file), *options], company.directory / "dev")
    print(" ".join(dev.command), flush=True)
    dev.start()
    try:
        wait_until("the example's output", lambda: not dev.is_running or "\n    Hello from" in dev.log.read_text())
        if not dev.is_running:
            raise RuntimeError("`stint dev` has exited")
        with stint.Client(f"{HOST}:{port}", timeout=120) as client:
            judge_output(company, client, company.ledger.done[-1])
    except RuntimeError as error:
        error.add_note(dev.log.read_text()[-4000:])
        raise
    finally:
        dev.stop()
