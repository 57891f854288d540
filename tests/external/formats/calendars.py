"""Compares the days that stint reads from generated iCalendar files with those of `recurring-ical-events`.

    calendars.py STINT ADDRESS [FILES [SEED]]

Only dry runs are sent to the cluster at ADDRESS.
"""

import json
import random
import re
import subprocess
import sys
import tempfile
from datetime import date, datetime, time, timedelta, timezone
from pathlib import Path
from zoneinfo import ZoneInfo

import icalendar
import recurring_ical_events

ZONES = {
    "Europe/Berlin": "Europe/Berlin",
    "America/New_York": "America/New_York",
    "Pacific/Auckland": "Pacific/Auckland",
    "W. Europe Standard Time": "Europe/Berlin",
    "Tokyo Standard Time": "Asia/Tokyo",
}
WEEKDAYS = ["MO", "TU", "WE", "TH", "FR", "SA", "SU"]
FILES_PER_APPLY = 50


def occurrences(lines):
    text = "\r\n".join(["BEGIN:VCALENDAR", "VERSION:2.0", *lines, "END:VCALENDAR", ""])
    return recurring_ical_events.of(icalendar.Calendar.from_ical(text)).between(2026, 2100)


def expected_days(lines):
    days = set()
    for event in occurrences(lines):
        if event.get("STATUS") == "CANCELLED":
            continue
        start, end = event["DTSTART"].dt, event["DTEND"].dt
        if isinstance(start, datetime):
            if start.tzinfo:
                end = end.astimezone(start.tzinfo)
            first, last = start.date(), (end - timedelta(seconds=1)).date()
        else:
            first, last = start, end - timedelta(days=1)
        days.update(first + timedelta(days=n) for n in range(max((last - first).days, 0) + 1))
    return {str(day) for day in days}


class Series:
    """One event with its recurrences, written with dates, floating times, UTC or a named zone."""

    def __init__(self, rng, uid):
        self.rng, self.uid = rng, uid
        self.kind = rng.choice(["date", "date", "date", "floating", "utc", *ZONES])

    def moment(self):
        day = date(2027, 1, 1) + timedelta(days=self.rng.randrange(730))
        if self.kind == "date":
            return day
        return datetime.combine(day, self.rng.choice([time(0), time(0, 30), time(9), time(22), time(23, 30)]))

    def in_utc(self, moment):
        local = moment.replace(tzinfo=ZoneInfo(ZONES.get(self.kind, "UTC")))
        return f"{local.astimezone(timezone.utc):%Y%m%dT%H%M%SZ}"

    def line(self, name, moment, may_be_utc=False):
        if self.kind == "date":
            return f"{name};VALUE=DATE:{moment:%Y%m%d}"
        if self.kind == "floating":
            return f"{name}:{moment:%Y%m%dT%H%M%S}"
        if self.kind == "utc" or may_be_utc and self.rng.random() < 0.5:
            return f"{name}:{self.in_utc(moment)}"
        return f"{name};TZID={self.kind}:{moment:%Y%m%dT%H%M%S}"

    def span(self, start):
        hours = self.rng.choice([24, 24, 48, 120] if self.kind == "date" else [1, 2, 15, 24, 49])
        duration = f"DURATION:P{hours // 24}D" + (f"T{hours % 24}H" if hours % 24 else "")
        end = self.line("DTEND", start + timedelta(hours=hours))
        return [self.line("DTSTART", start), *self.rng.choice([[], [end], [end], [duration]])]

    def rule(self, start):
        rng = self.rng
        some_days = ",".join(rng.sample(WEEKDAYS, rng.randint(1, 3)))
        nth_day = f"{rng.choice([1, 2, 4, -1, -2])}{rng.choice(WEEKDAYS)}"
        parts = [
            "DAILY",
            f"DAILY;BYDAY={some_days}",
            "WEEKLY",
            f"WEEKLY;BYDAY={some_days};WKST={rng.choice(['MO', 'SU'])}",
            "MONTHLY",
            f"MONTHLY;BYDAY={nth_day}",
            f"MONTHLY;BYMONTHDAY={rng.choice([1, 15, 31])},{rng.choice([-1, -3, 28])}",
            f"MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS={rng.choice([1, 3, -1])}",
            "YEARLY",
            f"YEARLY;BYMONTH={rng.randint(1, 12)};BYDAY={nth_day}",
            f"YEARLY;BYYEARDAY={rng.choice([1, 100, 256, -1])}",
            f"YEARLY;BYWEEKNO={rng.choice([1, 20, 52])};BYDAY={some_days}",
        ]
        until = start + timedelta(days=rng.choice([0, 7, 14, 61, 365]))
        if self.kind in ("date", "floating"):
            until = self.line("", until).partition(":")[2]
        else:
            until = self.in_utc(until)
        end = rng.choice([f"COUNT={rng.randint(1, 12)}", f"UNTIL={until}"])
        return f"RRULE:FREQ={rng.choice(parts)};INTERVAL={rng.choice([1, 1, 2, 3])};{end}"

    def event(self, lines):
        return ["BEGIN:VEVENT", f"UID:{self.uid}", *lines, "END:VEVENT"]

    def lines(self):
        rng, start = self.rng, self.moment()
        main = self.span(start)
        if rng.random() < 0.25:
            return self.event(main + rng.choice([[], ["STATUS:CONFIRMED"], ["STATUS:CANCELLED"]]))
        main.append(self.rule(start))
        if rng.random() < 0.3:
            main.append(self.line("RDATE", self.moment()))
        starts = [event["DTSTART"].dt for event in occurrences(self.event(main))]
        changed = []
        for moment in rng.sample(starts, min(len(starts), rng.randint(0, 3))):
            if rng.random() < 0.5:
                main.append(self.line("EXDATE", moment, may_be_utc=True))
            else:
                moved = self.span(moment + timedelta(days=rng.randint(-3, 3)))
                status = rng.choice([[], [], ["STATUS:CANCELLED"]])
                changed += self.event([self.line("RECURRENCE-ID", moment, may_be_utc=True), *moved, *status])
        return self.event(main) + changed


