"""Runs `stint top` on a pseudo-terminal, and reads its screen. Of the escape sequences, it needs only cursor moves."""

import os
import re
import select
import subprocess
import termios
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from harness import ENVIRONMENT

# Wide enough for all key hints and a whole error message.
ROWS, COLUMNS = 24, 240
TIMEOUT_SECONDS = 30
# The program hides the cursor after each frame.
FRAME_END = b"\x1b[?25l"
TOKEN = re.compile(r"\x1b\[(?:(\d+);(\d+)H|[0-?]*[@-~])|(.)")


class Terminal:
    def __init__(self, descriptor: int) -> None:
        self._descriptor, self._unread = descriptor, b""
        self._cells = [[" "] * COLUMNS for _ in range(ROWS)]

    def press(self, keys: str) -> None:
        os.write(self._descriptor, keys.encode())

    def wait_for(self, pattern: str) -> re.Match[str]:
        """Returns the match in the first whole frame that has one."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (found := re.search(pattern, screen := "\n".join("".join(row).rstrip() for row in self._cells))):
            while FRAME_END not in self._unread:
                left = deadline - time.monotonic()
                assert left > 0 and select.select([self._descriptor], [], [], left)[0], f"no {pattern} in:\n{screen}"
                self._unread += os.read(self._descriptor, 1 << 16)
            frame, _, self._unread = self._unread.partition(FRAME_END)
            self._draw(frame.decode())
        return found

    def _draw(self, frame: str) -> None:
        row = column = 0
        for token in TOKEN.finditer(frame):
            if token[1]:
                row, column = int(token[1]) - 1, int(token[2]) - 1
            elif token[3]:
                self._cells[row][column] = token[3]
                column += 1


@contextmanager
def open_terminal(command: Sequence[str]) -> Iterator[Terminal]:
    outer, inner = os.openpty()
    with open(outer, "rb"), open(inner, "rb"):
        termios.tcsetwinsize(inner, (ROWS, COLUMNS))
        variables = {**ENVIRONMENT, "TERM": "xterm-256color"}
        # In a new session, the program cannot open the terminal of the test.
        with subprocess.Popen(
            command, stdin=inner, stdout=inner, stderr=inner, env=variables, start_new_session=True
        ) as process:
            try:
                yield Terminal(outer)
            finally:
                process.kill()
