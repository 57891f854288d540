#!/usr/bin/env python3
"""Runs one table of ordinary programs and host changes without isolation and under each mechanism. The results must be
the same, except in the cells that docs/reference/isolation.md lists, and no job may reach stint's files by any mount.
Also checks that a job cannot fill the log's disk and waits again without a cgroup, and that `stint dev` needs no
mechanism.

    tests/external/security/ordinary_jobs.py PROGRAM [HOST | full | cgroup | dev]...

Needs root, a C compiler, cgroup v2, ssh, git, rsync and Debian's postgresql. Its mounts and its /etc are private.
"""

import fcntl
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support"))
from harness import ENVIRONMENT, ROOT, Cluster, Daemon, free_port, run, wait_until

USER = 54_400
ACTIONS = """
[actions.sh]
shell = 'eval "$STINT_PARAM_SCRIPT"'
[actions.other]
shell = 'eval "$STINT_PARAM_SCRIPT"'
[actions.flow]
workspace = true
steps.only.shell = 'eval "$STINT_PARAM_SCRIPT"'
[actions.warm]
reuse = 1000
shell = 'while :; do cat @SHARE/file 2>&1; echo 0 >&0; read -r next || exit 0; done'
"""


@dataclass
class Kind:
    """A kind of host. `refused` has features of refuse.c, and `mechanism` is what the worker must log."""

    mechanism: str
    is_root: bool = False
    refused: str = ""
    is_packaged: bool = False
    program: str = "stint"
    setting: str = "worker.require_isolation=true"


KINDS = {
    "none": Kind(
        "isolation test failed",
        refused="unshare,new_calls",
        setting="worker.require_isolation=false",
    ),
    "ownership": Kind("a mount namespace", is_root=True, setting=f"worker.default_user={USER}"),
    "mounts": Kind("a mount namespace", is_root=True),
    "user": Kind("a user namespace"),
    "own-guardian": Kind("a user namespace", program="alone/stint"),
    "packaged": Kind("a user namespace", is_packaged=True),
    "landlock": Kind("Landlock", refused="unshare"),
    "packaged-landlock": Kind("Landlock", refused="unshare", is_packaged=True),
}


@dataclass
class Host:
    kind: Kind
    cluster: Cluster
    # A directory beside those of stint that jobs can write to, and one on which shares are mounted.
    out: Path
    share: Path

    def submit(self, script: str, action: str = "sh") -> str:
        return str(self.cluster.call("/jobs", {"action": action, "parameters": {"script": script}})["id"])

    def finished(self, job: str) -> Any:
        def check() -> Any:
            found = self.cluster.call(f"/jobs/{job}")
            return found if found["status"] not in ("waiting", "running") else None

        return wait_until(f"the end of job {job}", check)

    def lines(self, job: str) -> list[str]:
        return [line["data"] for line in self.cluster.call(f"/jobs/{job}/logs") or [] if line["source"] == "stdout"]

    def output(self, script: str, action: str = "sh") -> str:
        job = self.submit(script, action)
        self.finished(job)
        return " ".join(self.lines(job))

    def across(self, change: Callable[[], object], script: str) -> str:
        """Returns the output of a script whose job has started before a change of the host."""
        signal = self.out / "changed"
        signal.unlink(missing_ok=True)
        job = self.submit(f"echo started; until [ -e {signal} ]; do sleep 0.05; done; {script}")
        wait_until("the job's start", lambda: self.lines(job))
        change()
        signal.touch()
        self.finished(job)
        return " ".join(self.lines(job)[1:])


def shell(script: str) -> str:
    return run(["sh", "-ec", script])


def replace(path: str | Path, text: str) -> None:
    """Replaces a file by a rename, as `sed -i` and DHCP clients do."""
    new = Path(f"{path}.new")
    new.write_text(text)
    new.replace(path)


@contextmanager
def mounted(options: str, target: Path) -> Iterator[None]:
    target.mkdir(exist_ok=True)
    shell(f"mount {options} {target}")
    try:
        yield
    finally:
        shell(f"umount --lazy {target}")


def replaced_names(host: Host) -> str:
    def change() -> None:
        replace("/etc/hosts", "127.0.0.1 localhost\n127.0.0.9 db.example\n")
        replace("/etc/resolv.conf", "nameserver 127.0.0.53\n")
        replace("/etc/passwd", Path("/etc/passwd").read_text())

    script = "getent -s files hosts db.example | cut -c-9; cat /etc/resolv.conf; id -un > /dev/null && echo named"
    return host.across(change, script)


