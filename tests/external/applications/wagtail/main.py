"""The test that `run` describes. Each worker has a mount namespace, so both have their own code at the same path."""

import os
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path

import harness
import psycopg
from celery import Celery
from harness import Cluster, Daemon
from postgres import Postgres
from releases import FUNCTIONS, write_release

import stint

EDITOR = str(Path(__file__).with_name("editor.py"))
TIMEOUT = 600
# A starved process must not look like a crashed one.
REPLICA_SETTINGS = ["raft.heartbeat=300ms", "raft.election_min=2s", "raft.election_max=4s", "raft.request_timeout=30s"]
WORKER_SETTINGS = ["worker.lease_ttl=60s", 'worker.pass_environment=["PG*", "CMS_*"]']

wait_until = partial(harness.wait_until, seconds=TIMEOUT, pause=0.5)


class Site:
    def __init__(self, program: str, stack: ExitStack) -> None:
        self.work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.imports = self.work / "imports"
        for name in ("template", "srv"):
            (self.work / name).mkdir()
        subprocess.check_output(["wagtail", "start", "cms", self.work / "template"])
        self.releases = {number: write_release(self.work / "template", number) for number in (1, 2, 3)}
        database = stack.enter_context(closing(Postgres()))
        variables = {"PGHOST": database.directory, "PGUSER": "shop", "CMS_IMPORTS": str(self.imports)}
        harness.ENVIRONMENT.update(variables)
        self.cluster = Cluster(program, local_workers=False, requires_tokens=True, settings=REPLICA_SETTINGS)
        stack.enter_context(self.cluster)
        os.environ.update(variables, STINT_ADDRESS=self.cluster.address, STINT_TOKEN=self.cluster.replicas[0].token)
        os.environ.update(DJANGO_SETTINGS_MODULE="cms.settings.dev", PYTHONPATH=".")
        self.client = stack.enter_context(stint.Client(timeout=TIMEOUT))
        self.database = stack.enter_context(psycopg.connect(dbname="postgres", autocommit=True))
        self.database.execute("create table ledger (piece text)")
        self.ordered: list[str] = []

    def python(self, release: int, *words: str) -> str:
        return subprocess.check_output([sys.executable, *words], cwd=self.releases[release], text=True, timeout=TIMEOUT)

    def deploy(self, release: int) -> None:
        self.python(release, "-m", "stint", "deploy", f"--directory={self.work}/srv/current")

    def add_worker(self) -> Daemon:
        worker = self.cluster.add_remote_worker(WORKER_SETTINGS)
        mount = f'mount --bind {worker.log.parent} {self.work}/srv && exec "$@"'
        worker.command = ["unshare", "--mount", "sh", "-c", mount, "sh", *worker.command]
        self.restart(worker, 1)
        return worker

    def restart(self, worker: Daemon, release: int) -> None:
        """Updates a worker as a container would be."""
        worker.stop()
        self.switch(worker, release)

    def switch(self, worker: Daemon, release: int) -> None:
        def loads() -> int:
            return worker.log.read_text().count("loaded the code of an application")

        earlier = loads()
        (link := worker.log.with_name("next")).symlink_to(self.releases[release])
        link.rename(link.with_name("current"))
        if not worker.is_running:
            worker.start()
        wait_until("the worker's new code", lambda: loads() > earlier)

    def order(self, action: str, release: int = 0) -> str:
        """Submits a job. With a release, the ledger shows whether that release's argument has arrived."""
        parameters = {"piece": f"{action}/{len(self.ordered)}"} | ({f"suffix_{release}": "!"} if release else {})
        self.ordered.append("".join(parameters.values()))
        return self.client.submit(action, parameters).id

    def finish(self, ids: list[str]) -> None:
        for _, job in self.client.wait_all(ids, timeout=TIMEOUT, follow_retries=False):
            assert job.status == "done", job


def main(program: str) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in [name for name in os.environ if name.startswith(("PG", "STINT_"))]:
        del os.environ[name]
        harness.ENVIRONMENT.pop(name, None)
    with ExitStack() as stack:
        site = Site(program, stack)
        site.python(1, "manage.py", "migrate")
        site.deploy(1)
        compare_with_celery(site)
        site.add_worker()
        # Without the application's limit, these would need twice the database's connections.
        site.finish([site.order("hold") for _ in range(200)])
        edits = site.work / "edits"
        with subprocess.Popen(
            [sys.executable, EDITOR], cwd=site.releases[1], stdin=subprocess.PIPE, stdout=edits.open("w")
        ) as editor:
            wait_until("the first edit", lambda: edits.read_text() or editor.poll())
            roll_out(site, 2, is_declared_first=True)
            roll_out(site, 3, is_declared_first=False)
            wait_until("ten edits", lambda: len(edits.read_text().split()) >= 10 or editor.poll())
        assert editor.returncode == 0
        judge(site)


