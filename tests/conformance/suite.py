"""Runs the same checks on the Rust, Python, TypeScript and Go clients, against three replicas with TLS and tokens.

    suite.py STINT PROGRAMS NAME=COMMAND...

tests/external/clients/sdks builds the drivers, and the guides' programs in the directory PROGRAMS.
"""

import faulthandler
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from threading import Barrier

from cluster import IDS, ROOT, TIMEOUT, Cluster, equal, raises, running_cluster
from drivers import Driver, Failed, running_driver
from proxy import Proxy, endless_handshakes
from replies import ENCODED, RESULTS
from tenants import follow_tenants_guide

from stint import Client, rpc, v0

ACTIONS = """
set = "conformance"
[actions.flaky]
shell = '[ "$STINT_ATTEMPT" = 2 ] && printf %s "$STINT_PARAM_TEXT" > "$STINT_RESULT"'
retries = 1
backoff = "0s"
[actions.gated]
shell = 'seq 50; until [ -e "$STINT_PARAM_GATE" ]; do sleep 0.2; done; seq 51 100; printf open > "$STINT_RESULT"'
"""
# No worker has this label, so these jobs stay in the queue and cost little.
PARKED = "[actions.{0}]\ncommand = ['true']\nwhere = 'absent'\n"
NEVER = "[[actions.{0}.schedules]]\nschedule = '0 0 29 2 *'\n"
# The replica that is made the leader and killed, and the one whose worker runs the jobs.
VICTIM, SURVIVOR = IDS[:2]
HUNDRED_LINES = [str(number) for number in range(1, 101)]
PREFIX = "/tools/stint"
TRACE = ["00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01", "a=b"]
HOUR = 3600
MISSING = "00000000-0000-4000-8000-000000000000"


@dataclass
class Subject:
    """One of the clients under test, and what its checks share with the others."""

    name: str
    command: list[str]
    cluster: Cluster
    client: Client
    everyone: Barrier

    def driver(self, timeout: int = TIMEOUT, **variables: str) -> AbstractContextManager[Driver]:
        return running_driver(self.command, timeout, **variables)

    def gated_job(self, name: str) -> tuple[str, Path]:
        """Starts a job that prints 50 lines, and 50 more once the returned file exists."""
        gate = self.cluster.work / f"{self.name}-{name}"
        return self.client.submit("gated", {"gate": str(gate)}).id, gate

    def start_work(self, mode: str, hooks: str = "", deadline: str = "") -> str:
        """Submits a job for the driver, with one retry that is not due during the suite."""
        parameters = v0.StringMap(entries={"the-mode": mode, "hooks": hooks, "action": f"later-{self.name}"})
        request = v0.SubmitJobRequest(action=f"work-{self.name}", parameters=parameters, retries=1, deadline=deadline)
        request.traceparent, request.tracestate = TRACE
        return self.client.call(rpc.Jobs.SubmitJob, request).id

    def work(self, mode: str, hooks: str = "", deadline: str = "") -> v0.Job:
        return self.client.wait(self.start_work(mode, hooks, deadline), timeout=TIMEOUT, follow_retries=False)

    def ids(self, kind: str) -> list[str]:
        return sorted(job.id for job in self.client.jobs(action=f"{kind}-{self.name}"))


