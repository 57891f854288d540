//! Serves one remote worker's stream.
//!
//! Nothing is read while a write is blocked, so a worker that stops reading stalls only itself.

use std::fmt::Display;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::stream::{self, BoxStream};
use stint_codec::wire::{decode_command, encode_answer};
use stint_core::{Command, JobId, LeaseId, TokenHash, WorkerId};
use stint_proto::work::v1::{self as pb, from_worker, to_worker::Kind};
use stint_worker_api::{Error, InputPage, NotificationContext, Update, Want};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use super::{
    Dispatcher, Hub, SessionHandle, admission, authorization, compaction, failed, queries,
};
use crate::limits::{
    CALLS_MAX, IDLE_TIMEOUT_DIVISOR, IDLE_TIMEOUT_MAX, IDLE_TIMEOUT_MIN, KEEPALIVE_LEAD,
    KEEPALIVE_PIGGYBACK_DIVISOR, OUTPUT_BYTES_PER_WORKER_MAX,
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

    pub(super) fn source(&self) -> String {
        self.address.map_or("an unknown address".to_owned(), |address| address.to_string())
    }

    /// Records a rejection for the cluster status, and returns the message for the worker.
    pub(super) fn refuse(&self, hub: &Hub, reason: &dyn Display) -> String {
        hub.refusals.lock().record(
            &hub.replica,
            self.worker,
            format!("at {}: {reason}", self.source()),
        );
        reason.to_string()
    }

    /// Returns the worker's lease duration, or the maximum duration before it has registered.
    fn lease(&self, hub: &Hub) -> Duration {
        hub.replica.with_state(|state| {
            let worker = state.worker(self.worker).filter(|worker| worker.profile.is_some());
            worker.map_or(Duration::MAX, |worker| Duration::from_millis(worker.ttl.as_ms()))
        })
    }
}

pub(super) struct WorkerStream {
    session: SessionHandle,
    caller: Caller,
    updates: mpsc::Receiver<Update>,
    incoming: Streaming<pb::FromWorker>,
    calls: JoinSet<pb::ToWorker>,
    output: Arc<Semaphore>,
    addresses: watch::Receiver<Vec<String>>,
    /// The authorities that were last sent, in PEM.
    authorities: Option<String>,
    /// When the next keepalive may accompany an answer, and when it must be sent on its own.
    keepalive: Range<Instant>,
    has_answered: bool,
}

