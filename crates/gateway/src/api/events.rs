//! The watch stream: past events from a log index, followed by live ones.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use stint_consensus::{EntryEvents, Events};
use stint_core::{Cron, Event, JobId, ScheduleName, State, TickRecord, Timestamp, Topic, Worker};
use stint_proto::v0;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Api, ApiError, Caller, JobView, StreamPermits, View};
use crate::limits;
use crate::parse::{self, quoted};
use crate::stopping::stopped;

/// The parameters of a watch.
#[derive(Debug, Clone, Default)]
pub(crate) struct WatchQuery {
    /// The first log index, or `None` to start now.
    pub(crate) from: Option<u64>,
    /// The last event that the client received, if it received only part of that entry.
    pub(crate) seen: Option<Position>,
    pub(crate) topics: Topics,
    /// The actions whose events are wanted. Empty selects all events.
    pub(crate) actions: BTreeSet<String>,
}

impl WatchQuery {
    pub(crate) fn from_request(request: &v0::WatchRequest) -> Result<Self, ApiError> {
        let topics = Topics::named(request.kinds.iter().map(String::as_str), request.all)?;
        let from = parse::first_index(request.from, request.from_index)?;
        Ok(Self { from, seen: None, topics, actions: request.actions.iter().cloned().collect() })
    }
}

/// An event's position: its log index and its number within the entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) index: u64,
    pub(crate) number: u32,
}

/// The kinds of events that a watch includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "one for each topic, in any combination")]
pub(crate) struct Topics {
    jobs: bool,
    workers: bool,
    crons: bool,
    /// Whether `crons` includes named crons.
    named_crons: bool,
    queues: bool,
}

impl Default for Topics {
    fn default() -> Self {
        Self { jobs: true, workers: true, crons: true, named_crons: false, queues: true }
    }
}

impl Topics {
    /// All public events.
    const ALL: Self =
        Self { jobs: true, workers: true, crons: true, named_crons: true, queues: true };

    /// Parses topic names; no names selects all topics. Named crons are included only with `is_all`, because
    /// older clients do not know about names.
    pub(crate) fn named<'a>(
        names: impl IntoIterator<Item = &'a str>,
        is_all: bool,
    ) -> Result<Self, ApiError> {
        let (jobs, workers, crons, queues) = (false, false, false, false);
        let mut topics = Self { jobs, workers, crons, named_crons: is_all, queues };
        let mut is_any = true;
        for name in names {
            is_any = false;
            match name {
                "jobs" => topics.jobs = true,
                "workers" => topics.workers = true,
                "crons" => topics.crons = true,
                "queues" => topics.queues = true,
                _ => {
                    let expected = "jobs, workers, crons, queues, or several of them";
                    return Err(ApiError::field("kinds", expected, quoted(name)));
                }
            }
        }
        Ok(if is_any { Self { named_crons: is_all, ..Self::ALL } } else { topics })
    }
}

/// One event or bookmark of a watch.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) position: Position,
    /// The index from which to resume after this message.
    pub(crate) next: u64,
    /// The time of the log entry.
    pub(crate) at: Timestamp,
    pub(crate) kind: &'static str,
    /// The id or name of the subject. Empty for a bookmark.
    pub(crate) name: String,
    /// The cron's name, if the subject is a named cron.
    pub(crate) cron_name: Option<ScheduleName>,
    pub(crate) subject: Subject,
}

/// The subject of an event, as it was at that time.
#[derive(Debug, Clone)]
pub(crate) enum Subject {
    /// There is no payload beyond the name.
    Name,
    Job(JobView),
    Worker(Arc<Worker>),
    /// A cron and its next run.
    Cron(Arc<Cron>, Option<Timestamp>),
    Tick(TickRecord),
}

/// The kind of message which confirms that all events up to its index have been sent.
const BOOKMARK: &str = "bookmark";

/// An open watch. It buffers at most one bounded batch.
pub(crate) struct WatchReader {
    api: Arc<Api>,
    caller: Caller,
    events: Events,
    topics: Topics,
    actions: BTreeSet<String>,
    seen: Option<Position>,
    ready: VecDeque<Vec<Message>>,
    bookmark_at: Instant,
    stopping: watch::Receiver<bool>,
    _permit: StreamPermits,
}

