//! Edits between all forms of a schedule whose jobs read only their date.

use stint_core::{Command, CronPolicy, Day, ExitCause, Level, Rerun, Timestamp, invariant};

use super::OLD_LEVEL;
use super::cluster::{Cluster, HOUR_MS};

/// Monday, 1 February 2027. No clock changes in that month.
const MONDAY: i32 = 20_850;

/// An expression, its zone and its `starts`.
type Form = (&'static str, &'static str, Option<&'static str>);

const STARTS: Option<&str> = Some("2027-02-01");

struct Billing {
    cluster: Cluster,
    /// The dates of the successes, in days since `MONDAY`.
    billed: Vec<i32>,
}

fn time(day: i32, hour: u64) -> Timestamp {
    Timestamp::from_ms((u64::try_from(MONDAY + day).unwrap() * 24 + hour) * HOUR_MS + 60_000)
}

impl Billing {
    fn new(level: Level) -> Self {
        let cluster = Cluster::new(level, time(-1, 5), "bill $STINT_SCHEDULED_DATE", false);
        Self { cluster, billed: Vec::new() }
    }

    fn put(&mut self, (text, zone, starts): Form, ends: Option<&str>) {
        let [starts, ends] = [starts, ends].map(|date| date.map(str::to_owned));
        let policy = CronPolicy { starts, ends, ..CronPolicy::default() };
        self.cluster.put_text(text.to_owned(), zone, policy, 0);
    }

    fn work(&mut self) {
        for _ in 0..100 {
            self.cluster.lead();
            let Some(job) = self.cluster.claim(1).pop() else { break };
            self.cluster.end(&job, ExitCause::Own, 0);
            self.billed.push(job.scheduled_time().day.0 - MONDAY);
        }
    }

    fn work_until(&mut self, end: Timestamp) {
        while let Some(due) = self.cluster.state.next_cron_due().filter(|at| *at <= end) {
            self.cluster.now = due.max(self.cluster.now);
            self.work();
        }
        self.cluster.now = end;
        self.cluster.ok(Command::Tick);
    }

    fn backfill(&mut self, days: [i32; 2]) {
        self.cluster.backfill(days.map(|day| Day(MONDAY + day)), false, Rerun::None, 1);
        self.work();
    }

    fn counts<const N: usize>(&self) -> [usize; N] {
        assert_eq!(invariant::check(&self.cluster.state), Ok(()));
        let count = |day| self.billed.iter().filter(|it| usize::try_from(**it) == Ok(day)).count();
        std::array::from_fn(count)
    }
}

#[test]
fn no_edit_loses_a_date() {
    let forms: [(Form, usize); 9] = [
        (("0 20 * * *", "UTC", None), 1),
        (("0 2 * * *", "Asia/Tokyo", None), 1),
        (("@every 1d", "America/Los_Angeles", None), 1),
        (("@every 1d", "Pacific/Auckland", None), 1),
        (("@every 1d", "America/Los_Angeles", STARTS), 1),
        (("@every 1d", "Pacific/Auckland", STARTS), 1),
        (("@every 1d", "UTC", STARTS), 1),
        (("0 6,10 * * *", "UTC", None), 2),
        (("0 18,20 * * *", "UTC", None), 2),
    ];
    let mut faults = Vec::new();
    for ((old, old_ticks), (new, new_ticks)) in
        forms.iter().flat_map(|old| forms.map(|new| (*old, new)))
    {
        // With several ticks on a date, times identify the periods, so only one zone's dates are comparable.
        let most = old_ticks.max(new_ticks);
        for hour in [3, 12, 22].into_iter().filter(|_| most == 1 || old.1 == new.1) {
            let mut billing = Billing::new(Level::NEWEST);
            billing.put(old, None);
            billing.work_until(time(2, hour));
            billing.put(new, None);
            billing.work_until(time(6, 0));
            for hole in billing.cluster.holes() {
                billing.cluster.backfill([hole.from, hole.to], true, Rerun::None, 1);
                billing.work();
            }
            let counts = billing.counts::<5>();
            if counts.iter().any(|count| *count == 0 || most == 1 && *count > 1) {
                faults.push(format!("{old:?} to {new:?} at {hour}: {counts:?}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_backfill_runs_the_dates_that_an_edit_has_added() {
    for (text, ends) in [("0 6 * * *", STARTS), ("0 6 * * MON", None)] {
        for is_slow in [false, true] {
            let mut billing = Billing::new(Level::NEWEST);
            billing.put((text, "UTC", None), ends);
            billing.work_until(time(2, 12));
            billing.put(("0 6 * * *", "UTC", None), None);
            billing.cluster.now = time(3, 6);
            billing.cluster.lead();
            if !is_slow {
                billing.work();
            }
            billing.backfill([0, 3]);
            billing.backfill([0, 3]);
            assert_eq!(billing.counts(), [1; 4], "{text}, slow {is_slow}");
        }
    }
}

#[test]
fn the_first_date_of_the_previous_level_is_not_repeated_after_an_edit() {
    let mut billing = Billing::new(OLD_LEVEL);
    billing.put(("0 6 * * *", "UTC", STARTS), None);
    billing.work_until(time(1, 12));
    billing.cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    billing.cluster.state_kind();
    billing.put(("0 22 * * *", "UTC", STARTS), None);
    billing.work_until(time(2, 23));
    billing.backfill([0, 2]);
    assert_eq!(billing.counts(), [1; 3]);
}
