"""A temporary PostgreSQL server."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def postgres() -> Iterator[str]:
    """Yields the directory with the socket of a server that has the default limit on connections."""
    with tempfile.TemporaryDirectory() as directory:

        def control(*words: str) -> None:
            command = ["pg_ctl", "--silent", "--log=log", f"--pgdata={directory}/data", *words]
            subprocess.run(command, cwd=directory, user="nobody", check=True)

        shutil.chown(directory, "nobody")
        control("init", "-o", "--auth=trust --username=cms --no-sync --no-locale --encoding=UTF8")
        control("start", "-o", f"-k {directory} -c listen_addresses= -c fsync=off")
        try:
            yield directory
        finally:
            control("stop", "--mode=immediate")
