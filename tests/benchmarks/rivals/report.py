"""Turns the results into the table and the plot of docs/reference/comparison.md."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import matplotlib
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from faults import FAULT_SECONDS, Result

# The results by fault and system.
Trials = Mapping[str, Mapping[str, Result]]

FIRST, LATER, OVERLAP, FAULT = "#78828c", "#146ec8", "#d62728", "#fff3d6"


def fault_table(trials: Trials) -> Iterator[str]:
    yield "| fault | system | lost | duplicated | overlapped | interrupted | slowest submission | all done after |"
    yield "|---|---|---|---|---|---|---|---|"
    for fault, results in trials.items():
        for row, (system, result) in enumerate(results.items()):
            counts = [f"**{count}**" if count else "0" for count in (result.lost, result.duplicated, result.overlapped)]
            if result.overlapped:
                counts[-1] += f", for up to {result.longest_overlap:g} s"
            done = "never" if result.all_done is None else f"{result.all_done:.0f} s"
            cells = ["" if row else fault.replace("-", " "), system, *counts, result.interrupted]
            yield f"| {' | '.join(map(str, cells))} | {result.slowest_submission:.1f} s | {done} |"


def plot(trials: Trials, file: Path) -> None:
    """Draws the runs of one long job for each fault and system."""
    figure = Figure(figsize=(9, 1.2 * len(trials) + 0.9), layout="constrained")
    grid = figure.subplots(len(trials), 1, sharex=True, squeeze=False)
    for (axes,), (fault, results) in zip(grid, trials.items(), strict=True):
        axes.set_title(fault.replace("-", " "), loc="left", fontsize=10, fontweight="bold", pad=2)
        axes.axvspan(0, FAULT_SECONDS, color=FAULT, linewidth=0)
        axes.set_yticks(range(len(results)), list(results))
        axes.set_ylim(len(results) - 0.5, -0.5)
        axes.spines[["top", "right"]].set_visible(False)
        for row, result in enumerate(results.values()):
            first, *later = result.example
            repeats = [span for run in later for span in run]
            shared = [(max(a, c), min(b, d)) for a, b in first for c, d in repeats if max(a, c) <= min(b, d)]
            for spans, top, height, color in [(first, -0.35, 0.35, FIRST), (repeats, 0, 0.35, LATER)]:
                axes.broken_barh([(a, b - a) for a, b in spans], (row + top, height), color=color)
            axes.broken_barh([(a, b - a) for a, b in shared], (row - 0.35, 0.7), color=OVERLAP)
            for end in result.example_ends:
                axes.plot(end, row - 0.175 if end == first[-1][1] else row + 0.175, "ko", markersize=5)
    grid[-1][0].set_xlabel("seconds since the fault began")
    labels = {FAULT: "fault", FIRST: "first run", LATER: "later run", OVERLAP: "both at once"}
    completed = Line2D([], [], color="k", marker="o", markersize=5, linestyle="", label="completed")
    handles = [*(Patch(color=color, label=label) for color, label in labels.items()), completed]
    figure.legend(handles=handles, loc="outside upper center", ncols=len(handles), frameon=False)
    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "stint"}):
        figure.savefig(file, metadata={"Date": None, "Creator": None} if file.suffix == ".svg" else None)