def results_and_refusals(subject: Subject) -> None:
    with subject.driver() as run:
        submit = ["submit", "flaky", f"key-{subject.name}", "text=grüße"]
        [id] = run(*submit)
        equal(run("wait", id), ["done grüße"])
        equal(run("call", "flaky", "again"), ["done again"])
        equal(run("get", id), ["error"])
        equal(run("wait-all", id, id), [f"{id} done"])
        equal(run(*submit), [id])
        raises(Failed, "^CONFLICT .", run, *submit, "other=1")
        raises(Failed, "^CONFLICT .", run, "cancel", id)
        raises(Failed, "^INVALID_PARAMETERS .*255", run, "submit", "flaky", "x" * 256)
        raises(Failed, "^NO_SUCH_ACTION .*unheard-of", run, "submit", "unheard-of", "-")
        for command in ("get", "wait", "logs", "cancel"):
            raises(Failed, f"^NO_SUCH_JOB .*{MISSING}", run, command, MISSING)
        [id] = run("debounce", "flaky", subject.name, "1h")
        equal(run("debounce", "flaky", subject.name, "2h"), [id])
        job = subject.client.job(id)
        equal((job.unique_until, job.scheduled_at.seconds - job.last_updated.seconds), ("started", HOUR))
        # The four batches together exceed a page.
        ids = run("batch", "paged", "260")
        subject.everyone.wait()
        listed = run("list", "paged")
        equal((len(listed), len(set(listed))), (260 * subject.everyone.parties,) * 2)
        equal(len(set(ids) & set(listed)), 260)


def credentials(subject: Subject) -> None:
    # Without these variables, a client uses the context that `stint login` has saved.
    with subject.driver(STINT_ADDRESS="", STINT_CA="", STINT_TOKEN="") as run:
        raises(Failed, "^NO_SUCH_JOB", run, "get", MISSING)
    # An address means another cluster, which must not get the saved token.
    with subject.driver(STINT_TOKEN="") as run:
        raises(Failed, "^NOT_AUTHENTICATED .", run, "get", MISSING)
    with subject.driver(5, STINT_CA=str(subject.cluster.work / IDS[0] / "peer-ca.pem")) as run:
        raises(Failed, "(?i)^unreachable .*certificate", run, "submit", "flaky", "-")
    # A URL needs no CA if the system trusts the server, and its path goes before that of each call.
    url, system = f"https://{subject.cluster.addresses[IDS[0]]}", os.environ["STINT_CA"]
    with subject.driver(STINT_ADDRESS=f"{url}{PREFIX}/", STINT_CA="", SSL_CERT_FILE=system) as run:
        for command in ("get", "logs"):
            raises(Failed, "^NO_SUCH_JOB", run, command, MISSING)
    with subject.driver(5, STINT_ADDRESS=f"{url}/other") as run:
        raises(Failed, "^(?!NO_SUCH_JOB)", run, "get", MISSING)
    with subject.driver(5, STINT_ADDRESS=url, STINT_CA="") as run:
        raises(Failed, "(?i)^unreachable .*certificate", run, "get", MISSING)
    # Plain text to a TLS port fails at once. The Go client retries until its timeout.
    if subject.name != "go":
        with subject.driver(STINT_ADDRESS=f"http://{subject.cluster.addresses[IDS[0]]}") as run:
            started = time.monotonic()
            raises(Failed, "^unreachable .*TLS", run, "get", MISSING)
            assert time.monotonic() - started < TIMEOUT / 2, "the client has kept retrying"


def lost_responses(subject: Subject) -> None:
    direct = subject.cluster.addresses[IDS[0]]
    action = f"lost-{subject.name}"

    def lose(method: str, *words: str) -> list[str]:
        with closing(Proxy(direct, "lossy")) as proxy, subject.driver(STINT_ADDRESS=proxy.address) as run:
            try:
                return run(*words)
            finally:
                assert proxy.calls[method] > 1 or method == "RunCron", proxy.calls

    ids = lose("SubmitJob", "submit", action, "-") + lose("SubmitJobs", "batch", action, "2")
    equal(subject.ids("lost"), sorted(ids))
    lose("CancelJob", "cancel", ids[0])
    raises(Failed, "^unknown .", lose, "RunCron", "run-cron", action)
    equal(len(subject.ids("lost")), len(ids) + 1)
    equal(lose("SubmitJob", "call", "noop", action), ["done "])
    equal(len(list(subject.client.jobs(action="noop", text=action))), 1)


