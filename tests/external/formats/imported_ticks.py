"""Compares the ticks of generated schedules before and after `stint import`.

    imported_ticks.py STINT ADDRESS [EXPRESSIONS [SEED]]

A crontab entry is evaluated with the rule of Debian's cron, and a timer by `systemd-analyze calendar`. The cluster at
ADDRESS evaluates the imported schedules, and is not changed.
"""

import json
import os
import random
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import islice
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

TICKS = 40
HORIZON = timedelta(days=2_000)
CRON_FIELDS = [(0, 59), (0, 23), (1, 31), (1, 12), (0, 7)]
WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]
KNOWN_ENTRIES = ["0 4 */32,1-7 * 1", "0 4 1-7 * */8", "0 4 9-3,*/2 * 1"]
# The import's reason for the only generated timers that cron syntax cannot express.
NO_EQUIVALENT = "either the date or the weekday"


def main(program: str, address: str, count: str = "150", seed: str = "1") -> None:
    chooser = random.Random(seed)
    entries = KNOWN_ENTRIES + [cron_entry(chooser) for _ in range(int(count))]
    cases = [("crontab", it) for it in entries] + [("systemd", calendar(chooser)) for _ in range(int(count))]
    problems = []
    compared = 0
    for tool, expression in cases:
        done = run_import(program, tool, expression)
        actions = tomllib.loads(done.stdout).get("actions", {}).values()
        schedules = [it["schedule"] for action in actions for it in action.get("schedules", []) if not it.get("paused")]
        ticks = [tick for it in schedules for tick in stint_ticks(address, it)]
        # The cluster counts from its own clock, which has not passed this time yet.
        start = datetime.now(UTC).replace(tzinfo=None, microsecond=0) + timedelta(seconds=2)
        expected = list(islice((cron_ticks if tool == "crontab" else systemd_ticks)(expression, start), TICKS))
        if NO_EQUIVALENT in done.stderr or (tool == "systemd" and not expected):
            continue
        compared += 1
        end = min([start + HORIZON, *ticks[TICKS - 1 :]])
        if wrong := [tick for tick in set(expected) ^ set(ticks) if start < tick <= end]:
            problems.append(f"{expression!r} became {schedules or done.stderr}, which differs at {min(wrong)}")
    if problems or compared < 1.5 * int(count):
        sys.exit("\n".join([*problems, f"{len(problems)} of {compared} schedules differ with seed {seed}"]))
    print(f"{compared} imported schedules keep their ticks; {len(cases) - compared} are invalid or have no equivalent")


def run_import(program: str, tool: str, expression: str) -> subprocess.CompletedProcess[str]:
    command = [program, "import", tool, "--anywhere", "--time-zone=UTC"]
    if tool == "crontab":
        command += ["--user=root", "--cron=debian"]
        text = f"{expression} report\n"
    else:
        text = f"# a.timer\n[Timer]\nOnCalendar={expression}\n# a.service\n[Service]\nExecStart=/bin/true\n"
    return subprocess.run(command, input=text, capture_output=True, text=True)


def cron_entry(chooser: random.Random) -> str:
    def item(first: int, last: int) -> str:
        low, high = sorted(chooser.randint(first, last) for _ in range(2))
        step = chooser.choice([1, 2, 3, last, last + 1, last + 2, 100])
        forms = ["*", f"*/{step}", f"{low}", f"{low}-{high}", f"{low}-{high}/{step}", f"{high}-{low}"]
        return chooser.choices(forms, [2, 4, 3, 3, 3, 1])[0]

    fields = [",".join(item(*bounds) for _ in range(chooser.randint(1, 2))) for bounds in CRON_FIELDS]
    # With one tick a day, the compared ticks reach far enough to test the day fields.
    return " ".join(fields if chooser.random() < 0.25 else ["0", "4", *fields[2:]])


def cron_ticks(entry: str, start: datetime) -> Iterator[datetime]:
    """Applies crontab(5): either day field may match, unless one of them starts with an asterisk."""
    fields = entry.split()
    minutes, hours, days, months, weekdays = map(cron_values, fields, CRON_FIELDS)
    combine = all if fields[2].startswith("*") or fields[4].startswith("*") else any
    for day in (start + timedelta(days=it) for it in range(HORIZON.days + 1)):
        if day.month in months and combine([day.day in days, day.isoweekday() % 7 in {it % 7 for it in weekdays}]):
            ticks = (day.replace(hour=hour, minute=minute, second=0) for hour in hours for minute in minutes)
            yield from (tick for tick in ticks if tick > start)


def cron_values(field: str, bounds: tuple[int, int]) -> list[int]:
    values = set[int]()
    for item in field.split(","):
        span, _, step = item.partition("/")
        ends = bounds if span == "*" else [int(it) for it in span.split("-")]
        values.update(range(ends[0], ends[-1] + 1, int(step or 1)))
    return sorted(values)


def calendar(chooser: random.Random) -> str:
    def item(first: int, last: int) -> str:
        low, high = sorted(chooser.sample(range(first, last + 1), 2))
        step = chooser.randint(1, high - low)
        return chooser.choice(
            [f"{low:02}", f"{low}..{high}", f"{low}/{step}", f"{first}/{step}", f"{low}..{high}/{step}"]
        )

    def field(first: int, last: int) -> str:
        return ",".join(item(first, last) for _ in range(chooser.randint(0, 2))) or "*"

    low, high = sorted(chooser.sample(WEEKDAYS, 2), key=WEEKDAYS.index)
    weekdays = chooser.choice(["", "", "", low, f"{low},{high}", f"{low}..{high}"])
    days = chooser.choice([f"-{field(1, 31)}", f"-{field(1, 31)}", f"~{item(1, 28)}", "-8..14", "~07/1"])
    time = chooser.choice(["04:00", "04:00", f"{field(0, 23)}:{field(0, 59)}", f"4:{field(0, 59)}:{field(0, 59)}"])
    return f"{weekdays} *-{field(1, 12)}{days} {time}".strip()


def systemd_ticks(timer: str, start: datetime) -> Iterator[datetime]:
    """Returns no ticks for an expression that systemd rejects."""
    command = ["systemd-analyze", "calendar", f"--iterations={TICKS}", f"--base-time={start} UTC", timer]
    output = subprocess.run(command, capture_output=True, text=True, env={**os.environ, "TZ": "UTC"}).stdout
    return map(datetime.fromisoformat, re.findall(r"(?:elapse|#\d+): \w+ (\S+ \S+) UTC", output))


def stint_ticks(address: str, schedule: str) -> list[datetime]:
    query = urlencode({"schedule": schedule, "n": TICKS})
    with build_opener(ProxyHandler({})).open(f"http://{address}/api/v0/schedules/next?{query}", timeout=60) as reply:
        return [datetime.fromisoformat(it[:19]) for it in json.load(reply)["ticks"]]


if __name__ == "__main__":
    main(*sys.argv[1:])
