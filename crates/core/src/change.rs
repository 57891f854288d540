//! Applies commands to the state, with one module for each kind of command.
//!
//! The modules never import each other in a cycle. A command changes its own job, and `consequence` then processes what
//! follows for other jobs, with the handlers in `cancellation` and `workflow`. All of them end jobs through `ending` and
//! `completion`, which only queue further consequences.

use crate::record::{Answer, Budget, Command, Events, OldRule, Outcome, Reply, Timestamp};
use crate::state::{Meter, State};

mod action_config;
mod advance;
mod alarm;
mod attempt;
mod backfill;
mod batch;
mod bulk;
mod calendar;
mod cancel;
mod cancellation;
mod check;
mod claim;
mod compaction;
mod completion;
mod conditions;
mod consequence;
mod correct;
mod cron;
mod debounce;
mod declare;
mod defaults;
mod dependants;
mod disconnect;
mod ending;
mod everywhere;
mod expansion;
mod expected;
mod failures;
mod family;
mod finish;
mod health;
mod hold;
mod late_start;
mod lease;
mod level;
mod lines;
mod loan;
mod maintenance;
mod members;
mod new_job;
mod notify;
mod offer;
mod ownership;
mod pause;
mod period;
mod progress;
mod quota;
mod recovery;
mod remote_workers;
mod retry;
mod rule;
mod saturation;
mod secret;
mod series;
mod settings;
mod submit;
mod team;
mod tick_expiry;
mod time;
mod token;
mod workflow;

impl State {
    /// Applies one committed command at the timestamp of its log entry.
    ///
    /// Only [`Command::ResetTime`] moves the clock back. Every command produces a reply or a refusal. A refused
    /// command changes nothing, but time still advances.
    pub fn apply(&mut self, at: Timestamp, command: Command) -> Outcome {
        self.apply_within(at, command, Budget::DEFAULT)
    }

    /// Like [`Self::apply`], with another budget. Tests use a small one to split the consequences of every command.
    pub fn apply_within(&mut self, at: Timestamp, mut command: Command, budget: Budget) -> Outcome {
        let claim = command.take_claim();
        let mut outcome = self.apply_one(at, command, budget);
        // The claim sees all that follows from the results, as if it had the next entry.
        if let Some(claim) = claim.filter(|_| outcome.reply.is_ok()) {
            let Outcome { reply, events } = self.apply_one(at, claim, budget);
            outcome.reply = outcome.reply.map(|it| it.with_claim(&reply));
            outcome.events.extend(events);
        }
        outcome
    }

    fn apply_one(&mut self, at: Timestamp, command: Command, budget: Budget) -> Outcome {
        self.meter = Meter::new((!self.level.replays(OldRule::NoBudget)).then_some(budget));
        let mut events = Events::new();
        let before = self.now;
        self.sequence += 1;
        advance::advance(self, at, &mut events);
        let previous_defaults = defaults::named_by(self, &command);
        let mut reply = self.execute(command, &mut events);
        defaults::follow_changes(self, &mut events, &previous_defaults);
        maintenance::follow_changes(self, &mut events);
        consequence::settle(self, &mut events);
        if backfill::start_jobs(self, &mut events) {
            consequence::settle(self, &mut events);
        }
        workflow::update_reply(self, &events, &mut reply);
        self.update_revision(&events);
        self.update_former_names(&events);
        health::forget_gone(self, &events);
        rule::wake_if_limit_freed(self, &mut events);
        // This must come after `wake_if_limit_freed`: the last job of a removed action may have freed a slot in a
        // shared limit.
        declare::retain::release(self, &events);
        self.update_reservations(before, &mut events);
        self.review_queue(&mut events);
        self.jobs.update_some();
        self.meter = Meter::default();
        Outcome { reply, events }
    }

