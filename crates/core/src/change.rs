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
mod members;
mod notify;
mod offer;
mod pause;
mod refound;
mod remote_workers;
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

    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    fn execute(&mut self, command: Command, out: &mut Events) -> Answer {
        match command {
            Command::Tick => Ok(Reply::Ok),
            Command::Submit(job) => submit::submit(self, out, job),
            Command::SubmitAll(jobs) => batch::submit_all(self, out, jobs),
            Command::Cancel { job } => cancel::cancel(self, out, job),
            Command::Delete { job } => Ok(cancel::delete(self, out, job)),
            Command::Bulk(bulk) => bulk::apply(self, out, *bulk),
            Command::PauseQueue { action, by, reason } => {
                pause::pause(self, out, action, by, reason)
            }
            Command::ResumeQueue { action } => Ok(pause::resume(self, out, action)),
            Command::SetCapacity { worker, capacity } => {
                lease::set_capacity(self, out, worker, capacity)
            }
            Command::Drain { worker, limit } => lease::drain(self, out, worker, limit),
            Command::Resume { worker } => lease::resume(self, out, worker),
            Command::Register(registration) => lease::register(self, out, registration),
            Command::Offer(new) => offer::offer(self, out, *new),
            Command::ReportSaturation { worker, epoch, report } => {
                saturation::report(self, out, worker, epoch, report)
            }
            Command::Confirm { worker, epoch } => lease::confirm(self, out, worker, epoch),
            Command::Heartbeat { worker, epoch } => lease::heartbeat(self, worker, epoch),
            Command::Renew(workers) => lease::renew(self, workers),
            Command::Claim { worker, epoch, max } => claim::claim(self, out, worker, epoch, max),
            Command::AppendLines { worker, epoch, job, lease, first, lines } => {
                lines::append(self, out, (worker, epoch), (job, lease), first, lines)
            }
            Command::GiveToken { worker, epoch, job, lease, hash } => {
                family::give_token(self, worker, epoch, job, lease, hash)
            }
            Command::Finish { worker, epoch, runs } => {
                finish::finish(self, out, worker, epoch, runs)
            }
            Command::Leave { worker, epoch } => lease::leave(self, out, worker, epoch),
            Command::Expire { worker, epoch, renewal } => {
                lease::expire(self, out, worker, epoch, renewal)
            }
            Command::Disconnect(command) => disconnect::apply(self, out, command),
            Command::PutCron(new) => cron::put(self, out, *new),
            Command::DeleteCron { cron, undecided } => {
                cron::delete(self, out, &cron, undecided.as_deref())
            }
            Command::Fire(firings) => cron::fire(self, out, firings),
            Command::PauseCron { cron } => cron::pause(self, out, &cron, true),
            Command::ResumeCron { cron } => cron::pause(self, out, &cron, false),
            Command::RunCron { cron, job, id_sequence } => {
                cron::run(self, out, &cron, job, id_sequence)
            }
            Command::PutActionConfig(config) => action_config::put(self, out, config),
            Command::DeleteActionConfig { action } => action_config::delete(self, out, &action),
            Command::Declare(new) => declare::declare(self, out, *new),
            Command::Report { check, report, run } => check::report(self, out, &check, report, run),
            Command::ReportConditions(all) => conditions::report(self, out, all),
            Command::SetCheckSecret { check, hash } => check::set_secret(self, &check, hash),
            Command::TestNotifier { notifier, job, id_sequence } => {
                notify::test(self, out, &notifier, job, id_sequence)
            }
            Command::PutSettings(change) => settings::put(self, out, change),
            Command::Compact(step) => compaction::compact(self, out, *step),
            Command::Close { hash } => Ok(token::close(self, out, hash)),
            Command::ResetAdmin { hash } => token::reset_admin(self, out, hash),
            Command::Refound => Ok(refound::refound(self, out)),
            Command::CreateToken(new) => token::create(self, out, *new),
            Command::RevokeToken { id } => token::revoke(self, out, id),
            Command::Members(change) => members::apply(self, out, *change),
            Command::RemoteWorkers(change) => remote_workers::apply(self, out, *change),
            Command::RaiseLevel { to } => level::raise(self, to),
            #[cfg(feature = "next-level")]
            Command::Notch => Ok(level::notch(self)),
        }
    }
}
