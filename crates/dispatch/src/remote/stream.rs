//! Maintains a remote worker's stream to one replica, and fails over when it breaks.
//!
//! The worker leaves a replica that is silent, and also one that responds but cannot commit its renewals.
//! That replica may be partitioned from the others, or the connection may work in only one direction.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use stint_credentials::reason;
use stint_proto::work::v1::{self as pb, from_worker, to_worker};
use stint_worker_api::{Error, Update, Want};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::metadata::MetadataValue;

use super::route::Route;
use super::search;
use crate::limits::{
    BACKOFF_MIN, FIRST_HEAD_START, HEAD_START, IDLE_TIMEOUT_MAX, MISSES_MAX, UPDATES_MAX,
};
use crate::wire::{self, Identity};

/// A queued call.
pub(super) struct PendingCall {
    pub(super) kind: from_worker::Kind,
    /// Whether the worker's lease depends on this call.
    pub(super) is_critical: bool,
    pub(super) is_standing: bool,
    pub(super) answer: oneshot::Sender<Result<to_worker::Kind, Error>>,
}

/// The connection state that outlives individual streams.
pub(super) struct Connection {
    pub(super) route: Route,
    pub(super) identity: Identity,
    pub(super) requests: mpsc::Receiver<PendingCall>,
    pub(super) wanted: watch::Receiver<Want>,
    pub(super) updates_tx: mpsc::Sender<Update>,
    /// All known addresses, with the current replica first.
    pub(super) addresses_tx: watch::Sender<Vec<String>>,
    /// The clock skew last reported to the worker, in minutes.
    pub(super) clock_ahead: i64,
    /// The number of streams abandoned since the last timely renewal. It extends the timeout, because all
    /// replicas may be slow.
    pub(super) misses: u32,
}

/// One stream to a replica. Dropping it fails its pending calls.
struct Stream {
    address: String,
    up: mpsc::Sender<pb::FromWorker>,
    down: Streaming<pb::ToWorker>,
    last_call: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Result<to_worker::Kind, Error>>>,
    /// The send times of the pending calls that the lease depends on.
    critical: BTreeMap<u64, Instant>,
    received_at: Instant,
    idle_timeout: Duration,
}

impl Connection {
    pub(super) async fn run(mut self) {
        let mut previous = None;
        loop {
            let started = Instant::now();
            let mut stream = match self.attach(previous.as_deref()).await {
                Ok(stream) => stream,
                Err(error) => return self.notify(Update::Stopped(error)).await,
            };
            tracing::info!(address = stream.address, "the worker is connected to a replica");
            let reason = loop {
                if let Err(reason) = self.poll_stream(&mut stream).await {
                    break reason;
                }
            };
            tracing::warn!(
                address = stream.address,
                reason,
                "the worker is disconnecting from its replica"
            );
            self.misses = (self.misses + 1).min(MISSES_MAX);
            previous = Some(stream.address.clone());
            drop(stream);
            sleep_until(started + BACKOFF_MIN).await;
        }
    }

    /// Opens a stream. Workers start at different replicas to spread the load, and try the one that they just
    /// left last.
    async fn attach(&self, previous: Option<&str>) -> Result<Stream, Error> {
        let mut addresses = self.addresses_tx.borrow().clone();
        addresses.retain(|address| Some(address.as_str()) != previous);
        let id = usize::try_from(self.identity.worker.get()).unwrap_or_default();
        let first = id.checked_rem(addresses.len()).unwrap_or_default();
        addresses.rotate_left(first);
        addresses.extend(previous.map(str::to_owned));
        let head_start =
            if previous.is_some() { HEAD_START * self.misses } else { FIRST_HEAD_START };
        let found = search::first(&self.route, &addresses, head_start, None, |mut client| {
            let (up, outgoing) = mpsc::channel(UPDATES_MAX);
            let mut request = self.identity.sign(ReceiverStream::new(outgoing));
            if self.route.has_ticket {
                request.metadata_mut().insert(wire::HAS_TICKET, MetadataValue::from_static("yes"));
            }
            async move { Ok((up, client.attach(request).await?.into_inner())) }
        });
        let (address, (up, down)) = found.await?;
        let (waiting, critical, received_at) = (BTreeMap::new(), BTreeMap::new(), Instant::now());
        Ok(Stream {
            address,
            up,
            down,
            last_call: 0,
            waiting,
            critical,
            received_at,
            idle_timeout: IDLE_TIMEOUT_MAX,
        })
    }