impl WorkerStream {
    pub(super) fn serve(
        dispatcher: &Dispatcher,
        caller: Caller,
        message: Streaming<pb::FromWorker>,
    ) -> BoxStream<'static, Result<pb::ToWorker, Status>> {
        let (session, updates) = dispatcher.open_session(caller.worker);
        if session.hub().addresses.receiver_count() == 0 {
            session.hub().refresh_addresses();
        }
        let mut addresses = session.hub().addresses.subscribe();
        addresses.mark_changed();
        let output = Arc::new(Semaphore::new(OUTPUT_BYTES_PER_WORKER_MAX));
        let (calls, keepalive) = (JoinSet::new(), Instant::now()..Instant::now());
        let state = Box::new(Self {
            session,
            caller,
            updates,
            incoming: message,
            calls,
            output,
            addresses,
            authorities: None,
            keepalive,
            has_answered: false,
        });
        Box::pin(stream::unfold(state, |mut state| async move {
            Some((Ok(state.next().await?), state))
        }))
    }

    /// Returns the next message for the worker, or `None` to end the stream.
    async fn next(&mut self) -> Option<pb::ToWorker> {
        let kind = loop {
            if std::mem::take(&mut self.has_answered) && self.keepalive.start <= Instant::now() {
                break self.keepalive();
            }
            tokio::select! {
                biased;
                Some(answer) = self.calls.join_next() => {
                    self.has_answered = true;
                    return answer.ok();
                }
                update = self.updates.recv() => break wire::update(update?)?,
                () = sleep_until(self.keepalive.end) => break self.keepalive(),
                message = self.incoming.message() => {
                    // The worker may have been removed since the stream opened.
                    let message = message.ok()?.filter(|_| self.caller.is_known(self.session.hub()))?;
                    let call = message.call;
                    if let Err(error) = self.handle_message(message) {
                        return Some(wire::answer(call, Err(error)));
                    }
                }
            }
        };
        Some(pb::ToWorker { kind: Some(kind), ..Default::default() })
    }

    fn keepalive(&mut self) -> Kind {
        let hub = self.session.hub();
        let idle_timeout = (self.caller.lease(hub) / IDLE_TIMEOUT_DIVISOR)
            .clamp(IDLE_TIMEOUT_MIN, IDLE_TIMEOUT_MAX);
        let (now, interval) =
            (Instant::now(), idle_timeout.saturating_sub(KEEPALIVE_LEAD).max(idle_timeout / 2));
        self.keepalive = now + idle_timeout / KEEPALIVE_PIGGYBACK_DIVISOR..now + interval;
        let now_ms = hub.replica.now().as_ms();
        let trusted = hub.replica.managed_tls().map(|tls| tls.keyring().client_authorities());
        let has_changed = std::mem::replace(&mut self.authorities, trusted.clone()) != trusted;
        let addresses = self.addresses.borrow_and_update();
        let addresses = if addresses.has_changed() { addresses.clone() } else { Vec::new() };
        Kind::Pulse(pb::Pulse {
            now_ms,
            patience_ms: wire::ms(idle_timeout),
            addresses,
            authorities: trusted.filter(|_| has_changed).unwrap_or_default(),
        })
    }

    fn handle_message(&mut self, message: pb::FromWorker) -> Result<(), Error> {
        let pb::FromWorker { call, kind, has_first_runs, is_standing } = message;
        let (hub, me) = (Arc::clone(self.session.hub()), self.caller.worker);
        match kind {
            Some(from_worker::Kind::HasRoom(has_room)) => {
                self.session.want(match (has_room, has_first_runs) {
                    (true, _) => Want::Jobs,
                    (false, Some(has_first_runs)) => Want::Exempt { has_first_runs },
                    (false, None) => Want::Notifications,
                });
                Ok(())
            }
            Some(from_worker::Kind::Propose(proposal)) => {
                self.propose(call, &proposal, is_standing)
            }
            Some(from_worker::Kind::Catalog(request)) => self.begin(call, CALLS_MAX, async move {
                let page = queries::catalog(&hub.replica, me, request.known, &request.after);
                Ok(Kind::Catalog(wire::catalog(page)))
            }),
            Some(from_worker::Kind::Background(id)) => self.begin(call, CALLS_MAX, async move {
                let found = queries::notification_context(&hub.replica, me, job_id(&id)?).await;
                let NotificationContext { last_note, is_failing, output, cluster, is_run, .. } =
                    found?;
                Ok(Kind::Background(pb::Background {
                    last_note,
                    is_failing,
                    output,
                    cluster,
                    is_run,
                    public_url: hub.public_url.lock().clone(),
                }))
            }),
            Some(from_worker::Kind::Input(request)) => self.begin(call, CALLS_MAX, async move {
                let pb::InputRequest { job, parameter, from } = request;
                let InputPage { text, encodings, next } =
                    queries::input(&hub.replica, me, job_id(&job)?, &parameter, from).await?;
                Ok(Kind::Input(pb::InputPage { text, encodings, next }))
            }),
            Some(from_worker::Kind::Secrets(request)) => self.begin(call, CALLS_MAX, async move {
                let (job, lease) = (job_id(&request.job)?, LeaseId(request.lease));
                let values = queries::secrets(&hub.replica, me, job, lease, request.names).await?;
                Ok(Kind::Secrets(pb::SecretValues { values }))
            }),
            Some(from_worker::Kind::RemovedRuns(runs)) => self.begin(call, CALLS_MAX, async move {
                let removed = queries::removed_runs(&hub.replica, wire::job_ids_of(runs)).await?;
                Ok(Kind::RemovedRuns(wire::job_ids(&removed)))
            }),
            Some(from_worker::Kind::Compact(id)) => self.begin(call, CALLS_MAX, async move {
                let step = compaction::step(&hub.replica, me, job_id(&id)?).await?;
                Ok(Kind::Compacted(wire::compacted(step)))
            }),
            None => Err(Error::Refused("this replica does not support that call".to_owned())),
        }
    }

    fn propose(&mut self, call: u64, proposal: &[u8], is_standing: bool) -> Result<(), Error> {
        let (hub, caller) = (Arc::clone(self.session.hub()), self.caller);
        let command = decode_command(proposal).map_err(Error::Refused)?;
        authorization::check(caller.worker, &command).map_err(Error::Refused)?;
        if is_standing {
            let standing = self.session.stand(command);
            return self.begin(call, CALLS_MAX, async {
                Ok(Kind::Answer(encode_answer(&standing.await?)))
            });
        }
        if let Command::Heartbeat { worker, epoch } = command {
            return self.begin(call, 2 * CALLS_MAX, async move {
                let answer = hub.renewals.renew((worker, epoch), caller.lease(&hub)).await?;
                Ok(Kind::Answer(encode_answer(&answer)))
            });
        }
        let weight = if command.line_count() > 0 { wire::weight(proposal) } else { 0 };
        let permits = (acquire_output(&self.output, weight)?, acquire_output(&hub.output, weight)?);
        self.begin(call, CALLS_MAX, async move {
            let is_registration = matches!(command, Command::Register(_));
            let answer = hub.replica.propose(command).await.map_err(failed)?;
            drop(permits);
            match &answer {
                Ok(_) if is_registration => hub.refusals.lock().forget(caller.worker),
                Err(reason) if is_registration => drop(caller.refuse(&hub, reason)),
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
        // Tasks start in any order. The first poll queues a proposal, so a job's lines reach the log in order.
        let mut work = Box::pin(work);
        let ready = work.as_mut().now_or_never();
        self.calls.spawn(async move {
            wire::answer(call, if let Some(ready) = ready { ready } else { work.await })
        });
        Ok(())
    }
}

fn job_id(bytes: &[u8]) -> Result<JobId, Error> {
    let id = bytes.try_into().map(JobId::from_bytes);
    id.map_err(|_| Error::Refused("a job id must have 16 bytes".to_owned()))
}

fn acquire_output(output: &Arc<Semaphore>, weight: u32) -> Result<OwnedSemaphorePermit, Error> {
    let taken = Arc::clone(output).try_acquire_many_owned(weight);
    taken.map_err(|_| Error::Unavailable("too much output is waiting to be committed".to_owned()))
}