def unsent_copies(subject: Subject) -> None:
    """A copy that is still in its TLS handshake leaves no doubt about the outcome."""
    with (
        closing(Proxy(subject.cluster.addresses[IDS[0]], "leaderless")) as proxy,
        endless_handshakes() as stuck,
        subject.driver(5, STINT_ADDRESS=f"{proxy.address},{stuck}") as run,
    ):
        raises(Failed, "^unreachable ", run, "submit", "flaky", "-")


def unready_replicas(subject: Subject) -> None:
    """A write without a key goes to a ready replica, or to any if none is ready."""
    direct = subject.cluster.addresses[IDS[0]]
    with closing(Proxy(direct, "unready")) as proxy:
        for addresses, cancellations in [(f"{proxy.address},{direct}", 0), (proxy.address, 1)]:
            id = subject.client.submit("noop", capacity={"missing": 1}).id
            with subject.driver(STINT_ADDRESS=addresses) as run:
                run("cancel", id)
            equal((subject.client.job(id).status, proxy.calls["CancelJob"]), ("cancel", cancellations))


def broken_streams(subject: Subject) -> None:
    direct = subject.cluster.addresses[IDS[0]]
    id, gate = subject.gated_job("broken")
    [finished] = [job.id for job in subject.client.jobs(action=f"lost-{subject.name}", status="cancel")]
    with closing(Proxy(direct, "lossy")) as proxy:
        driver = partial(subject.driver, STINT_ADDRESS=f"{proxy.address},{direct}")
        with driver() as read, driver() as wait:
            lines, jobs = read.start("logs", id), wait.start("wait-all", id, finished)
            equal((next(lines), next(jobs)), ("1", f"{finished} cancel"))
            gate.touch()
            equal((list(lines), list(jobs)), (HUNDRED_LINES[1:], [f"{id} done"]))
        assert proxy.calls["GetJobLogs"] and proxy.calls["WaitJobs"], proxy.calls


def existing_job(subject: Subject) -> None:
    id = subject.client.submit("noop", unique_key=subject.name, capacity={"missing": 1}).id
    direct = subject.cluster.addresses[IDS[0]]
    with closing(Proxy(direct, "plain")) as proxy, subject.driver(STINT_ADDRESS=proxy.address) as run:
        existing = run.start("call-unique", "noop", subject.name)
        # The job outlasts the submission, whose response is the only one with `existing`.
        wait_until(lambda: proxy.calls["GetJob"] > 0)
        subject.client.cancel(id)
        equal(list(existing), ["true"])
        equal(run("call-unique", "noop", subject.name), ["false"])


def job_wrapper(subject: Subject) -> None:
    action, client = f"work-{subject.name}", subject.client
    with subject.driver() as run:

        def result(*parameters: str) -> str:
            return run("result", *run("submit", action, "-", *parameters))[0]

        # The first job prints more than a pipe holds.
        first, second = json.loads(result("the-mode=first", "lines=3000")), json.loads(result("lines=1"))
        equal((first["mode"], second["mode"], second["pid"]), ("first", "", first["pid"]))
        equal((run("logs", first["id"]), run("logs", second["id"])), ([first["id"]] * 3000, [second["id"]]))
        equal(result("the-mode=large"), "x" * 100_000)
        raises(Failed, "^failed .*out of paper", result, "the-mode=fail")

        [id] = run("submit", action, "-", "the-mode=block")
        wait_until(lambda: client.job(id).HasField("progress"))
        equal((client.job(id).progress.percent, client.job(id).progress.message), (40, "half way"))
        run("cancel", id)
        assert "stopping" in run("logs", id)


def inline_results(subject: Subject) -> None:
    """Compares the results of a warm process with those of a process for one job, which has only the file."""

    def outcome(kind: str, parameters: dict[str, str]) -> tuple[bytes, bool, str]:
        job = subject.client.submit_and_wait(f"{kind}-{subject.name}", parameters, timeout=TIMEOUT)
        return subject.client.result(job.id), job.HasField("result"), job.result_encoding

    for case in RESULTS:
        warm = outcome("warm", case.parameters)
        equal(warm, outcome("cold", case.parameters))
        equal(warm[0], case.data.removeprefix(ENCODED))


