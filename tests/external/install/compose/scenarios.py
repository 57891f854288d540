"""Operations and faults on the image and the compose file. Run by tests/external/install/docker-compose."""

import json
import os
import shutil
import signal
import sys
import time
import urllib.request
from pathlib import Path

from project import (
    REPLICAS,
    Load,
    Refused,
    call,
    compose,
    container,
    docker,
    ended,
    get,
    inspect,
    leader,
    output,
    risen_level,
    run,
    submit,
    wait_for,
    wait_until_whole,
)

CONFIG = Path("config/actions.toml")
SHIPPED = CONFIG.read_text()
OVERRIDE = Path("compose.override.yaml")
GREEDY = (Path(__file__).parents[2] / "tools/memory-hog.toml").read_text()
UNTIDY = """
[actions.untidy]
shell = 'setsid sleep 987 & (true &); id -un; touch /file 2>&1; cat /proc/self/oom_score_adj'
"""


def up_is_all_that_a_new_cluster_takes() -> None:
    compose("up", "-d")
    wait_until_whole()
    job = ["job", "submit", "hello", "-p", "name=world", "--where", "role == worker", "--follow"]
    assert compose("run", "--rm", "-T", "stint", *job) == "hello, world"
    wait_for("health", lambda: all(inspect(one)["State"]["Health"]["Status"] == "healthy" for one in REPLICAS))
    assert Path("files/admin.token").stat().st_mode & 0o077 == 0
    assert "missing timeouts" not in compose("logs", "balancer")


def a_job_leaves_nothing_behind_and_dies_before_its_replica() -> None:
    # Save the file the way editors do.
    Path("config/new").write_text(SHIPPED + GREEDY + UNTIDY)
    Path("config/new").replace(CONFIG)
    replica = container("replica-a")
    docker("kill", "-s", "HUP", replica)
    get("actions/untidy")
    said = output(submit("untidy")).splitlines()
    assert said[:3] == ["stint", "touch: /file: Read-only file system", "1000"], said
    left = ["exec", replica, "ps", "-o", "stat,args"]
    wait_for("no process and no zombie", lambda: not any(mark in docker(*left) for mark in ["sleep 987", "\nZ"]))

    docker("update", "--memory", "300m", "--memory-swap", "300m", replica)
    job = ended(submit("greedy"))
    assert (job["status"], job["attempt"]) == ("error", 1), job
    assert inspect("replica-a")["RestartCount"] == 0


def a_replica_that_crashes_after_a_reload_is_restarted() -> None:
    docker("kill", "-s", "HUP", container("replica-a"))
    os.kill(inspect("replica-a")["State"]["Pid"], signal.SIGKILL)
    wait_for("the restart", lambda: inspect("replica-a")["RestartCount"] == 1)
    wait_until_whole()


def no_job_is_lost_whatever_happens_to_the_leader_or_the_worker() -> None:
    load = Load()
    for fault, cure in [
        ("stop", "start"),
        ("kill", "start"),
        ("pause", "unpause"),
        ("network disconnect stint_default", "network connect --alias {} stint_default"),
    ]:
        victim = leader()
        docker(*fault.split(), container(victim))
        assert fault != "stop" or inspect(victim)["State"]["ExitCode"] == 0
        load.goes_on(fault)
        assert output(submit("hello", parameters={"name": "you"}, where="role == worker")).endswith("hello, you")
        docker(*cure.format(victim).split(), container(victim))
        wait_until_whole()
    docker("kill", container("worker"))
    load.goes_on("without the worker")
    docker("start", container("worker"))
    load.end()
    assert ended(submit("noop", where="role == worker"))["status"] == "done"
    wait_until_whole()


def volumes_outlive_containers_and_a_lost_one_is_not_made_anew() -> None:
    job = submit("hello", parameters={"name": "again"})
    before = ended(job)
    compose("down")
    docker("volume", "rm", "stint_data-c")
    compose("up", "-d")
    assert ended(job) == before
    assert output(job) == "hello, again"
    assert ended(submit("noop", where="role == worker"))["status"] == "done"
    assert len(get("workers")["workers"]) == 4, "the worker is who it was"
    wait_for("the refusal", lambda: "its volume was lost" in compose("logs", "replica-c"))

    running = container("replica-a")
    try:
        said = run("env", "STINT_ROLL_SECONDS=1", "./roll", "--force-recreate")
    except Refused as error:
        said = str(error)
    assert "rollout is aborted" in said, said
    assert container("replica-a") == running