impl Api {
    /// Starts a watch, after this replica has caught up with the log.
    pub(crate) async fn watch(
        self: &Arc<Self>,
        caller: &Caller,
        query: WatchQuery,
    ) -> Result<WatchReader, ApiError> {
        let permit = self.admit_stream(caller)?;
        let _slot = self.acquire_stream_slot(caller).await?;
        self.barrier().await?;
        let mut events = self.replica.events(query.from);
        if let Some(teams) = caller.view().teams() {
            events = events.of_teams(teams.into_iter().cloned().collect());
        }
        let mut reader = WatchReader {
            api: Arc::clone(self),
            caller: caller.clone(),
            events,
            topics: query.topics,
            actions: query.actions,
            seen: query.seen,
            ready: VecDeque::new(),
            bookmark_at: Instant::now() + limits::BOOKMARK_INTERVAL,
            stopping: self.stopping.clone(),
            _permit: permit,
        };
        if query.from.is_none() {
            reader.ready.push_back(vec![reader.bookmark()]);
        }
        // Read the first batch now, so that a compacted index fails before the response starts.
        let first = reader.events.take()?;
        reader.add(&first).await?;
        Ok(reader)
    }
}

impl WatchReader {
    /// Returns the next non-empty batch, or `None` when the gateway stops. Fails if the caller's token
    /// becomes invalid.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Message>>, ApiError> {
        let (api, caller) = (Arc::clone(&self.api), self.caller.clone());
        api.while_authorized(&caller, self.next_batch()).await
    }

    async fn next_batch(&mut self) -> Result<Option<Vec<Message>>, ApiError> {
        loop {
            if let Some(messages) = self.ready.pop_front() {
                return Ok(Some(messages));
            }
            tokio::select! {
                biased;
                () = stopped(&mut self.stopping) => return Ok(None),
                () = tokio::time::sleep_until(self.bookmark_at) => {
                    // A partitioned replica sees no events, and must not claim that there were none.
                    self.api.barrier().await?;
                    let batch = self.events.take()?;
                    self.add(&batch).await?;
                    self.ready.push_back(vec![self.bookmark()]);
                    self.bookmark_at = Instant::now() + limits::BOOKMARK_INTERVAL;
                }
                batch = self.events.next() => {
                    let batch = batch?;
                    self.add(&batch).await?;
                }
            }
        }
    }

    /// Queues messages for the matching events of a batch of complete entries.
    async fn add(&mut self, batch: &[EntryEvents]) -> Result<(), ApiError> {
        let deleted = Self::deleted_in_view(&self.api, &self.caller, batch).await?;
        let mut messages: Vec<Message> = Vec::new();
        for entry in batch {
            for (event, position) in self.wanted(entry, &deleted) {
                messages.extend(
                    message(&self.api, position, entry.at, event)
                        .and_then(|found| self.as_shown(found)),
                );
            }
            let last = messages.last_mut().filter(|last| last.position.index == entry.index);
            if let Some(last) = last {
                last.next += 1;
            }
        }
        let mut messages = messages.into_iter();
        while messages.len() > 0 {
            self.ready.push_back(messages.by_ref().take(limits::WATCH_STEP).collect());
        }
        Ok(())
    }

    /// Returns the jobs of the caller's teams that a batch deletes from history. Only their tombstones have the action.
    async fn deleted_in_view(
        api: &Api,
        caller: &Caller,
        batch: &[EntryEvents],
    ) -> Result<BTreeSet<JobId>, ApiError> {
        if caller.view().is_all() {
            return Ok(BTreeSet::new());
        }
        let id_of = |event: &Event| if let Event::Deleted(id) = event { Some(*id) } else { None };
        let ids: Vec<_> =
            batch.iter().flat_map(|entry| entry.events.iter()).filter_map(id_of).collect();
        api.jobs_in_view(caller, ids).await
    }

    /// Returns the events of an entry that the caller has asked for and may see. One entry can have events of
    /// several teams.
    fn wanted<'a>(
        &self,
        entry: &'a EntryEvents,
        deleted: &BTreeSet<JobId>,
    ) -> Vec<(&'a Event, Position)> {
        // The record of a deleted job has no action.
        let is_selected = |topic: Topic<'_>| {
            self.actions.is_empty()
                || matches!(topic, Topic::Deleted(_))
                || topic.action().is_some_and(|action| self.actions.contains(action))
        };
        let wanted = entry
            .numbered()
            .filter(|(event, _)| is_selected(event.describe().1))
            .map(|(event, number)| (event, Position { index: entry.index, number }))
            .filter(|(event, position)| self.topics.includes(event) && self.seen < Some(*position));
        let view = self.caller.view();
        if view.is_all() {
            return wanted.collect();
        }
        self.api.replica.with_state(|state| {
            wanted.filter(|(event, _)| is_in_view(state, view, event, deleted)).collect()
        })
    }

    /// Returns a message about a worker as the caller may see it, and any other one as it is.
    fn as_shown(&self, mut message: Message) -> Option<Message> {
        if let Subject::Worker(worker) = &mut message.subject {
            *worker =
                self.api.replica.with_state(|state| self.caller.view().worker(state, worker))?;
        }
        Some(message)
    }

    fn bookmark(&self) -> Message {
        let next = self.events.next_index();
        Message {
            position: Position { index: next.saturating_sub(1), number: 0 },
            next,
            at: self.events.time(),
            kind: BOOKMARK,
            name: String::new(),
            cron_name: None,
            subject: Subject::Name,
        }
    }
}