def retry_control(subject: Subject) -> None:
    client, failed = subject.client, subject.work("no-retry")
    equal((failed.status, failed.retried_by_id, "out of paper" in failed.result), ("error", "", True))
    if subject.name != "rust":
        failed = subject.work("exit")
        equal((failed.status, failed.retried_by_id, "before its handler had" in str(failed)), ("error", "", True))
    failed = subject.work("retry-after")
    equal(client.job(failed.retried_by_id).scheduled_at.seconds - failed.finished_at.seconds, HOUR)
    id = subject.start_work("snooze")
    wait_until(lambda: client.job(id).wait_detail.kind == "not_due")
    job = client.job(id)
    equal((job.wait_detail.until.seconds - job.attempts[0].ended_at.seconds, job.retries_left), (HOUR, 1))


def follow_ups(subject: Subject) -> None:
    # A warm process uses one client for both jobs.
    jobs = [subject.work("submit") for _ in range(2)]
    equal([job.status for job in jobs], ["done"] * 2)
    equal({subject.client.job(id).submitted_by_id for id in subject.ids("later")}, {job.id for job in jobs})


def isolation(subject: Subject) -> None:
    def pid(mode: str) -> int:
        return int(json.loads(subject.work(mode).result)["pid"])

    first = pid("submit")
    subject.work("no-retry")
    subject.work("fail")
    equal([pid("tidy"), pid("earlier")], [first] * 2)
    *values, deadline = json.loads(subject.work("describe", deadline="1h").result)
    equal(values, ["earlier", *TRACE, 1])
    assert HOUR - TIMEOUT < deadline - time.time() <= HOUR, deadline
    pids = [pid(mode) for mode in (["leave", ""] if subject.name == "go" else ["leave", "timer", "reject", ""])]
    equal(len(set(pids)), len(pids))
    equal(subject.work("block", deadline="300ms").attempts[0].end, "deadline")


def stack_of_stopped_job(subject: Subject) -> None:
    gate = subject.cluster.work / "hang"
    id = subject.client.submit(f"work-{subject.name}", {"the-mode": "hang", "gate": str(gate)}).id
    with closing(subject.client.logs(id, follow=True)) as output:
        equal(next(output).data, "hanging")
        subject.client.cancel(id)
        assert any(line.data.startswith("main.work(") for line in output)
    gate.touch()


def go_package(subject: Subject) -> None:
    with subject.driver() as run:
        run("test-values", "warm-go")
        equal(run("result", *run("submit", "warm-go", "-", "the-mode=struct")), ['{"Cents":5}'])
        run("test-application", "-")


def hooks(subject: Subject) -> None:
    succeeded, failed = ["before", "after"], ["before", "failure", "after"]
    for mode, broken, expected in [
        ("", "after", (succeeded, "done", False)),
        ("unencodable", "failure", (failed, "error", False)),
        ("", "before", (failed, "error", True)),
        ("quote", "none", (failed, "error", True)),
    ]:
        job = subject.work(mode, broken)
        called = [line.data for line in subject.client.logs(job.id) if line.data in failed]
        equal((called, job.status, bool(job.retried_by_id)), expected)


