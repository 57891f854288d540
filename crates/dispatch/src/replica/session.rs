//! Serves one remote worker's stream.
//!
//! Nothing is read while a write is blocked, so a worker that stops reading stalls only itself.

use std::fmt::Display;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use stint_consensus::wire::{decode_command, encode_answer};
use stint_core::{Command, JobId, State, TokenHash, WorkerId};
use stint_proto::work::v1::{self as pb, from_worker, to_worker::Kind};
use stint_work::{Background, Error, News, Want};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use super::{Dispatcher, Hub, Seat, admission, compaction, downgrade, failed, questions, rights};
use crate::limits::{
    CALLS_MAX, OUTPUT_BYTES_PER_WORKER_MAX, PATIENCE_MAX, PATIENCE_MIN, PATIENCE_PART,
    PULSE_ALONG_PART, PULSE_LEAD,
};
use crate::wire;

/// The identity that a remote worker claims.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub(super) worker: WorkerId,
    pub(super) token: TokenHash,
    pub(super) address: Option<IpAddr>,
}

impl Caller {
    pub(super) fn is_known(&self, hub: &Hub) -> bool {
        hub.replica.with_state(|state| admission::is_known(state, self.worker, self.token))
    }

    pub(super) fn whence(&self) -> String {
        self.address.map_or("an unknown address".to_owned(), |address| address.to_string())
    }

    /// Records a rejection for the cluster status, and returns the message for the worker.
    pub(super) fn refuse(&self, hub: &Hub, why: &dyn Display) -> String {
        hub.refusals.lock().note(&hub.replica, self.worker, format!("at {}: {why}", self.whence()));
        why.to_string()
    }

    /// Returns the worker's lease duration, or the maximum duration before it has registered.
    fn lease(&self, hub: &Hub) -> Duration {
        hub.replica.with_state(|state| {
            let worker = state.worker(self.worker).filter(|worker| worker.profile.is_some());
            worker.map_or(Duration::MAX, |worker| Duration::from_millis(worker.ttl.as_ms()))
        })
    }
}

pub(super) struct Session {
    seat: Seat,
    caller: Caller,
    news: mpsc::Receiver<News>,
    said: Streaming<pb::FromWorker>,
    calls: JoinSet<pb::ToWorker>,
    output: Arc<Semaphore>,
    addresses: watch::Receiver<Vec<String>>,
    /// When the next keepalive may accompany an answer, and when it must be sent on its own.
    pulse: Range<Instant>,
    has_answered: bool,
}