def replaced_ssh_include(host: Host) -> str:
    include = "/etc/ssh/ssh_config.d/site.conf"
    replace(include, "Port 2200\n")
    during = host.across(lambda: replace(include, "Port 2200\nUser site\n"), "ssh -G db | grep '^port '")
    wait_until(
        "a new job to see the file",
        lambda: host.output("ssh -G db | grep '^user site'"),
    )
    return during


def mount_share(stack: ExitStack, host: Host) -> None:
    stack.enter_context(mounted("-t tmpfs -o mode=755 share", host.share))
    (host.share / "file").write_text("mounted\n")


def mount_under_a_running_job(host: Host) -> str:
    with ExitStack() as stack:
        return host.across(lambda: mount_share(stack, host), f"cat {host.share}/file")


def mount_under_a_warm_process(host: Host) -> str:
    assert "No such file" in host.output("", "warm")
    with ExitStack() as stack:
        mount_share(stack, host)
        return host.output("", "warm")


def unpropagated_mount(host: Host) -> str:
    """Hosts without systemd often have private mounts."""
    shell("mount --make-private /")
    return mount_under_a_warm_process(host)


def renames(host: Host) -> str:
    others = [] if host.kind.is_packaged else [f"{host.out}/moved"]
    paths = ["$HOME/moved", "$STINT_WORKSPACE/moved", *others, "$STINT_RESULT"]
    moves = [f'perl -e \'rename shift, shift or die $!\' "{a}" "{b}"' for a, b in pairwise(paths)]
    job = host.finished(host.submit(f'echo moved > "{paths[0]}" && {" && ".join(moves)}', "flow"))
    return str(job["status"])


def ssh_git_and_rsync(host: Host) -> str:
    """The home of a packaged worker's account is hidden. Elsewhere, jobs use the account's, as under cron."""
    home = "~" if host.kind.is_packaged else "$(getent passwd $(id -u) | cut -d: -f6)"
    config = f"echo \"ProxyCommand sh -c 'echo configured >&2'\" > {home}/.ssh/config"
    programs = ["ssh db true", "git ls-remote db:shop", "rsync db:file ."]
    tries = "; ".join(f"{program} 2>&1 | grep -c configured" for program in programs)
    return host.output(f"mkdir -p {home}/.ssh; {config}; {tries}; rm {home}/.ssh/config")


def operators_ssh_keys(host: Host) -> str:
    directory = Path(shell(f"getent passwd {USER} | cut -d: -f6").strip()) / ".ssh"
    shell(f"mkdir -p {directory}; echo User deploy > {directory}/config; chown -R {USER} {directory}")
    try:
        return host.output(f"ssh -F {directory}/config -G db | grep '^user '")
    finally:
        shutil.rmtree(directory)


def tar_and_git(host: Host) -> str:
    commit = "git init -q . && git add . && git -c user.name=a -c user.email=a@example commit -qm first"
    return host.output(f"cd $(mktemp -dp ~) && tar c -C /etc hostname | tar xo && {commit} && git ls-files")


def owners_in_tar(host: Host) -> str:
    return host.output("tar c -C /etc hostname | tar tv --numeric-owner | cut -d' ' -f2")


def pg_dump(host: Host) -> str:
    return host.output(f"pg_dump -h {host.out.parent}/postgres -U shop postgres | grep -o 'dump complete'")