/// Checks whether an event is about the caller's teams. Workers are filtered when their message is built.
fn is_in_view(state: &State, view: &View, event: &Event, deleted: &BTreeSet<JobId>) -> bool {
    let topic = event.describe().1;
    if let Topic::Deleted(id) = topic {
        return deleted.contains(&id);
    }
    matches!(topic, Topic::Worker(_)) || topic.action().is_some_and(|it| view.has_action(state, it))
}

impl Topics {
    fn includes(self, event: &Event) -> bool {
        match event.describe().1 {
            Topic::Job(_) | Topic::Deleted(_) => self.jobs,
            Topic::Queue(_) => self.queues,
            Topic::Worker(_) => self.workers,
            Topic::Cron(cron) => self.crons && (self.named_crons || cron.name.is_none()),
            Topic::Tick(tick) => self.crons && (self.named_crons || tick.cron.name.is_none()),
            Topic::Output(_) | Topic::Internal => false,
        }
    }
}

/// Converts an event to a message. `next` assumes that more events of the entry follow.
fn message(api: &Api, position: Position, at: Timestamp, event: &Event) -> Option<Message> {
    let (kind, topic) = event.describe();
    let cron_name = if let Topic::Cron(cron) = topic {
        cron.name.clone()
    } else if let Topic::Tick(ticked) = topic {
        ticked.cron.name.clone()
    } else {
        None
    };
    let (name, subject) = match topic {
        // The wait reason at the time of the event cannot be reconstructed.
        Topic::Job(job) => {
            let view = JobView { hosts: api.hosts(job), ..JobView::new(Arc::clone(job)) };
            (job.id.to_string(), Subject::Job(view))
        }
        Topic::Deleted(id) => (id.to_string(), Subject::Name),
        Topic::Queue(action) => (action.to_owned(), Subject::Name),
        Topic::Worker(worker) => (worker.id.to_string(), Subject::Worker(Arc::clone(worker))),
        Topic::Cron(cron) => {
            let next_run = api.next_run(cron);
            (cron.spec.action.to_string(), Subject::Cron(Arc::clone(cron), next_run))
        }
        Topic::Tick(ticked) => (ticked.cron.action.to_string(), Subject::Tick(ticked.record)),
        Topic::Output(_) | Topic::Internal => return None,
    };
    Some(Message { position, next: position.index, at, kind, name, cron_name, subject })
}