    /// Handles one message in either direction. Fails with the reason if the stream is no longer usable.
    async fn poll_stream(&mut self, stream: &mut Stream) -> Result<(), String> {
        let idle_timeout = stream.idle_timeout * (self.misses + 1);
        let since = stream.critical.values().copied().fold(stream.received_at, Instant::min);
        tokio::select! {
            biased;
            Some(request) = self.requests.recv() => stream.call(request),
            Ok(()) = self.wanted.changed() => {
                stream.request_offer(*self.wanted.borrow_and_update())
            }
            incoming = stream.down.message() => {
                let message = incoming.map_err(|status| reason(&status))?;
                self.handle_message(stream, message.ok_or("the replica closed the stream")?).await
            }
            () = sleep_until(since + idle_timeout) => Err("the replica timed out".to_owned()),
        }
    }

    async fn handle_message(
        &mut self,
        stream: &mut Stream,
        message: pb::ToWorker,
    ) -> Result<(), String> {
        stream.received_at = Instant::now();
        if stream
            .critical
            .get(&message.call)
            .is_some_and(|sent| sent.elapsed() < stream.idle_timeout)
        {
            self.misses = 0;
        }
        if message.call > 0 {
            return stream.complete_call(message);
        }
        let update = match message.kind {
            Some(to_worker::Kind::Pulse(pulse)) => {
                stream.idle_timeout =
                    Duration::from_millis(pulse.patience_ms).min(IDLE_TIMEOUT_MAX);
                self.update_addresses(&stream.address, &pulse.addresses);
                if !pulse.authorities.is_empty() {
                    self.route.authorities.send_replace(Some(pulse.authorities));
                }
                self.compare_clocks(pulse.now_ms)
            }
            kind => kind.and_then(wire::update_of),
        };
        if let Some(update) = update {
            self.notify(update).await;
        }
        Ok(())
    }

    /// Updates the known addresses. The configured ones are kept, since the advertised ones may be
    /// unreachable from here.
    fn update_addresses(&self, current: &str, members: &[String]) {
        if members.is_empty() {
            return;
        }
        let mut all = vec![current.to_owned()];
        // The addresses that replicas have left would delay every failover.
        let reaches_members = members.iter().any(|member| member == current);
        let is_kept =
            |address: &&String| !reaches_members || !self.route.discovered.contains(address);
        let members =
            members.iter().filter(|address| self.route.may_learn.is_none_or(|may| may(address)));
        for address in self.route.addresses.iter().filter(is_kept).chain(members) {
            if !all.contains(address) {
                all.push(address.clone());
            }
        }
        self.addresses_tx.send_replace(all);
    }

    /// Reports a change in clock skew, with hysteresis so that a skew near a minute boundary is not reported
    /// repeatedly.
    fn compare_clocks(&mut self, cluster_ms: u64) -> Option<Update> {
        let own_ms = wire::ms(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
        let seconds = own_ms.checked_signed_diff(cluster_ms)? / 1_000;
        ((seconds - self.clock_ahead * 60).abs() >= 45).then(|| {
            self.clock_ahead = (seconds + 30).div_euclid(60);
            Update::ClockAhead(self.clock_ahead)
        })
    }

    async fn notify(&self, update: Update) {
        // A worker that has stopped reading updates may still send its final calls.
        self.updates_tx.send(update).await.ok();
    }
}

impl Stream {
    fn call(&mut self, request: PendingCall) -> Result<(), String> {
        if request.answer.is_closed() {
            return Ok(());
        }
        self.last_call += 1;
        self.waiting.insert(self.last_call, request.answer);
        if request.is_critical {
            self.critical.insert(self.last_call, Instant::now());
        }
        let (call, kind, is_standing) = (self.last_call, Some(request.kind), request.is_standing);
        self.send_message(pb::FromWorker { call, kind, has_first_runs: None, is_standing })
    }

    fn request_offer(&self, want: Want) -> Result<(), String> {
        let has_first_runs = match want {
            Want::Exempt { has_first_runs } => Some(has_first_runs),
            Want::Jobs | Want::Notifications => None,
        };
        let kind = Some(from_worker::Kind::HasRoom(want == Want::Jobs));
        self.send_message(pb::FromWorker { call: 0, kind, has_first_runs, is_standing: false })
    }

    fn send_message(&self, message: pb::FromWorker) -> Result<(), String> {
        self.up.try_send(message).map_err(|_| "the replica accepts no more messages".to_owned())
    }

    fn complete_call(&mut self, message: pb::ToWorker) -> Result<(), String> {
        let call = message.call;
        match (self.critical.remove(&call), self.waiting.remove(&call), wire::answer_of(message)) {
            (Some(_), _, Some(Err(error))) if error.is_transient() => return Err(error.to_string()),
            // The caller may have timed out.
            (_, Some(waiting), Some(outcome)) => drop(waiting.send(outcome)),
            _ => {}
        }
        Ok(())
    }
}
