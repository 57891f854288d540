"""A PostgreSQL server for one test."""

import os
import shutil
import subprocess
import tempfile


class Postgres:
    """A server that listens only on a socket in its own directory."""

    def __init__(self) -> None:
        self.directory = tempfile.mkdtemp()
        # PostgreSQL refuses to run as root.
        self._user = "nobody" if os.geteuid() == 0 else None
        if self._user:
            shutil.chown(self.directory, self._user)
        self.control("init", "-o", "--auth=trust --username=shop --no-sync --no-locale --encoding=UTF8")
        self.control("start", "-o", f"-k {self.directory} -p 5432 -c listen_addresses= -c fsync=off")

    def control(self, *arguments: str) -> None:
        command = ["pg_ctl", "--silent", "--log=log", f"--pgdata={self.directory}/data", *arguments]
        subprocess.run(command, cwd=self.directory, user=self._user, check=True)

    def close(self) -> None:
        self.control("stop", "--mode=immediate")
        shutil.rmtree(self.directory)
