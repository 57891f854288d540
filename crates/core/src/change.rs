//! Applies commands to the state, with one module for each kind of command.

use crate::record::{Answer, Command, Events, Outcome, Reply, Timestamp};
use crate::state::State;

mod action_config;
mod advance;
mod alarm;
mod batch;
mod bulk;
mod calendar;
mod cancel;
mod check;
mod claim;
mod compaction;
mod conditions;
mod cron;
mod declare;
mod disconnect;
mod expected;
mod family;
mod finish;
mod health;
mod lease;
mod level;
mod lines;
mod machines;
mod members;
mod notify;
mod offer;
mod pause;
mod refound;
mod rule;
mod saturation;
mod settings;
mod submit;
mod token;

impl State {
    /// Applies one committed command at the timestamp of its log entry.
    ///
    /// The clock never moves backwards. Every command produces a reply or a refusal. A refused command
    /// changes nothing, but time still advances.
    pub fn apply(&mut self, at: Timestamp, command: Command) -> Outcome {
        let mut events = Events::new();
        let before = self.now;
        self.sequence += 1;
        advance::advance(self, at, &mut events);
        let reply = self.execute(command, &mut events);
        self.update_revision(&events);
        health::forget_gone(self, &events);
        rule::wake_if_limit_freed(self, &mut events);
        // This must come after `wake_if_limit_freed`: the last job of a removed action may have freed a slot in a
        // shared limit.
        declare::retain::release(self, &events);
        self.update_reservations(before, &mut events);
        Outcome { reply, events }
    }

    fn execute(&mut self, command: Command, t: &mut Events) -> Answer {
        match command {
            Command::Tick => Ok(Reply::Ok),
            Command::Submit(job) => submit::submit(self, t, job),
            Command::SubmitAll(jobs) => batch::submit_all(self, t, jobs),
            Command::Cancel { job } => cancel::cancel(self, t, job),
            Command::Delete { job } => Ok(cancel::delete(self, t, job)),
            Command::Bulk(bulk) => bulk::apply(self, t, *bulk),
            Command::PauseQueue { action, by, reason } => {
                pause::pause(self, t, action, (by, reason))
            }
            Command::ResumeQueue { action } => Ok(pause::resume(self, t, action)),
            Command::SetCapacity { worker, capacity } => {
                lease::set_capacity(self, t, worker, capacity)
            }
            Command::Drain { worker, limit } => lease::drain(self, t, worker, limit),
            Command::Resume { worker } => lease::resume(self, t, worker),
            Command::Register(registration) => lease::register(self, t, registration),
            Command::Offer(new) => offer::offer(self, t, *new),
            Command::ReportSaturation { worker, epoch, report } => {
                saturation::report(self, t, worker, epoch, report)
            }
            Command::Confirm { worker, epoch } => lease::confirm(self, t, worker, epoch),
            Command::Heartbeat { worker, epoch } => lease::heartbeat(self, worker, epoch),
            Command::Renew(workers) => lease::renew(self, workers),
            Command::Claim { worker, epoch, max } => claim::claim(self, t, worker, epoch, max),
            Command::AppendLines { worker, epoch, job, lease, first, lines } => {
                lines::append(self, t, (worker, epoch), (job, lease), first, lines)
            }
            Command::GiveToken { worker, epoch, job, lease, hash } => {
                family::give_token(self, (worker, epoch), (job, lease), hash)
            }
            Command::Finish { worker, epoch, runs } => finish::finish(self, t, worker, epoch, runs),
            Command::Leave { worker, epoch } => lease::leave(self, t, worker, epoch),
            Command::Expire { worker, epoch, renewal } => {
                lease::expire(self, t, worker, epoch, renewal)
            }
            Command::Disconnect(command) => disconnect::apply(self, t, command),
            Command::PutCron(new) => cron::put(self, t, *new),
            Command::DeleteCron { cron, undecided } => {
                cron::delete(self, t, &cron, undecided.as_deref())
            }
            Command::Fire(firings) => cron::fire(self, t, firings),
            Command::PauseCron { cron } => cron::pause(self, t, &cron, true),
            Command::ResumeCron { cron } => cron::pause(self, t, &cron, false),
            Command::RunCron { cron, job, drawn } => cron::run(self, t, &cron, (job, drawn)),
            Command::PutActionConfig(config) => action_config::put(self, t, config),
            Command::DeleteActionConfig { action } => action_config::delete(self, t, &action),
            Command::Declare(new) => declare::declare(self, t, *new),
            Command::Report { check, report, run } => check::report(self, t, &check, report, run),
            Command::ReportConditions(all) => conditions::report(self, t, all),
            Command::SetCheckSecret { check, hash } => check::set_secret(self, &check, hash),
            Command::TestNotifier { notifier, job, drawn } => {
                notify::test(self, t, &notifier, (job, drawn))
            }
            Command::PutSettings(change) => settings::put(self, t, change),
            Command::Compact(step) => compaction::compact(self, t, *step),
            Command::Close { hash } => Ok(token::close(self, t, hash)),
            Command::ResetAdmin { hash } => token::reset_admin(self, t, hash),
            Command::Refound => Ok(refound::refound(self, t)),
            Command::CreateToken(new) => token::create(self, t, *new),
            Command::RevokeToken { id } => token::revoke(self, t, id),
            Command::Members(change) => members::apply(self, t, *change),
            Command::Machines(change) => machines::apply(self, t, *change),
            Command::RaiseLevel { to } => level::raise(self, to),
            #[cfg(feature = "next-level")]
            Command::Notch => Ok(level::notch(self)),
        }
    }
}