def leader_killed(subject: Subject) -> None:
    cluster, action = subject.cluster, f"stream-{subject.name}"
    id, gate = subject.gated_job("killed")
    driver = partial(subject.driver, STINT_ADDRESS=cluster.addresses_from(VICTIM))
    with driver() as submit, driver() as read, driver() as wait, driver() as wait_all:
        for each in (wait, wait_all):
            each("get", id)
        lines, job, jobs = read.start("logs", id), wait.start("wait", id), wait_all.start("wait-all", id)
        equal([next(lines) for _ in range(50)], HUNDRED_LINES[:50])
        ids: list[str] = []
        for number in range(12):
            is_killer = number == 6 and subject.everyone.wait() == 0
            if number == 5 and subject.everyone.wait() == 0:
                subject.client.call(rpc.Cluster.TransferLeader, v0.TransferLeaderRequest(id=VICTIM))
                wait_until(lambda: cluster.leader() == VICTIM)
            pending = submit.start("submit", action, "-")
            if is_killer:
                cluster.kill(VICTIM)
            ids += pending
        wait_until(lambda: not cluster.replicas[VICTIM].is_running)
        gate.touch()
        equal((list(lines), list(job), list(jobs)), (HUNDRED_LINES[50:], ["done open"], [f"{id} done"]))
        equal(sorted(submit("list", action)), sorted(ids))
    # The first address is dead, but that does not make the outcome of an unrepeatable call unknown.
    with driver() as run:
        equal(len(run("run-cron", f"lost-{subject.name}")), 1)


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def prepare(cluster: Cluster, commands: dict[str, list[str]]) -> None:
    """Saves a context, and declares the actions."""
    text = ACTIONS + f"where = 'name == {SURVIVOR}'\n" + PARKED.format("paged")
    for name, command in commands.items():
        text += PARKED.format(f"stream-{name}") + (PARKED + NEVER).format(f"lost-{name}")
        text += f"[actions.work-{name}]\ncommand = {json.dumps([*command, 'job'])}\n"
        text += f"reuse = 100\nstop_timeout = '1m'\nwhere = 'name == {SURVIVOR}'\n"
        text += f"backoff = '1d'\nsubmits = ['later-{name}']\n" + PARKED.format(f"later-{name}")
        for kind, keys in {"warm": "reuse = 100\n", "cold": ""}.items():
            text += f"[actions.{kind}-{name}]\ncommand = {json.dumps([*command, 'job-without-hooks'])}\n"
            text += f"{keys}where = 'name == {SURVIVOR}'\n"
    (cluster.work / "jobs.toml").write_text(text)
    os.environ.update(XDG_CONFIG_HOME=str(cluster.work), STINT_CONTEXT="", GRPC_VERBOSITY="ERROR")
    login = ["login", cluster.addresses[IDS[0]], "--ca", "ca.pem", "--token-file", "admin.token"]
    for arguments in (login, ["apply", "jobs.toml"]):
        subprocess.run([cluster.program, *arguments], cwd=cluster.work, check=True, stdout=subprocess.DEVNULL)


def run_guides(cluster: Cluster, programs: Path) -> None:
    """Declares the jobs file of each guide, and runs its programs."""
    node = str(shutil.which("node"))
    for name, directory, command in [("typescript", "", [node, "submit.js"]), ("go", "bin", ["./submit"])]:
        guide, path = (ROOT / f"docs/guides/{name}.md").read_text(), programs / name / directory
        text = guide.partition("```toml")[2].partition("```")[0]
        (cluster.work / "guide.toml").write_text(text.replace("/opt/app", str(path)).replace('"node"', f'"{node}"'))
        subprocess.check_output([cluster.program, "apply", "guide.toml"], cwd=cluster.work)
        equal(subprocess.check_output(command, cwd=path, timeout=TIMEOUT), b"49\n")
    output = subprocess.check_output([node, programs / "typescript/crons.js"], text=True)
    assert "lost-go 0 0 29 2 *" in output, output


def deploy_guides(cluster: Cluster, programs: Path) -> None:
    """Deploys the application of each guide, and then declares a version that its code does not have."""
    commands = {"typescript": [str(shutil.which("node")), "shop.js"], "go/bin": ["./shop"]}
    with cluster.client() as client:
        for directory, command in commands.items():
            output = partial(subprocess.check_output, cwd=programs / directory, text=True, timeout=TIMEOUT)
            assert "+ application shop" in output([*command, "deploy"])
            follow_up = client.result(client.submit("order", {"payload": "7"} if len(command) > 1 else {"id": "7"}).id)
            equal(client.result(json.loads(follow_up)), b'"receipt 7"')
            check_versions(client, "payload" if len(command) > 1 else "id", client.job(json.loads(follow_up)))
            client.apply(str(output([*command, "declare"])).replace("code_version = 2", "code_version = 3"))
            id = client.submit("receipt", {"id": "7"}).id
            while "version 3" not in str(job := client.job(id)):
                equal(job.status, "waiting")
                time.sleep(0.1)
            client.cancel(id)
            client.apply('set = "shop"', prune=True)
        node = commands["typescript"][0]
        deploy, send = [node, "service.js", "deploy"], [node, "send.js"]
        follow_tenants_guide(cluster, client, programs / "typescript", deploy, send)


