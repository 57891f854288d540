"""The work that the company has ordered, compared with the effects that job.py has appended to a file."""

import math
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(slots=True)
class Piece:
    """One piece of work, however many jobs and attempts it takes. Times are Unix times on the company's clock."""

    name: str
    action: str
    due: float
    # The time from which the work can end, unless its action is held.
    ready: float
    must_fail: bool = False
    # Whether the job is on a copy of the cluster, and so not in the company's history.
    is_rehearsal: bool = False
    # The submitted job, and later the job that did the work.
    job: str = ""
    starts: int = 0
    done_at: float = math.inf
    # The pieces whose files its job has read, and the file that it has left in its home.
    seen: list[str] = field(default_factory=list)
    marker: str = ""


class Ledger:
    def __init__(self, path: Path, report: Callable[[str], None]) -> None:
        path.touch()
        self.pieces: dict[str, Piece] = {}
        # By action and name, the pieces that are neither done nor reported as failed.
        self.open: defaultdict[str, dict[str, Piece]] = defaultdict(dict)
        self.done: list[Piece] = []
        # The time of the last notification, by its event and its job or action.
        self.alarms: dict[tuple[str, str], float] = {}
        # By job, the number of lines before the last one.
        self.earlier_lines: Counter[str] = Counter()
        self._path = path
        self._position = 0
        self._report = report

    def expect(self, piece: Piece) -> Piece:
        assert piece.name not in self.pieces, piece
        self.pieces[piece.name] = self.open[piece.action][piece.name] = piece
        return piece

    def close(self, piece: Piece) -> None:
        self.open[piece.action].pop(piece.name, None)

    def read_lines(self) -> list[str]:
        """Returns the complete lines that are new since the last call."""
        with self._path.open("rb") as file:
            file.seek(self._position)
            lines, newline, _ = file.read().rpartition(b"\n")
        self._position += len(lines) + len(newline)
        return lines.decode().splitlines()

    def enter(self, line: str) -> None:
        match line.split():
            case ["alarm", event, subject, at]:
                self.alarms[event, subject] = float(at)
                if event == "failure":
                    self._enter_failure(subject)
            case ["done", name, job, at] if name in self.pieces:
                self._enter_effect(self.pieces[name], job, float(at))
            case ["printed", _, job, _]:
                self.earlier_lines[job] += 1
            case ["saw", name, writer, _]:
                self.pieces[name].seen.append(writer)
            case ["left", name, marker, _]:
                self.pieces[name].marker = marker
            case ["started", name, _, _]:
                self.pieces[name].starts += 1
                if self.pieces[name].starts > 1:
                    self._report(f"{name} was restarted")
            case _:
                self._report(f"work that was never ordered: {line}")

    def _enter_effect(self, piece: Piece, job: str, at: float) -> None:
        if piece.done_at < math.inf:
            self._report(f"{piece.name} was done twice, by jobs {piece.job} and {job}")
            return
        if ("failure", piece.job) in self.alarms:
            self._report(f"{piece.name} was done after it was reported as failed")
        # The cluster treats clocks within a second as equal.
        if at < piece.due - 1:
            self._report(f"{piece.name} was done {piece.due - at:.0f} s before it was due")
        piece.job = job
        piece.done_at = at
        self.done.append(piece)
        self.close(piece)

    def _enter_failure(self, job: str) -> None:
        piece = next((it for pieces in self.open.values() for it in pieces.values() if it.job == job), None)
        if piece is None or not piece.must_fail:
            self._report(f"job {job} was unexpectedly reported as failed: {piece}")
        if piece:
            self.close(piece)
