"""Tests of the pytest plugin and of `stint.testing`, which start their own clusters."""

import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory

import harness
from cluster import ALARM


def pytest_fixtures_work(program: str) -> None:
    # Each of pytest's tests has its own alarm. Faulthandler ends one that hangs where Python handles no signals.
    signal.alarm(0)
    options = ["-qsx", "--tb=short", "-p", "no:cacheprovider", f"--stint-program={program}"]
    options += ["-o", f"faulthandler_timeout={ALARM}", "-o", "faulthandler_exit_on_timeout=true"]
    command = [sys.executable, "-m", "pytest", *options, str(Path(__file__).with_name("fixtures.py"))]
    # These stand for production, which the fixtures must not use.
    with socket.socket() as closed, NamedTemporaryFile() as ca:
        closed.bind((harness.HOST, 0))
        Path(ca.name).write_text("-----BEGIN CERTIFICATE-----")
        address = f"{harness.HOST}:{closed.getsockname()[1]}"
        environment = os.environ | {"STINT_ADDRESS": address, "STINT_CA": ca.name, "STINT_TOKEN": "production"}
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment)
    # The test's own frame is far from the end of a traceback, so the message repeats it.
    assert done.returncode == 0, done.stdout + "\n".join(re.findall(r".*fixtures\.py.* in test_.*", done.stdout))


def a_test_cluster_stops_when_its_process_is_killed(program: str) -> None:
    code = "import sys, stint.testing\nwith stint.testing.cluster(sys.argv[1]): print(flush=True); input()"
    command, pipe = [sys.executable, "-c", code, program], subprocess.PIPE
    with (
        TemporaryDirectory() as work,
        subprocess.Popen(command, stdin=pipe, stdout=pipe, env=os.environ | {"TMPDIR": work}, process_group=0) as tests,
    ):
        try:
            assert tests.stdout and tests.stdout.readline()
            # `stint dev` removes this FIFO when its replicas have exited.
            (fifo,) = Path(work).glob("stint-*/data/line")
            tests.kill()
            harness.wait_until("`stint dev` to stop", lambda: not fifo.exists())
        finally:
            os.killpg(tests.pid, signal.SIGKILL)


TESTS = [pytest_fixtures_work, a_test_cluster_stops_when_its_process_is_killed]
