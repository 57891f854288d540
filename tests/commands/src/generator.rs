//! Generates a history, one step at a time.
//!
//! A step moves the clock and makes one move: a command, or a short sequence that independent commands would rarely
//! form. It selects jobs and workers by their role in the current state, and has its own random numbers. So a history
//! stays meaningful when steps are left out, which is how a failure is shrunk.
//!
//! The generator proposes only what a gateway, a worker or a leader can propose, so every failure is a bug.

mod access;
mod actions;
mod crons;
mod crowds;
mod declarations;
mod jobs;
mod maintenance;
mod renames;
mod rules;
mod runs;
mod time;
mod values;
mod wind_down;
mod workers;
mod workflows;

use std::cell::RefCell;

use stint_core::{Command, Level, NewJob, Overlap, State, Timestamp};
use stint_test_rng::Rng;

pub(crate) use self::actions::PROCESSES;
use crate::cluster::Cluster;
use crate::plan::{Feature, Plan};
use crate::work;

/// The [`Cluster::load`] after which a history makes no further moves, so that a seed takes seconds.
const LOAD_MAX: usize = 100 << 20;

const DAY_MS: u64 = 86_400_000;

type Move = fn(&mut Generator<'_>);

/// Each move with its weight, and the feature that enables it.
const MOVES: &[(u64, Feature, Move)] = &[
    (3, Feature::Jobs, |it| it.propose(Command::Tick)),
    (2, Feature::Jobs, |it| it.cluster.finish_pending_work(2 * LOAD_MAX)),
    (20, Feature::Jobs, |it| it.submit()),
    (3, Feature::Jobs, |it| it.submit_again()),
    (20, Feature::Jobs, |it| it.claim()),
    (16, Feature::Jobs, |it| it.finish()),
    (6, Feature::Jobs, |it| it.update_worker()),
    (2, Feature::Jobs, |it| it.start_some_worker()),
    (4, Feature::Jobs, |it| it.cluster.query(it.below(u64::MAX))),
    (1, Feature::Jumps, |it| it.outage()),
    (2, Feature::BusyOutages, |it| it.busy_outage()),
    (2, Feature::TimeResets, |it| it.reset_time()),
    (3, Feature::Upgrades, |it| it.raise_level()),
    (8, Feature::Families, |it| it.submit_child()),
    (3, Feature::Families, |it| it.grow_family()),
    (2, Feature::Families, |it| it.give_token()),
    (3, Feature::Batches, |it| it.submit_child_again()),
    (4, Feature::Limits, |it| it.wait_for_jobs()),
    (2, Feature::Teams, |it| it.wait_for_jobs()),
    (2, Feature::Workflows, |it| it.wait_for_jobs()),
    (10, Feature::Cancels, |it| it.cancel()),
    (5, Feature::Retries, |it| it.retry()),
    (7, Feature::Losses, |it| it.lose_worker()),
    (3, Feature::Losses, |it| it.return_worker()),
    (3, Feature::Disconnects, |it| it.disconnect()),
    (5, Feature::Pauses, |it| it.pause()),
    (5, Feature::Maintenance, |it| it.change_maintenance()),
    (5, Feature::Output, |it| it.append_lines()),
    (6, Feature::Crons, |it| it.change_cron()),
    (8, Feature::Crons, |it| it.fire()),
    (3, Feature::Configs, |it| it.configure_action()),
    (5, Feature::Declarations, |it| it.declare_something()),
    (8, Feature::Renames, |it| it.rename()),
    (2, Feature::Retention, |it| it.put_settings()),
    (2, Feature::Retention, |it| it.compact()),
    (4, Feature::Tokens, |it| it.change_tokens()),
    (5, Feature::Members, |it| it.change_members()),
    (4, Feature::Batches, |it| it.submit_batch()),
    (3, Feature::Workflows, |it| it.declare_workflows()),
    (6, Feature::LargeRuns, |it| it.run_new_workflow()),
    (12, Feature::LargeActions, |it| it.use_new_action()),
    (2, Feature::LargeActions, |it| it.start_large_workers()),
    (4, Feature::Workflows, |it| it.resume_run()),
    (4, Feature::Workflows, |it| it.decide()),
    (12, Feature::Workflows, |it| it.work(2)),
    (3, Feature::Limits, |it| it.change_limits()),
    (6, Feature::Prefetch, |it| it.claim_series()),
    (3, Feature::Alerts, |it| it.use_notifiers()),
    (4, Feature::ChangingAlerts, |it| it.change_alerts()),
    (4, Feature::ChangingAlerts, |it| it.report_health()),
    (3, Feature::Teams, |it| it.change_teams()),
    (3, Feature::Secrets, |it| it.change_secrets()),
    (4, Feature::RemoteWorkers, |it| it.change_remote_workers()),
    (4, Feature::Reports, |it| it.report()),
    (5, Feature::Backfills, |it| it.backfill()),
    (8, Feature::Crowds, |it| it.crowd()),
];

pub(crate) struct Generator<'a> {
    plan: &'a Plan,
    cluster: &'a mut Cluster,
    /// In a cell, so that a function that reads the state can draw numbers.
    rng: RefCell<Rng>,
    /// The share of this step's strings and lists that are at their limit, in eighths.
    stretch: u64,
    /// Whether names are new each time, so that a repeated move fills a table.
    has_fresh_names: bool,
    /// A time from which most new jobs expire, so that many timers are due at once.
    common_expiry: Option<Timestamp>,
    /// The earlier submissions, for sending them again.
    submitted: Vec<NewJob>,
}