def a_cluster_of_an_older_program_is_upgraded_under_load() -> None:
    compose("down", "--volumes", "--timeout", "1")
    docker("build", "--build-arg", "PACKAGES=haproxy", "-t", "stint-jobs", ".")
    older = Path("../older")
    older.mkdir()
    for suffix in ["", "-guardian"]:
        shutil.copy(os.environ["STINT_OLDER"] + suffix, older / f"stint{suffix}")
    (older / "Dockerfile").write_text("FROM stint-jobs\nCOPY stint stint-guardian /usr/local/bin/\n")
    docker("build", "-t", "stint-older", str(older))
    OVERRIDE.write_text(json.dumps({"services": {name: {"image": "stint-older"} for name in ["create", *REPLICAS]}}))
    CONFIG.write_text(SHIPPED)
    compose("up", "-d", "balancer", *REPLICAS)
    wait_until_whole(workers=3)
    level = risen_level()
    assert {inspect(one)["Config"]["Image"] for one in REPLICAS} == {"stint-older"}

    load = Load()
    OVERRIDE.unlink()
    run("./roll")
    wait_until_whole()
    load.goes_on(f"from feature level {level} to {risen_level()}")
    load.end()
    assert {inspect(one)["Config"]["Image"] for one in REPLICAS} == {"stint"}


def the_image_alone_is_a_worker() -> None:
    invitation = wait_for("an invitation", lambda: call("workers/invitations", {"labels": {"alone": ""}}))["invitation"]
    options = [
        "--read-only",
        "--network",
        "stint_default",
        "-e",
        "STINT_CONFIG",
        "-v",
        f"{Path.cwd()}/files/public:/tls",
    ]
    worker = docker("run", "-d", *options, "stint", "worker", "run", "--ca", "/tls/ca.pem", "--invitation", invitation)
    assert ended(submit("noop", where="alone"))["status"] == "done"
    assert int(docker("exec", worker, "grep", "-c", "BEGIN", "/etc/ssl/certs/ca-certificates.crt")) > 50
    docker("rm", "--force", worker)


def the_programs_find_users_in_both_images() -> None:
    docker("build", "--build-arg", "PACKAGES=haproxy", "-t", "stint-jobs", ".")
    file = Path("../user.toml").resolve()
    for image in ["stint", "stint-jobs"]:
        for user in ["stint", "no-such"]:
            file.write_text(f'[machine]\n[actions.a]\ncommand = ["true"]\nuser = "{user}"\n')
            check = ["run", "--rm", "--user", "0", "-v", f"{file}:/user.toml", "--entrypoint", "sh", image, "-c"]
            said = docker(*check, "stint config check --config /user.toml 2>&1; true")
            assert ("user not found" in said) == (user == "no-such"), said


def dev_is_reached_by_a_published_port() -> None:
    dev = docker("run", "-d", "--read-only", "-p", "127.0.0.1:7401:7401", "stint", "dev", "--expose")
    wait_for("the guide", lambda: "open on all addresses" in docker("logs", dev))
    page = urllib.request.Request("http://127.0.0.1:7401/", headers={"Accept": "text/html"})
    wait_for("the page", lambda: urllib.request.urlopen(page, timeout=30).read())
    stint = ["../bin/stint", "--address", "127.0.0.1:7401"]
    printed = run(*stint, "job", "submit", "count", "-p", "N=1", "--follow")
    assert printed == "1", (printed, run(*stint, "job", "list", "--output", "json"))
    docker("stop", "-t", "60", dev)
    assert docker("wait", dev) == "0"


def main(chosen: list[str]) -> None:
    others = [
        a_job_leaves_nothing_behind_and_dies_before_its_replica,
        a_replica_that_crashes_after_a_reload_is_restarted,
        no_job_is_lost_whatever_happens_to_the_leader_or_the_worker,
        volumes_outlive_containers_and_a_lost_one_is_not_made_anew,
        a_cluster_of_an_older_program_is_upgraded_under_load,
        the_image_alone_is_a_worker,
        the_programs_find_users_in_both_images,
        dev_is_reached_by_a_published_port,
    ]
    others = [story for story in others if any(part in story.__name__ for part in chosen or [""])]
    for story in [up_is_all_that_a_new_cluster_takes, *others]:
        began = time.monotonic()
        print("-", story.__name__.replace("_", " "))
        try:
            story()
        except (AssertionError, Refused):
            print(docker("ps", "--all"), compose("logs", "--no-color", "--tail", "15"), sep="\n")
            raise
        print(f"  {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    main(sys.argv[1:])