def generate(seed):
    rng = random.Random(seed)
    # A file without any day is refused.
    lines = ["BEGIN:VEVENT", "UID:first", "DTSTART;VALUE=DATE:20260601", "END:VEVENT"]
    for uid in range(rng.randint(1, 3)):
        lines += Series(rng, uid).lines()
    return lines


def read_days(stint, address, files):
    with tempfile.TemporaryDirectory() as work:
        for seed, lines in files.items():
            Path(work, f"{seed}.ics").write_text("\r\n".join(["BEGIN:VCALENDAR", *lines, "END:VCALENDAR", ""]))
        text = "".join(f'[calendars.c{seed}]\nfile = "{seed}.ics"\n' for seed in files)
        Path(work, "all.toml").write_text(text)
        command = [stint, "--address", address, "--output", "json", "apply", "--dry-run", f"{work}/all.toml"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 2, done.stderr
    differences = json.loads(done.stdout)["differences"]
    return {int(one["name"][1:]): set(re.findall(r"\d{4}-\d\d-\d\d", one["text"])) for one in differences}


def main(stint, address, count="200", first_seed="1"):
    seeds = range(int(first_seed), int(first_seed) + int(count))
    wrong = days = 0
    for at in range(0, len(seeds), FILES_PER_APPLY):
        files = {seed: generate(seed) for seed in seeds[at : at + FILES_PER_APPLY]}
        found = read_days(stint, address, files)
        for seed, lines in files.items():
            expected = expected_days(lines)
            days += len(expected)
            if found[seed] != expected:
                wrong += 1
                print(f"seed {seed}: extra {sorted(found[seed] - expected)}, missing {sorted(expected - found[seed])}")
                print("\n".join(lines))
    print(f"calendars: {len(seeds)} files with {days} days, {wrong} differ")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
