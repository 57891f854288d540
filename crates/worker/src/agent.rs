//! The worker's event loop.
//!
//! The agent starts jobs from applied log entries, never from the response to a claim, because a response can
//! be lost. After each event it checks everything that may be due, so the order of events does not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Exit, LeaseId, WorkerId};
use stint_declare::Action;
use stint_work::{Cluster, Error, Update, Want};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::Instant;

use crate::config::Config;
use crate::inventory::Inventory;
use crate::limits::{ENDED_MAX, LEFTOVER_PAUSE, PAUSE_MIN};
use crate::proc::Mark;
use crate::run::{Context, sleep_until};

mod answers;
mod declared;
mod disconnect;
mod farewell;
pub(crate) mod handover;
mod life;
mod load;
mod offer;
mod profile;
mod work;

use answers::Answer;
use declared::{Declared, Looked};
use disconnect::Disconnects;
use farewell::Farewell;
use handover::Upgrade;
use life::{Arrival, Life, Renewal};
use load::{Load, LoadEvent};
use offer::Untold;
use profile::{Findings, Inspected};

/// The state of the worker's event loop.
pub(crate) struct Agent {
    me: WorkerId,
    config: Config,
    configs: watch::Receiver<Config>,
    actions: BTreeMap<String, Arc<Action>>,
    /// The actions from before the last reload. Their jobs can still be claimed until the cluster has the new
    /// offer. A declared action comes with the rule that it was accepted under.
    former_actions: BTreeMap<String, (Arc<Action>, Option<crate::Rule>)>,
    /// The actions that are declared for the whole cluster.
    declared: Declared,
    untold: Untold,
    findings: Findings,
    context: Context,
    heard: mpsc::Receiver<Update>,
    shutdown: oneshot::Receiver<()>,

    life: Life,
    /// The epoch that ended most recently.
    last_epoch: Option<Epoch>,
    arrival: Option<Arrival>,
    renewal: Renewal,
    disconnects: Disconnects,
    inventory: Inventory,
    load: Load,
    runs: JoinSet<Option<Exit>>,
    /// The highest lease ID seen. IDs only grow, so a claim at or below it is a duplicate.
    last_lease: LeaseId,
    /// The request for work that the dispatcher has not answered yet.
    wanted: Option<Want>,
    /// The number of jobs that the dispatcher has just offered.
    offered: Option<u32>,

    proposals: JoinSet<Answer>,
    in_flight: InFlight,
    /// After a failed proposal, only renewals are proposed until this time.
    paused_until: Option<Instant>,
    pause: Duration,

    /// Finished runs that may have left processes behind.
    ended_marks: BTreeSet<Mark>,
    /// At most one search for processes to kill.
    searches: JoinSet<Searched>,
    search_at: Instant,
    /// The pause after the next search that finds processes.
    search_pause: Duration,
    /// When leftover processes were last logged. A search that finds none resets it.
    search_told_at: Option<Instant>,

    upgrade: Upgrade,
    farewell: Option<Farewell>,
    /// When the drain deadline passes and the remaining runs are stopped.
    drained_at: Option<Instant>,
    /// The fatal error that stops the worker.
    stopped: Option<Error>,
}

/// The unanswered proposals of this epoch.
#[derive(Debug, Default)]
struct InFlight {
    /// A `Register`, `Confirm` or `Leave` command.
    is_life: bool,
    renewals: usize,
    is_claim: bool,
    is_finish: bool,
}

/// The scope of a search for processes to kill.
#[derive(Debug)]
enum Search {
    /// The processes of every run that has a record.
    Leftovers,
    /// The processes that these finished runs left behind.
    Escaped(BTreeSet<Mark>),
}

/// The result of a search.
#[derive(Debug)]
struct Searched {
    search: Search,
    /// The number of processes found and sent SIGKILL.
    found: io::Result<usize>,
    took: Duration,
}

/// An event that wakes the agent.
enum Wake {
    Heard(Vec<Update>),
    Answered(Answer),
    RunEnded(Id, Result<Option<Exit>, JoinError>),
    Searched(Searched),
    Looked(Option<Looked>),
    Inspected(Inspected),
    Load(LoadEvent),
    LeaseLapsed,
    Handover(handover::Event),
    ShutdownAsked,
    Reconfigured,
    TimerDue,
}

impl Agent {
    pub(crate) fn new(
        context: Context,
        heard: mpsc::Receiver<Update>,
        mut configs: watch::Receiver<Config>,
        shutdown: oneshot::Receiver<()>,
    ) -> Self {
        let config = configs.borrow_and_update().clone();
        Self {
            me: context.cluster.me(),
            actions: shared(&config.actions),
            former_actions: BTreeMap::new(),
            declared: Declared::unseen(),
            untold: Untold::default(),
            findings: Findings::new(&config, context.cluster.host().is_none()),
            load: Load::new(&config),
            disconnects: Disconnects::new(&config, context.cluster.host().is_none()),
            config,
            configs,
            heard,
            context,
            shutdown,
            life: Life::Settling,
            last_epoch: None,
            arrival: None,
            renewal: Renewal::new(),
            inventory: Inventory::default(),
            runs: JoinSet::new(),
            last_lease: LeaseId::default(),
            wanted: None,
            offered: None,
            proposals: JoinSet::new(),
            in_flight: InFlight::default(),
            paused_until: None,
            pause: PAUSE_MIN,
            ended_marks: BTreeSet::new(),
            searches: JoinSet::new(),
            search_at: Instant::now(),
            search_pause: LEFTOVER_PAUSE,
            search_told_at: None,
            upgrade: Upgrade::new(),
            farewell: None,
            drained_at: None,
            stopped: None,
        }
    }