def compare_with_celery(site: Site) -> None:
    """Calls each function once, one after another, and then all at once."""
    site.imports.write_text("")
    worker = site.add_worker()
    for number in range(FUNCTIONS):
        site.finish([site.order(f"function_{number}")])
    ours = [memory_mib(worker.pid)]
    site.finish([site.order(f"function_{number}") for number in range(FUNCTIONS)])
    ours.append(memory_mib(worker.pid))
    imports = len(site.imports.read_text())
    # Processes that are left would share the pages of their libraries with Celery's.
    worker.stop()

    site.imports.write_text("")
    port = harness.free_port()
    url = os.environ["CMS_REDIS"] = f"redis://127.0.0.1:{port}"
    with (
        running(["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""], site.work),
        running(["celery", "--app=cms.rival", "worker", "--concurrency=4"], site.releases[1]) as rival,
        Celery(broker=url, backend=url, fixups=[]) as celery,
    ):
        wait_until("Celery", site.imports.read_text)
        calls = [partial(celery.send_task, f"cms.rival.function_{number}", ["celery"]) for number in range(FUNCTIONS)]
        for call in calls:
            call().get(TIMEOUT)
        theirs = [memory_mib(rival)]
        results = [call() for call in calls]
        while results:
            results.pop().get(TIMEOUT)
        theirs.append(memory_mib(rival))
    site.ordered += ["celery"] * 2 * FUNCTIONS
    print(f"| {FUNCTIONS} functions | imports | PSS after one call each | after all at once |\n|---|---|---|---|")
    print(f"| stint, with its worker | {imports} | {ours[0]} MiB | {ours[1]} MiB |")
    print(
        f"| Celery, four processes | {len(site.imports.read_text())} | {theirs[0]} MiB | {theirs[1]} MiB |", flush=True
    )
    assert imports == 1 and ours[0] < theirs[0], "stint must import once, and need less memory"
    site.restart(worker, 1)


def roll_out(site: Site, release: int, *, is_declared_first: bool) -> None:
    """Updates one worker by a restart, and the other by its symlink. Old and new callers submit all the time."""
    first, second = site.cluster.remote_workers
    steps = [partial(site.restart, first, release), partial(site.switch, second, release)]
    steps.insert(0 if is_declared_first else 2, partial(site.deploy, release))
    early = site.order("function_0", release)
    ids = [early]
    for step in steps:
        ids += [site.order(f"function_{number}", release - number % 2) for number in range(FUNCTIONS)]
        ids += [site.order(action) for action in ("forward", "hold") * 3]
        step()
        site.finish([site.order("function_0", release - 1)])
        if is_declared_first and step is steps[0]:
            ids.append(site.order(f"added_{release}"))
            wait_until("the reason", lambda: "waits for the deployed code, cms@" in str(site.client.job(early)))
    site.finish(ids)
    print(f"release {release}: {len(ids)} jobs, {'declaration' if is_declared_first else 'workers'} first", flush=True)


def judge(site: Site) -> None:
    wait_until("the last jobs", lambda: all(map(stint.is_over, site.client.jobs())))
    jobs = list(site.client.jobs())
    for job in jobs:
        assert (job.status, len(job.attempts)) == ("done", 1), job
    done = Counter(piece for (piece,) in site.database.execute("select piece from ledger"))
    assert done == Counter(site.ordered), (done - Counter(site.ordered), Counter(site.ordered) - done)
    tasks = Counter(job.action for job in jobs if job.action.startswith("tasks-"))
    assert "tasks-default" not in tasks, tasks
    assert site.cluster.call("/actions/tasks-default.modelsearch.tasks.insert_or_update_object_task/stats")["runs"]
    pages = int(site.python(3, EDITOR, "search"))
    print(
        f"passed: {len(jobs)} jobs ran once, {tasks.total()} of them Wagtail's; search finds all {pages} edited pages"
    )


def memory_mib(pid: int) -> int:
    return memory_kib(str(pid)) >> 10


def memory_kib(pid: str) -> int:
    """Returns the proportional set size of a process and its descendants."""
    total = int(Path("/proc", pid, "smaps_rollup").read_text().split("\nPss:")[1].split()[0])
    for thread in Path("/proc", pid, "task").iterdir():
        children = []
        with suppress(FileNotFoundError):
            children = (thread / "children").read_text().split()
        total += sum(map(memory_kib, children))
    return total


@contextmanager
def running(command: list[str], directory: Path) -> Iterator[int]:
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


if __name__ == "__main__":
    main(sys.argv[1])
