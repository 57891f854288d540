//! The application state: cluster data, navigation and dialogs.
//!
//! It does no I/O. [`App::query`] says what to fetch, and [`App::take_operations`] which operations to run.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use stint_client::is_over;
use stint_client::v0::Job;

use crate::cells::{Row, View};
use crate::command::Command;
use crate::data::{ClusterData, Update};
use crate::filter::Filter;
use crate::limits;
use crate::operation::{CronName, Operation};
use crate::output::Output;
use crate::screen::{self, Tab};
use crate::steps::StepRow;

mod keys;
#[cfg(test)]
mod tests;

/// A modal element that receives all keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Dialog {
    Help,
    /// Asks the user to confirm an operation.
    Confirm(Operation),
    /// The filter or search text being typed after `/`.
    Typing(String),
}

/// The data that the current view needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) tab: Tab,
    pub(crate) filter: Filter,
    pub(crate) limit: u32,
    /// The job whose details are shown.
    pub(crate) job: Option<String>,
    /// The job whose output is followed.
    pub(crate) output: Option<String>,
}

/// The current wall-clock and monotonic time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub(crate) wall: SystemTime,
    pub(crate) steady: Instant,
}

impl Now {
    pub(crate) fn read() -> Self {
        Self { wall: SystemTime::now(), steady: Instant::now() }
    }
}

/// The complete state of the user interface.
#[derive(Debug, Clone)]
pub(crate) struct App {
    pub(crate) data: ClusterData,
    pub(crate) tab: Tab,
    pub(crate) views: BTreeMap<Tab, View>,
    /// How many workers to request.
    workers_limit: usize,
    pub(crate) limit: u32,
    /// The job whose details are shown, and their scroll position.
    pub(crate) job: Option<(String, usize)>,
    pub(crate) output: Option<Output>,
    pub(crate) dialog: Option<Dialog>,
    /// The status message, and when it was set.
    pub(crate) note: Option<(String, Instant)>,
    /// Whether the caller's role allows changes.
    pub(crate) may_change: bool,
    pub(crate) user: String,
    pub(crate) has_colours: bool,
    pub(crate) now: Now,
    /// The number of visible rows in the last frame.
    pub(crate) height: usize,
    pub(crate) should_quit: bool,
    confirmed: Vec<Operation>,
}

impl App {
    pub(crate) fn new(user: String, may_change: bool, has_colours: bool, now: Now) -> Self {
        Self {
            data: ClusterData::default(),
            tab: Tab::Jobs,
            views: BTreeMap::new(),
            workers_limit: limits::WORKERS_STEP,
            limit: limits::JOBS_STEP,
            job: None,
            output: None,
            dialog: None,
            note: None,
            may_change,
            user,
            has_colours,
            now,
            height: 1,
            should_quit: false,
            confirmed: Vec::new(),
        }
    }

    /// Advances the clock and expires the status message.
    pub(crate) fn tick(&mut self, now: Now) {
        self.now = now;
        let is_old = |at: &Instant| now.steady.duration_since(*at) > limits::NOTE_DURATION;
        if self.note.as_ref().is_some_and(|(_, at)| is_old(at)) {
            self.note = None;
        }
    }

    /// Applies an update from a background task.
    pub(crate) fn apply(&mut self, mut update: Update) {
        let now = self.now.steady;
        if let Update::Done(outcome) = update {
            let text = outcome.unwrap_or_else(|why| format!("failed: {why}"));
            self.note = Some((text, now));
            return;
        }
        // Output goes to its buffer, but the update still counts as a sign of life.
        if let Update::Lines(job, lines) = &mut update
            && let Some(output) = self.output_of(job)
        {
            output.take(std::mem::take(lines));
        } else if let Update::OutputEnded(job) = &update
            && let Some(output) = self.output_of(job)
        {
            output.has_ended = true;
        }
        if let Some(text) = self.data.take(update, now) {
            self.note = Some((text, now));
        }
    }

    /// Returns the output buffer if it belongs to this job.
    fn output_of(&mut self, job: &str) -> Option<&mut Output> {
        self.output.as_mut().filter(|output| output.job == job)
    }

    /// Returns the data that the current view needs.
    pub(crate) fn query(&self) -> Query {
        let view = self.view();
        let limit = if self.tab != Tab::Workers {
            self.limit
        } else if view.sort.is_some() || view.is_reversed || !view.filter.words().is_empty() {
            // Sorting and word filters are applied locally, so they need all workers.
            0
        } else {
            u32::try_from(self.workers_limit).unwrap_or(0)
        };
        Query {
            tab: self.tab,
            filter: view.filter,
            limit,
            job: self.job.as_ref().map(|(id, _)| id.clone()),
            output: self.output.as_ref().map(|output| output.job.clone()),
        }
    }

    /// Takes the confirmed operations that have not been started.
    pub(crate) fn take_operations(&mut self) -> Vec<Operation> {
        std::mem::take(&mut self.confirmed)
    }

    /// Returns the current tab's selection, sort order and filter.
    pub(crate) fn view(&self) -> View {
        self.views.get(&self.tab).cloned().unwrap_or_default()
    }

    pub(crate) fn view_mut(&mut self) -> &mut View {
        self.views.entry(self.tab).or_default()
    }