impl Session {
    pub(super) fn serve(
        dispatcher: &Dispatcher,
        caller: Caller,
        said: Streaming<pb::FromWorker>,
    ) -> BoxStream<'static, Result<pb::ToWorker, Status>> {
        let (seat, news) = dispatcher.seat(caller.worker);
        if seat.hub().addresses.receiver_count() == 0 {
            seat.hub().look_at_members();
        }
        let mut addresses = seat.hub().addresses.subscribe();
        addresses.mark_changed();
        let output = Arc::new(Semaphore::new(OUTPUT_BYTES_PER_WORKER_MAX));
        let (calls, pulse) = (JoinSet::new(), Instant::now()..Instant::now());
        let session = Box::new(Self {
            seat,
            caller,
            news,
            said,
            calls,
            output,
            addresses,
            pulse,
            has_answered: false,
        });
        Box::pin(stream::unfold(session, |mut session| async move {
            Some((Ok(session.next().await?), session))
        }))
    }

    /// Returns the next message for the worker, or `None` to end the stream.
    async fn next(&mut self) -> Option<pb::ToWorker> {
        let kind = loop {
            if std::mem::take(&mut self.has_answered) && self.pulse.start <= Instant::now() {
                break self.pulse();
            }
            tokio::select! {
                biased;
                Some(answer) = self.calls.join_next() => {
                    self.has_answered = true;
                    return answer.ok();
                }
                news = self.news.recv() => break wire::news(news?)?,
                () = sleep_until(self.pulse.end) => break self.pulse(),
                said = self.said.message() => {
                    // The worker may have been removed since the stream opened.
                    let said = said.ok()?.filter(|_| self.caller.is_known(self.seat.hub()))?;
                    if let Err(error) = self.hear(said.call, said.kind) {
                        return Some(answer(said.call, Err(error)));
                    }
                }
            }
        };
        Some(pb::ToWorker { call: 0, kind: Some(kind) })
    }

    fn pulse(&mut self) -> Kind {
        let hub = self.seat.hub();
        let patience = (self.caller.lease(hub) / PATIENCE_PART).clamp(PATIENCE_MIN, PATIENCE_MAX);
        let (now, silence) =
            (Instant::now(), patience.saturating_sub(PULSE_LEAD).max(patience / 2));
        self.pulse = now + patience / PULSE_ALONG_PART..now + silence;
        let now_ms = hub.replica.now().as_ms();
        let addresses = self.addresses.borrow_and_update();
        let addresses = if addresses.has_changed() { addresses.clone() } else { Vec::new() };
        Kind::Pulse(pb::Pulse { now_ms, patience_ms: wire::ms(patience), addresses })
    }

    fn hear(&mut self, call: u64, kind: Option<from_worker::Kind>) -> Result<(), Error> {
        let (hub, me) = (Arc::clone(self.seat.hub()), self.caller.worker);
        match kind {
            Some(from_worker::Kind::HasRoom(has_room)) => {
                self.seat.want(if has_room { Want::Jobs } else { Want::Notifications });
                Ok(())
            }
            Some(from_worker::Kind::Propose(proposal)) => self.propose(call, &proposal),
            Some(from_worker::Kind::Catalog(asked)) => self.begin(call, CALLS_MAX, async move {
                let page = questions::catalog(&hub.replica, me, asked.known, &asked.after);
                Ok(Kind::Catalog(wire::catalog(page)))
            }),
            Some(from_worker::Kind::Background(id)) => self.begin(call, CALLS_MAX, async move {
                let found = questions::background(&hub.replica, me, job_id(&id)?).await;
                let Background { last_note, is_failing, output, cluster } = found?;
                Ok(Kind::Background(pb::Background { last_note, is_failing, output, cluster }))
            }),
            Some(from_worker::Kind::Compact(id)) => self.begin(call, CALLS_MAX, async move {
                let step = compaction::step(&hub.replica, me, job_id(&id)?).await?;
                Ok(Kind::Compacted(wire::compacted(step)))
            }),
            None => Err(Error::Refused("this replica does not support that call".to_owned())),
        }
    }

    fn propose(&mut self, call: u64, proposal: &[u8]) -> Result<(), Error> {
        let (hub, caller) = (Arc::clone(self.seat.hub()), self.caller);
        let mut command = decode_command(proposal).map_err(Error::Refused)?;
        rights::check(caller.worker, &command).map_err(Error::Refused)?;
        downgrade::below_sixth(hub.replica.with_state(State::level), &mut command);
        if let Command::Heartbeat { worker, epoch } = command {
            return self.begin(call, 2 * CALLS_MAX, async move {
                let answer = hub.renewals.renew((worker, epoch), caller.lease(&hub)).await?;
                Ok(Kind::Answer(encode_answer(&answer)))
            });
        }
        let weight = if command.line_count() > 0 { wire::weight(proposal) } else { 0 };
        let room = (room(&self.output, weight)?, room(&hub.output, weight)?);
        self.begin(call, CALLS_MAX, async move {
            let is_registration = matches!(command, Command::Register(_));
            let answer = hub.replica.propose(command).await.map_err(failed)?;
            drop(room);
            match &answer {
                Ok(_) if is_registration => hub.refusals.lock().forget(caller.worker),
                Err(why) if is_registration => drop(caller.refuse(&hub, why)),
                Ok(_) | Err(_) => {}
            }
            Ok(Kind::Answer(encode_answer(&answer)))
        })
    }

    fn begin(
        &mut self,
        call: u64,
        calls_max: usize,
        work: impl Future<Output = Result<Kind, Error>> + Send + 'static,
    ) -> Result<(), Error> {
        if self.calls.len() >= calls_max {
            return Err(Error::Unavailable(format!(
                "this worker already has {calls_max} pending calls"
            )));
        }
        self.calls.spawn(async move { answer(call, work.await) });
        Ok(())
    }
}

fn job_id(bytes: &[u8]) -> Result<JobId, Error> {
    let id = bytes.try_into().map(JobId::from_bytes);
    id.map_err(|_| Error::Refused("a job id must have 16 bytes".to_owned()))
}

fn room(output: &Arc<Semaphore>, weight: u32) -> Result<OwnedSemaphorePermit, Error> {
    let taken = Arc::clone(output).try_acquire_many_owned(weight);
    taken.map_err(|_| Error::Unavailable("too much output is waiting to be committed".to_owned()))
}

fn answer(call: u64, outcome: Result<Kind, Error>) -> pb::ToWorker {
    let kind = match outcome {
        Ok(kind) => kind,
        Err(Error::Refused(why)) => Kind::Refused(why),
        Err(error) => Kind::Unavailable(error.to_string()),
    };
    pb::ToWorker { call, kind: Some(kind) }
}