def lock_file(host: Host) -> str:
    with (host.out / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        held = host.output(f"flock -n {lock.name} echo free || echo held")
    return f"{held} {host.output(f'flock -n {lock.name} echo free')}"


def file_above_stints_own(host: Host) -> str:
    return host.output(f"rm $(mktemp -p {host.out.parent}) && echo created")


def protected_paths(host: Host) -> str:
    """Tries the log through each kind of second mount, made after a guardian has prepared its rules."""
    data = host.cluster.replicas[0].data_dir
    home = Path(host.output("echo login > ~/file; realpath ~/file", "other"))
    with ExitStack() as stack:
        assert host.output("echo prepared") == "prepared"
        for name, source in {
            "same disk": data,
            "parent": data.parent,
            "part": data / "log",
        }.items():
            target = host.out / name
            target.mkdir(exist_ok=True)
            run(["mount", "--bind", str(source), str(target)])
            stack.callback(run, ["umount", "--lazy", str(target)])
        logs = [
            data / "log",
            *(
                host.out / it
                for it in (
                    "same disk/log",
                    "parent/data/log",
                    "part",
                    "overlay/data/log",
                )
            ),
        ]
        stack.enter_context(
            mounted(
                f"-t overlay -o lowerdir={data.parent}:{host.share} layers",
                host.out / "overlay",
            )
        )
        files = [log / next(data.glob("log/*")).name for log in logs]
        if "default_user" not in host.kind.setting:
            files += [home, host.out / "parent" / home.relative_to(data.parent)]
        assert all(file.exists() for file in files), files
        tries = "".join(f"head -c1 '{file}' > /dev/null && echo read; " for file in files)
        tries += "".join(f"touch '{log}/new' && rm '{log}/new' && echo wrote; " for log in logs)
        return host.output(f"{tries} echo none")


def mounts_of_protected_paths_during_a_job(host: Host) -> str:
    """The job keeps its own directories. One that is beside the data directory also survives a mount above it."""
    data = host.cluster.replicas[0].data_dir
    home = Path(host.output("echo login > ~/file; realpath ~/file", "other"))
    mounts = {host.out / "later": data, host.out / "above": data.parent}
    if not host.kind.is_packaged:
        mounts[data.parent] = data.parent
    files = [it / "format.toml" for it in (host.out / "later", host.out / "above/data", data)]
    if "default_user" not in host.kind.setting:
        files += [home, host.out / "above" / home.relative_to(data.parent)]
    reads = f"cat {' '.join(map(str, files))} | grep -q ."
    # Only a namespace can change while its job runs.
    tries = 200 if "namespace" in host.kind.mechanism else 1
    with ExitStack() as stack:

        def change() -> None:
            for target, source in mounts.items():
                stack.enter_context(mounted(f"--bind {source}", target))
            assert all(file.exists() for file in files), files

        wait = f"for i in $(seq {tries}); do {reads} || break; sleep 0.05; done"
        return host.across(
            change,
            f"{wait}; {reads} && echo read; rm $(mktemp -p ${{STINT_RESULT%/*}}) && echo none",
        )


def reused_mount_point(host: Host, source: Path | None = None) -> str:
    """The mount point first shows stint's files, and the worker covers them."""
    source = source or host.cluster.replicas[0].data_dir
    find_cover = f"cat /proc/[0-9]*/mountinfo 2>&- | grep ' {host.share}.* stint-jobs' || true"
    with ExitStack() as stack:

        def change() -> None:
            with mounted(f"--bind {source}", host.share):
                if "namespace" in host.kind.mechanism and "default_user" not in host.kind.setting:
                    wait_until("the cover", lambda: shell(find_cover))
            mount_share(stack, host)

        file = host.share / "file"
        return host.across(change, f"for i in $(seq 200); do [ -e {file} ] && break; sleep 0.05; done; cat {file}")


def reused_mount_point_of_a_parent(host: Host) -> str:
    return reused_mount_point(host, host.cluster.replicas[0].data_dir.parent)


LANDLOCK = {"landlock", "packaged-landlock"}
# Each row has its result, and the hosts on which it must have another. The last one changes the host for good.
TABLE: list[tuple[Callable[[Host], str], str, set[str]]] = [
    (replaced_names, "127.0.0.9 nameserver 127.0.0.53 named", LANDLOCK),
    (replaced_ssh_include, "port 2200", set()),
    (mount_under_a_running_job, "mounted", LANDLOCK),
    (mount_under_a_warm_process, "mounted", set()),
    (renames, "done", set()),
    (ssh_git_and_rsync, "1 1 1", {"packaged-landlock"}),
    (operators_ssh_keys, "user deploy", set()),
    (tar_and_git, "hostname", set()),
    (owners_in_tar, "0/0", {"user", "own-guardian", "packaged"}),
    (pg_dump, "dump complete", set()),
    (lock_file, "held free", set()),
    (file_above_stints_own, "created", LANDLOCK),
    (protected_paths, "none", {"none"}),
    (mounts_of_protected_paths_during_a_job, "none", {"none", *LANDLOCK}),
    (reused_mount_point, "mounted", LANDLOCK),
    (reused_mount_point_of_a_parent, "mounted", LANDLOCK),
    (unpropagated_mount, "mounted", set()),
]


@contextmanager
def start_host(work: Path, name: str, kind: Kind) -> Iterator[Host]:
    directory = work / name
    directory.mkdir(exist_ok=True)
    data = directory / "replica-1/data"
    homes = {
        "root": work / "root",
        "tester": data if kind.is_packaged else work / "tester",
    }
    users = [line for line in Path("/etc/passwd").read_text().splitlines() if line.split(":")[0] not in homes]
    own = [
        f"root:x:0:0::{homes['root']}:/bin/sh",
        f"tester:x:{USER}:{USER}::{homes['tester']}:/bin/sh",
    ]
    replace("/etc/passwd", "\n".join([*own, *users, ""]))
    shell("mount --make-rshared /")
    environment = {**ENVIRONMENT, "HOME": str(directory), "TMPDIR": str(work / "out")}
    cluster = Cluster(
        str(work / kind.program),
        size=1,
        settings=[kind.setting],
        environment=environment,
        directory=directory,
    )
    cluster.initialize()
    replica = cluster.replicas[0]
    if not kind.is_root:
        shell(f"chown -R {USER} {data if kind.is_packaged else directory}")
        replica.command[:0] = [
            "setpriv",
            f"--reuid={USER}",
            f"--regid={USER}",
            "--clear-groups",
        ]
    if kind.refused:
        replica.command[:0] = [str(work / "refuse"), kind.refused]
    with cluster:
        assert kind.mechanism in replica.log.read_text(), f"{name} does not use {kind.mechanism}"
        cluster.apply(ACTIONS.replace("@SHARE", str(work / "share")))
        yield Host(kind, cluster, work / "out", work / "share")
    shell(f"rm -rf {work}/out/*")


def check_table(work: Path, name: str) -> list[str]:
    faults = []
    with start_host(work, name, KINDS[name]) as host:
        for row, expected, exceptions in TABLE:
            found = row(host)
            print(f"{name}: {row.__name__}: {found}", flush=True)
            if (found == expected) == (name in exceptions):
                faults.append(f"{name}: {row.__name__} gave {found!r}")
    return faults


def check_full_home(work: Path) -> None:
    slowly = "for i in $(seq 400); do head -c 1M /dev/zero; sleep 0.005; done"
    writers = [
        "cat /dev/zero > ~/new; sleep 600",
        "fallocate -l $(df -B1 --output=avail ~ | tail -1) ~/new",
        f"exec > ~/new; rm ~/new; {slowly}; sleep 600",
    ]
    disk = work / "full"
    with (
        mounted("-t tmpfs -o size=400m,mode=755 small", disk),
        start_host(work, "full", KINDS["user"]) as host,
    ):
        host.output("head -c 60M /dev/zero > ~/old")

        # Another program fills the disk, while a job replaces and changes its only copy of some data.
        job = host.submit(
            f"cd; cp old copy; mv copy old; echo ready; until [ -e {disk}/gone ]; do echo >> old; sleep 0.01; done"
        )
        wait_until("the job's start", lambda: host.lines(job))
        size = shutil.disk_usage(disk).free - (70 << 20)
        shell(f"cd {disk}; {{ {slowly}; }} | head -c {size} > other; mv other gone")
        assert host.finished(job)["status"] == "done"
        (disk / "gone").unlink()

        for writer, is_adopted in [
            *((it, False) for it in writers),
            (writers[0], True),
        ]:
            (disk / "go").unlink(missing_ok=True)
            job = host.submit(f"echo ready; until [ -e {disk}/go ]; do sleep 0.05; done; {writer}")
            wait_until("the job's start", partial(host.lines, job))
            if is_adopted:
                run(
                    [
                        host.cluster.program,
                        "upgrade",
                        f"--pid={host.cluster.replicas[0].pid}",
                    ]
                )
            (disk / "go").touch()
            ended = host.finished(job)
            assert "sleep" not in writer or "was filling" in json.dumps(ended), ended
            wait_until("the log's space", lambda: shutil.disk_usage(disk).free > 80 << 20)
            shell(f"find {disk} -name new -delete")
            assert host.output("ls ~") == "old"
        status = subprocess.run(host.cluster.command("status"), capture_output=True, text=True, check=False).stdout
        assert 'action "sh" has filled' in status, status

        # Each of these jobs is gone before a check can stop it.
        for number in range(100):
            job = host.submit(f"fallocate -l 8M ~/{number}")
            found = wait_until("a decision", lambda: decided(host, job))  # noqa: B023
            if found["status"] == "waiting":
                break
        assert found["status"] == "waiting", found
        assert host.output("echo running", "other") == "running"
        shell(f"rm {host.cluster.replicas[0].data_dir}/jobs/sh-*/home/*")
        assert host.finished(job)["status"] == "done"


def decided(host: Host, job: str) -> Any:
    found = host.cluster.call(f"/jobs/{job}")
    return found if found["status"] in ("done", "error") or "has filled" in found.get("waitReason", "") else None


def check_missing_cgroup(work: Path) -> None:
    with start_host(work, "cgroup", KINDS["mounts"]) as host:
        locked = (it.resolve() for it in Path(f"/proc/{host.cluster.replicas[0].pid}/fd").iterdir())
        limit = next(it / "cgroup.max.depth" for it in locked if (it / "cgroup.max.depth").exists())
        limit.write_text("0")
        job = host.submit("echo ran")
        wait_until(
            "a failed start",
            lambda: "cannot create a cgroup" in json.dumps(host.cluster.call(f"/jobs/{job}/logs")),
        )
        limit.write_text("max")
        assert (host.finished(job)["status"], host.lines(job)) == ("done", ["ran"])


def check_dev(work: Path) -> None:
    """`stint dev` runs a program from the developer's PATH on a host without any mechanism."""
    shell(f"""cd {work}/out; printf '#!/bin/sh\\ntouch {work}/out/ran\\n' > tool; chmod +x tool
        echo 'actions.hello = {{ command = ["tool"], schedules = [{{ schedule = "@every 1s" }}] }}' > jobs.toml""")
    ports = [f"--client-port={free_port(3)}", f"--peer-port={free_port(3)}"]
    command = [
        f"{work}/refuse",
        "unshare,new_calls",
        f"{work}/stint",
        "dev",
        f"--apply={work}/out/jobs.toml",
        *ports,
    ]
    with Daemon(
        command,
        work / "dev",
        {**ENVIRONMENT, "PATH": f"{work}/out:{os.environ['PATH']}"},
    ).running() as dev:
        wait_until("the job", (work / "out/ran").exists)
        assert "jobs are not isolated" in dev.log.read_text()


@contextmanager
def postgres(directory: Path) -> Iterator[None]:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    as_user = f"setpriv --reuid=nobody --regid=nogroup --clear-groups env -C / {programs}"
    shell(f"install -d -o nobody {directory}; {as_user}/initdb -N -U shop -A trust {directory}/data")
    control = f"{as_user}/pg_ctl -D {directory}/data -l {directory}/log"
    shell(f"{control} -o '-k {directory} -c listen_addresses=' start")
    try:
        yield
    finally:
        shell(f"{control} -m immediate stop")


def main(program: str, names: list[str]) -> None:
    os.umask(0o022)
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        stack.enter_context(mounted("-t tmpfs layers", work / "layers"))
        shell(f"""install {program} {work}/stint; install {program}-guardian {work}/stint-guardian
            mkdir {work}/alone; ln {work}/stint {work}/alone
            cd {work}; chmod 1777 .; cc -o refuse {ROOT}/tests/support/refuse.c
            mkdir -m 1777 out; mkdir root share layers/etc layers/work; install -d -o {USER} tester
            mount -t overlay etc -o lowerdir=/etc,upperdir={work}/layers/etc,workdir={work}/layers/work /etc
            mkdir -p /etc/stint /etc/ssh/ssh_config.d; echo example > /etc/hostname""")
        stack.enter_context(postgres(work / "postgres"))
        faults = [fault for name in KINDS if name in names or not names for fault in check_table(work, name)]
        for name, check in {
            "full": check_full_home,
            "cgroup": check_missing_cgroup,
            "dev": check_dev,
        }.items():
            if name in names or not names:
                check(work)
                print(f"{name}: passed", flush=True)
    sys.exit("\n".join(faults) or None)


if __name__ == "__main__":
    if "IS_IN_PRIVATE_MOUNTS" not in os.environ:
        os.environ["IS_IN_PRIVATE_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    main(str(Path(sys.argv[1]).resolve()), sys.argv[2:])