    /// Returns the current tab's rows, filtered and sorted.
    pub(crate) fn rows(&self) -> Vec<Row> {
        self.view().arrange(screen::rows(self.tab, &self.data, self.now.wall))
    }

    /// Returns the name or ID of the selected row.
    pub(crate) fn selection(&self) -> Option<String> {
        self.view().selection(&self.rows()).map(|row| row.key.clone())
    }

    /// Returns the job that job commands apply to.
    pub(crate) fn subject(&self) -> Option<String> {
        let output = self.output.as_ref().map(|output| output.job.clone());
        let job = || self.job.as_ref().map(|(id, _)| id.clone());
        let row = || (self.tab == Tab::Jobs).then(|| self.selection()).flatten();
        output.or_else(job).or_else(row)
    }

    fn subject_is(&self, fits: impl Fn(&Job) -> bool) -> bool {
        self.subject().is_some_and(|id| self.data.job(&id).is_some_and(fits))
    }

    /// Returns whether the subject is a waiting approval, or a run whose details show one.
    fn awaits_approval(&self) -> bool {
        let is_waiting = |row: &StepRow| {
            row.step.state == "waiting"
                && row.step.definition.as_ref().is_some_and(|it| it.kind == "approval")
        };
        self.subject_is(|job| {
            let detail = self.data.job.as_ref().filter(|detail| detail.job.id == job.id);
            job.wait_detail.as_ref().is_some_and(|wait| wait.kind == "approval")
                || detail.is_some_and(|detail| detail.steps.iter().any(is_waiting))
        })
    }

    /// Returns whether a command applies now. Commands that the cluster would refuse are not offered.
    pub(crate) fn offers(&self, command: Command) -> bool {
        let is_list = self.job.is_none() && self.output.is_none();
        let is_pausable = matches!(self.tab, Tab::Workers | Tab::Queues | Tab::Crons);
        match command {
            Command::Back => !is_list || !self.view().filter.is_empty(),
            Command::Open => is_list && self.tab != Tab::Cluster && self.selection().is_some(),
            Command::Output => self.output.is_none() && self.subject().is_some(),
            Command::Filter => self.output.is_some() || is_list && self.tab != Tab::Cluster,
            Command::NextMatch => {
                self.output.as_ref().is_some_and(|output| !output.words.is_empty())
            }
            Command::Cancel => {
                self.may_change
                    && self.subject_is(|job| {
                        (!is_over(job) || !job.retried_by_id.is_empty())
                            && !matches!(job.status.as_str(), "cancel_request" | "deleted")
                    })
            }
            Command::Delete => self.may_change && self.subject_is(|job| job.status != "deleted"),
            Command::Retry => {
                self.may_change
                    && self.subject_is(|job| {
                        let is_later =
                            job.wait_detail.as_ref().is_some_and(|it| it.kind == "not_due");
                        (is_over(job) || is_later) && job.status != "deleted" && job.step.is_empty()
                    })
            }
            Command::Approve | Command::Reject => self.may_change && self.awaits_approval(),
            Command::Resume => {
                let is_outermost_run = |job: &Job| job.role == "run" && job.step.is_empty();
                let has_failed = |job: &Job| matches!(job.status.as_str(), "error" | "cancel");
                self.may_change && self.subject_is(|job| is_outermost_run(job) && has_failed(job))
            }
            Command::Pause => {
                self.may_change && is_list && is_pausable && self.selection().is_some()
            }
            Command::Sort | Command::Reverse => is_list,
            Command::Quit
            | Command::Help
            | Command::NextTab
            | Command::PreviousTab
            | Command::Show(_)
            | Command::Up
            | Command::Down
            | Command::PageUp
            | Command::PageDown
            | Command::First
            | Command::Last => true,
        }
    }

    /// Returns the operation that `p` performs on the selected row.
    fn pause_operation(&self) -> Option<Operation> {
        let name = self.selection()?;
        let data = &self.data;
        match self.tab {
            Tab::Queues => {
                let queue = data.queues.iter().find(|queue| queue.action == name)?;
                Some(if queue.paused {
                    Operation::ResumeQueue(name)
                } else {
                    Operation::PauseQueue(name)
                })
            }
            Tab::Crons => {
                let cron = data.crons.iter().find(|cron| cron.id == name)?;
                let name = CronName { action: cron.action.clone(), name: cron.name.clone() };
                Some(if cron.is_paused {
                    Operation::ResumeCron(name)
                } else {
                    Operation::PauseCron(name)
                })
            }
            Tab::Workers => {
                let worker = data.workers.workers.iter().find(|worker| worker.id == name)?;
                Some(if worker.draining {
                    Operation::ResumeWorker(worker.into())
                } else {
                    Operation::Drain(worker.into())
                })
            }
            Tab::Jobs | Tab::Cluster => None,
        }
    }

    /// Returns the time since the last update, if it exceeds the limit.
    pub(crate) fn stale_for(&self) -> Option<std::time::Duration> {
        let updated_at = self.data.updated_at?;
        Some(self.now.steady.saturating_duration_since(updated_at))
            .filter(|length| *length > limits::STALE_AFTER)
    }
}
