//! Generates wrong clocks, and the reset of log time after them.

use stint_core::{Command, Cron, CronReset, Passed, Span, TickRange, TimeReset, Timestamp, limits};

use super::Generator;

impl Generator<'_> {
    /// Lets anything happen while the clocks are ahead, and then moves log time back.
    pub(super) fn reset_time(&mut self) {
        let right = self.now() - self.one_of(&[0, 0, 0, 300, 20_000]);
        if !self.has_fresh_names {
            self.wait(self.one_of(&[50, 3_000, self.long_time()]));
            for _ in 0..self.index(8) {
                self.some_move()(self);
            }
        }
        let from = Timestamp::from_ms(self.now() - u64::from(self.is_faulty(10)));
        let to = Timestamp::from_ms(right + self.below(40));
        let ahead = self.state().crons().filter(|cron| cron.is_ahead_of(to));
        let crons = ahead.map(|cron| self.cron_reset(cron, to)).collect();
        self.propose(Command::ResetTime(Box::new(TimeReset { from, to, crons })));
        self.cluster.clock = to.as_ms();
        let early = self.cluster.ended.iter().rev().take(limits::COMPACTED_PER_ENTRY_MAX);
        let early = early.filter(|job| job.last_updated > to);
        self.propose(Command::RedateJobs(early.map(|job| job.id).collect()));
    }

    /// Computes a cron's part of a reset from its live and finished jobs, as the proposer does.
    fn cron_reset(&self, cron: &Cron, to: Timestamp) -> CronReset {
        let mut fired = Vec::new();
        if cron.history.counts.fired > 0 {
            let links =
                self.state().jobs().chain(&self.cluster.ended).filter_map(|job| job.extra().cron);
            let ticks = links.filter(|link| link.id == cron.id).filter_map(|link| link.tick);
            fired.extend(ticks.map(|tick| TickRange { first: tick, last: tick }));
        }
        CronReset {
            generation: cron.generation,
            fired: cron.history.counts.fired + u64::from(self.is_faulty(20)),
            next_run: Some(to.plus(Span::from_ms(1 + self.below(50)))),
            skipped: cron.record_around(to).map(|record| Passed { last: record.first, count: 1 }),
            fired_early: cron.fired_after(to, &fired),
        }
    }
}