    /// Runs the loop until shutdown or a fatal error.
    pub(crate) async fn work(mut self) -> Result<(), Error> {
        loop {
            self.act(Instant::now());
            if self.is_done(Instant::now()) {
                break;
            }
            if let Some(outgoing) = self.hand_over(Instant::now()) {
                self.release(outgoing).await;
                break;
            }
            let wake = self.next_wake().await;
            self.hear(wake);
        }
        self.context.lease.end();
        self.proposals.shutdown().await;
        self.runs.shutdown().await;
        self.searches.shutdown().await;
        self.leave_if_revoked().await;
        self.stopped.take().map_or(Ok(()), Err)
    }

    fn cluster(&self) -> &Cluster {
        &self.context.cluster
    }

    /// Waits for the next event. Other ready events stay pending.
    async fn next_wake(&mut self) -> Wake {
        let (timer, mut news) = (self.next_timer(), Vec::new());
        let reads_news = self.stopped.is_none() && self.upgrade.knows_its_actions();
        tokio::select! {
            () = self.context.lease.lapsed() => Wake::LeaseLapsed,
            _ = self.heard.recv_many(&mut news, ENDED_MAX), if reads_news => Wake::Heard(news),
            Some(ended) = self.runs.join_next_with_id() => match ended {
                Ok((task, exit)) => Wake::RunEnded(task, Ok(exit)),
                Err(error) => Wake::RunEnded(error.id(), Err(error)),
            },
            answer = next(&mut self.proposals) => Wake::Answered(answer),
            searched = next(&mut self.searches) => Wake::Searched(searched),
            looked = next(self.declared.looks()) => Wake::Looked(looked),
            inspected = next(&mut self.findings.inspections) => Wake::Inspected(inspected),
            event = next(&mut self.load.tasks) => Wake::Load(event),
            event = self.upgrade.next() => Wake::Handover(event),
            _ = &mut self.shutdown, if self.farewell.is_none() => Wake::ShutdownAsked,
            Ok(()) = self.configs.changed() => Wake::Reconfigured,
            () = sleep_until(timer) => Wake::TimerDue,
        }
    }

    fn hear(&mut self, wake: Wake) {
        match wake {
            Wake::Heard(news) if news.is_empty() => self.hear_stop(Error::ReplicaStopped),
            Wake::Heard(news) => news.into_iter().for_each(|news| self.hear_news(news)),
            Wake::Answered(answer) => self.hear_answer(answer),
            Wake::RunEnded(task, result) => self.hear_end(task, result),
            Wake::Searched(searched) => self.hear_search(searched),
            Wake::Looked(looked) => self.hear_look(looked),
            Wake::Inspected(inspected) => self.hear_inspection(inspected),
            Wake::Load(event) => self.load.handle(event),
            Wake::LeaseLapsed => self.check_lease(),
            Wake::Handover(event) => self.hear_of_handover(event),
            Wake::ShutdownAsked => self.begin_farewell(),
            Wake::Reconfigured => self.reconfigure(),
            Wake::TimerDue => {}
        }
    }

    /// Handles a fatal error, after which no more updates arrive.
    fn hear_stop(&mut self, error: Error) {
        if self.stopped.is_none() {
            self.end_life(&error.to_string());
            self.stopped = Some(error);
        }
    }

    /// Does everything that is due.
    fn act(&mut self, now: Instant) {
        if self.paused_until.is_some_and(|until| until <= now) {
            self.paused_until = None;
        }
        self.search(now);
        self.live(now);
        self.enforce_timeouts(now);
        self.end_drain(now);
        self.report();
        self.look(now);
        self.inspect(now);
        self.confirm_adoption();
        self.offer();
        self.watch_load(now);
        self.claim(now);
        self.leave(now);
    }

    /// Returns the earliest time at which the agent must wake without an event.
    fn next_timer(&self) -> Option<Instant> {
        [self.paused_until, self.renewal_due(), self.search_due(), self.farewell_due()]
            .into_iter()
            .chain([self.drained_at, self.declared.look_due(), self.findings.inspection_due()])
            .chain([self.load.due(), self.disconnects.next_kill()])
            .flatten()
            .min()
    }

    fn is_done(&self, now: Instant) -> bool {
        self.farewell.as_ref().is_some_and(|farewell| farewell.is_over(now))
            || (self.stopped.is_some() && self.life == Life::Absent)
    }
}

fn shared(actions: &BTreeMap<String, Action>) -> BTreeMap<String, Arc<Action>> {
    actions.iter().map(|(name, action)| (name.clone(), Arc::new(action.clone()))).collect()
}

impl Drop for Agent {
    /// Kills all runs, also when the agent panics.
    fn drop(&mut self) {
        self.context.lease.end();
    }
}

/// Returns the result of the next task that was not aborted. Waits forever if there is none.
async fn next<T: 'static>(tasks: &mut JoinSet<T>) -> T {
    loop {
        match tasks.join_next().await {
            Some(Ok(result)) => return result,
            Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Some(Err(_)) => {}
            None => std::future::pending::<()>().await,
        }
    }
}

#[cfg(test)]
mod tests;
