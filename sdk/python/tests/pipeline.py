"""The workflow that the tests run."""

from datetime import date
from pathlib import Path

import stint

ENVIRONMENT = {"PYTHONPATH": str(Path(stint.__file__).parents[1])}


@stint.job(environment=ENVIRONMENT)
def extract(day: date) -> dict[str, list[int]]:
    return {"rows": [day.day, day.month]}


@stint.job(environment=ENVIRONMENT, reuse=10)
def scale(row: int, by: int) -> int:
    return row * by


@stint.job(environment=ENVIRONMENT)
def load(rows: list[int], label: str, day: str = "the default") -> str:
    return f"{label} {rows} {day}"


@stint.job(environment=ENVIRONMENT)
def nothing_new() -> None:
    raise SystemExit(99)


etl = stint.Workflow("etl")
found = etl.step(extract, {"day": etl.parameter("day", required=True)})
scaled = etl.step(scale, {"row": stint.ITEM, "by": 10}, for_each=found["rows"])
review = etl.approval("review", "load it?", after=[scaled])
etl.step(load, {"rows": scaled, "label": "{day}"}, after=[review])

poll = stint.Workflow("poll")
poll.step(nothing_new, skip_exit_codes=[99])