def check_versions(client: Client, name: str, submitted: v0.Job) -> None:
    """Checks that the code of version 2 writes that version, and runs the jobs of no later one."""
    encoding = json.loads(submitted.encodings.entries[name])
    equal(encoding["version"], 2)
    for version in (1, 2, 3):
        encodings = v0.StringMap(entries={name: json.dumps(encoding | {"version": version})})
        request = v0.SubmitJobRequest(action="receipt", parameters=submitted.parameters, encodings=encodings)
        id = client.call(rpc.Jobs.SubmitJob, request).id
        while not (job := client.job(id)).HasField("finished_at") and "does not read version" not in str(job):
            time.sleep(0.1)
        equal((job.status, job.result), ("done", '"receipt 7"') if version <= 2 else ("waiting", ""))
        client.delete(id)


def run_application(cluster: Cluster, path: Path) -> None:
    node, text = str(shutil.which("node")), Path(__file__).with_name("application.toml").read_text()
    with cluster.client() as client:
        client.apply(text.replace("/opt/app", str(path)).replace('"node"', f'"{node}"'))
    for name in ("application.js", "releases.js"):
        subprocess.run([node, "--test-reporter=spec", name], cwd=path, check=True, timeout=TIMEOUT)


def run_check(check: Callable[[Subject], None], subject: Subject) -> str:
    started = time.monotonic()
    try:
        check(subject)
    except Exception as error:
        subject.everyone.abort()
        raise AssertionError(f"{check.__name__} failed for {subject.name}") from error
    return f"{subject.name} in {time.monotonic() - started:.1f} s"


def main() -> None:
    faulthandler.dump_traceback_later(5 * TIMEOUT, exit=True)
    commands = {name: shlex.split(command) for name, _, command in (each.partition("=") for each in sys.argv[3:])}
    checks = [results_and_refusals, credentials, lost_responses, unsent_copies, broken_streams, existing_job]
    checks.append(unready_replicas)
    # The Python package tests its jobs itself, and the Rust client has no wrapper.
    of_jobs = {check: ["typescript", "go"] for check in (job_wrapper, inline_results, hooks)}
    of_jobs |= {check: ["typescript", "go", "rust"] for check in (retry_control, follow_ups)}
    of_jobs[isolation] = of_jobs[job_wrapper]
    of_jobs[stack_of_stopped_job] = of_jobs[go_package] = ["go"]
    with running_cluster(sys.argv[1], f"replica.public_url=https://proxy.test{PREFIX}") as cluster:
        prepare(cluster, commands)
        run_guides(cluster, Path(sys.argv[2]))
        deploy_guides(cluster, Path(sys.argv[2]))
        run_application(cluster, Path(sys.argv[2], "typescript"))
        with cluster.client() as client, ThreadPoolExecutor(len(commands)) as pool:
            everyone = Barrier(len(commands))
            subjects = [Subject(name, command, cluster, client, everyone) for name, command in commands.items()]
            for check in [*checks, *of_jobs, leader_killed]:
                chosen = [each for each in subjects if each.name in of_jobs.get(check, commands)]
                outcomes = [pool.submit(run_check, check, subject) for subject in chosen]
                if errors := [error for outcome in outcomes if (error := outcome.exception())]:
                    raise BaseExceptionGroup("the clients do not conform", errors)
                times = ", ".join(outcome.result() for outcome in outcomes)
                print(f"{check.__name__} passed: {times}", flush=True)


main()