    #[expect(clippy::too_many_lines, reason = "one arm per command")]
    fn execute(&mut self, command: Command, events: &mut Events) -> Answer {
        match command {
            Command::Tick => Ok(Reply::Ok),
            Command::Submit(job) => submit::submit(self, events, job),
            Command::SubmitAll(jobs) => batch::submit_all(self, events, jobs),
            Command::Correct { job, parameters } => correct::correct(self, events, job, parameters),
            Command::Update { job, defaulted, .. } if defaulted.iter().next().is_some() => {
                defaults::follow(self, events, job, defaulted)
            }
            Command::Update { job, parameters, at, delay, replaces, key, defaulted: _ } => {
                let at = delay.map(|delay| self.now.plus(delay)).or(at);
                correct::update_once(self, events, job, parameters, at, replaces, key)
            }
            Command::Cancel { job } => cancel::cancel(self, events, job),
            Command::ForceCancel { job } => cancel::force(self, events, job),
            Command::EndWaits(jobs) => workflow::wait::end(self, events, &jobs),
            Command::ReportFullTeams(teams) => Ok(quota::report_full_teams(self, &teams)),
            Command::Decide { job, decision } => {
                workflow::approval::decide(self, events, job, *decision)
            }
            Command::Delete { job } => Ok(cancel::delete(self, events, job)),
            Command::Bulk(bulk) => bulk::apply(self, events, *bulk),
            Command::PauseQueue { action, by, reason } => {
                pause::pause(self, events, action, by, reason)
            }
            Command::ResumeQueue { action } => Ok(pause::resume(self, events, action)),
            Command::StartMaintenance(new) => maintenance::start(self, events, *new),
            Command::EndMaintenance { id } => Ok(maintenance::end(self, events, id)),
            Command::SetCapacity { worker, capacity } => {
                lease::set_capacity(self, events, worker, capacity)
            }
            Command::Drain { worker, limit } => lease::drain(self, events, worker, limit),
            Command::Resume { worker } => lease::resume(self, events, worker),
            Command::Register(registration) => lease::register(self, events, registration),
            Command::Offer(new) => offer::offer(self, events, *new),
            Command::ReportSaturation { worker, epoch, report } => {
                saturation::report(self, events, worker, epoch, report)
            }
            Command::Confirm { worker, epoch } => lease::confirm(self, events, worker, epoch),
            Command::Heartbeat { worker, epoch } => lease::heartbeat(self, worker, epoch),
            Command::Renew(workers) => lease::renew(self, workers),
            Command::Claim { worker, epoch, scope } => {
                claim::claim(self, events, worker, epoch, &scope)
            }
            Command::AppendLines { worker, epoch, job, lease, first, lines } => {
                let new = crate::record::NewLines { first, lines };
                lines::append(self, events, worker, epoch, job, lease, new)
            }
            Command::ReportProgress { worker, epoch, job, lease, progress } => {
                progress::report(self, events, worker, epoch, job, lease, progress)
            }
            Command::ReportLateStart { worker, epoch, job, lease } => {
                late_start::report(self, worker, epoch, job, lease)
            }
            Command::GiveToken { worker, epoch, job, lease, hash, submits } => {
                family::give_token(self, worker, epoch, job, lease, hash, submits)
            }
            Command::NumberChildren { run, submissions } => {
                family::number_children(self, run, &submissions)
            }
            Command::ReportWaits(waits) => loan::report(self, events, waits),
            Command::Finish { worker, epoch, runs, .. } => {
                finish::finish(self, events, worker, epoch, runs)
            }
            Command::Leave { worker, epoch } => lease::leave(self, events, worker, epoch),
            Command::Expire { worker, epoch, renewal } => {
                lease::expire(self, events, worker, epoch, renewal)
            }
            Command::Disconnect(command) => disconnect::apply(self, events, command),
            Command::PutCron(new) => {
                quota::check_cron(self, &new)?;
                cron::put(self, events, *new)
            }
            Command::DeleteCron { cron, undecided } => {
                cron::delete(self, events, &cron, undecided.as_deref())
            }
            Command::Fire(firings) => cron::fire(self, events, firings),
            Command::PauseCron { cron } => cron::pause(self, events, &cron, true),
            Command::ResumeCron { cron } => cron::pause(self, events, &cron, false),
            Command::RunCron { cron, job, id_sequence, options } => {
                cron::run(self, events, &cron, job, id_sequence, options.as_deref())
            }
            Command::Backfill(change) => backfill::apply(self, events, *change),
            Command::PutActionConfig(config) => {
                quota::check_config(self, &config)?;
                action_config::put(self, events, config)
            }
            Command::DeleteActionConfig { action } => action_config::delete(self, events, &action),
            Command::Declare(new) => declare::declare(self, events, *new),
            Command::Report { check, report, run } => {
                check::report(self, events, &check, report, run)
            }
            Command::ReportConditions(all) => conditions::report(self, events, all),
            Command::SetCheckSecret { check, hash } => check::set_secret(self, &check, hash),
            Command::TestNotifier { notifier, job, id_sequence } => {
                notify::test(self, events, &notifier, job, id_sequence)
            }
            Command::PutSettings(change) => settings::put(self, events, change),
            Command::Compact(step) => compaction::compact(self, events, *step),
            Command::Close { hash } => Ok(token::close(self, events, hash)),
            Command::ResetAdmin { hash } => token::reset_admin(self, events, hash),
            Command::ResetAfterRecovery => Ok(recovery::reset_after_recovery(self, events)),
            Command::ResetTime(reset) => time::reset(self, events, &reset),
            Command::RedateJobs(jobs) => time::redate(self, events, jobs),
            Command::CreateToken(new) => token::create(self, events, *new),
            Command::RevokeToken { id } => token::revoke(self, events, id),
            Command::Secrets(change) => secret::apply(self, events, *change),
            Command::Members(change) => members::apply(self, events, *change),
            Command::RemoteWorkers(change) => remote_workers::apply(self, events, *change),
            Command::RaiseLevel { to } => level::raise(self, events, to),
        }
    }
}