/// Plays the given steps of a plan on a cluster, and then lets all jobs finish.
pub(crate) fn play(plan: &Plan, steps: &[u64], cluster: &mut Cluster) {
    let mut generator = Generator::new(plan, cluster, u64::MAX);
    generator.set_up();
    for step in steps {
        if generator.cluster.load < LOAD_MAX {
            generator.step(*step);
        }
    }
    finish(plan, cluster);
}

/// Lets all jobs finish, and checks the whole history.
pub(crate) fn finish(plan: &Plan, cluster: &mut Cluster) {
    cluster.back_up_and_restore();
    Generator::new(plan, cluster, u64::MAX - 1).wind_down();
    cluster.finish();
}

impl<'a> Generator<'a> {
    fn new(plan: &'a Plan, cluster: &'a mut Cluster, case: u64) -> Self {
        Self {
            plan,
            cluster,
            rng: RefCell::new(Rng::for_case(plan.seed, case)),
            stretch: 0,
            has_fresh_names: false,
            common_expiry: None,
            submitted: Vec::new(),
        }
    }

    /// Starts workers and declares the basics, so that a short history is not all refusals.
    fn set_up(&mut self) {
        self.propose(Command::RaiseLevel { to: self.plan.first_level });
        for number in 1..=2 {
            self.start_worker(values::worker_id(number));
        }
        if self.has(Feature::Workflows) {
            self.declare_workflows();
        }
        if self.has(Feature::Alerts) {
            self.use_notifiers();
        }
    }

    /// Finishes the work that is due. Returns `false` if there is too much for one seed, which then makes no further move.
    fn settle(&mut self) -> bool {
        self.propose(Command::Tick);
        self.cluster.finish_pending_work(2 * LOAD_MAX);
        !work::is_pending(self.state())
    }

    fn step(&mut self, number: u64) {
        self.rng = RefCell::new(Rng::for_case(self.plan.seed, number));
        self.stretch = if self.has(Feature::Extremes) { self.one_of(&[0, 1, 2, 5]) } else { 0 };
        self.move_clock();
        if number >= self.plan.steps() / 2 && !self.is_at(self.plan.last_level) {
            self.propose(Command::RaiseLevel { to: self.plan.last_level });
        }
        self.some_move()(self);
        if self.one_in(30) {
            self.cluster.checkpoint();
        }
    }

    fn some_move(&self) -> Move {
        let enabled = MOVES.iter().filter(|(_, feature, _)| self.has(*feature));
        let table: Vec<_> = enabled.map(|(weight, _, make)| (*weight, *make)).collect();
        self.rng.borrow_mut().weighted(&table)
    }

    /// Changes the leader's clock. A new leader's clock may be behind, and any clock may jump.
    fn move_clock(&mut self) {
        let clock = self.cluster.clock;
        let next = [self.state().next_deadline(), self.state().next_cron_due()];
        let next = next.into_iter().flatten().min().map_or(clock, Timestamp::as_ms);
        self.cluster.clock = match self.below(100) {
            0..25 => clock,
            70..78 => next.clamp(clock, clock + 60_000),
            80..88 => clock - self.below(2_000),
            90..98 => clock.max(self.now()) + self.below(5_000),
            98 if self.has(Feature::Jumps) => clock + self.long_time(),
            99 if self.has(Feature::Jumps) => clock - 3_600_000,
            _ => clock + self.below(100),
        };
    }

    fn long_time(&self) -> u64 {
        self.one_of(&[60_000, 3_600_000, 8 * DAY_MS, 400 * DAY_MS])
    }

    fn wait(&mut self, ms: u64) {
        self.cluster.clock = self.now() + ms;
    }

    fn raise_level(&mut self) {
        let to = self.state().level().get() + self.one_of(&[0, 1, 1, 2]);
        self.propose(Command::RaiseLevel { to: Level::new(to).min(self.plan.last_level) });
    }

    #[expect(clippy::needless_pass_by_value, reason = "callers build the command in place")]
    fn propose(&mut self, command: Command) {
        if self.plan.scale != crate::plan::Scale::Modeled || !self.may_block(&command) {
            self.cluster.propose(&command);
        }
    }

    /// Checks whether `overlap` may make the command's job wait for another, which the naive model cannot follow.
    fn may_block(&self, command: &Command) -> bool {
        let Command::RunCron { cron, .. } = command else { return false };
        let overlap = self.state().cron(cron).map(|it| it.policy.overlap);
        self.is_at(Level::new(9)) && !matches!(overlap, None | Some(Overlap::Allow | Overlap::Auto))
    }

    fn state(&self) -> &State {
        &self.cluster.state
    }

    /// Returns the log time that the next entry will have.
    fn now(&self) -> u64 {
        self.cluster.clock.max(self.state().now().as_ms())
    }

    fn has(&self, feature: Feature) -> bool {
        self.plan.has(feature)
    }

    fn is_at(&self, level: Level) -> bool {
        self.state().level() >= level
    }
}
