//! The remote worker's side: access to the cluster over the network.

mod route;
mod search;
mod stream;

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_codec::compress_lines;
use stint_codec::wire::{decode_answer, encode_command};
use stint_core::{Command, JobId, LeaseId, Line, LineBatch, Refusal, Reply, WorkerId};
use stint_proto::work::v1::{self as pb, from_worker, to_worker};
use stint_worker_api::{
    ActionCatalog, Call, ClusterClient, Compacted, Error, Host, InputPage, Link,
    NotificationContext, Want,
};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{
    CALL_TIMEOUT, CALLS_MAX, FIRST_HEAD_START, OUTPUT_BYTES_PER_WORKER_MAX, UPDATES_MAX,
};
use crate::wire::{self, Identity};

pub use route::{Route, Tls};
use stream::{Connection, PendingCall};

/// A worker's right to join.
#[derive(Clone, Copy)]
pub enum Credential<'a> {
    /// The secret of an invitation.
    Invitation(&'a str),
    /// The result of [`crate::ticket`].
    Ticket(&'a [u8]),
}

/// Joins the cluster as `identity`, using an invitation secret. This is idempotent.
///
/// # Errors
/// [`Error::Refused`] with the cluster's reason, or [`Error::Unavailable`] if no replica answers in time.
pub async fn join(route: &Route, invitation: &str, identity: &Identity) -> Result<(), Error> {
    join_with(route, Credential::Invitation(invitation), identity, false).await.map(drop)
}

/// Joins with any credential, and returns the cluster's ID. With a ticket, the ID in `identity` is ignored.
///
/// # Errors
/// As for [`join`].
pub async fn join_with(
    route: &Route,
    credential: Credential<'_>,
    identity: &Identity,
    is_ephemeral: bool,
) -> Result<[u8; 16], Error> {
    let mut message = pb::JoinRequest { is_ephemeral, ..Default::default() };
    match credential {
        Credential::Invitation(secret) => secret.clone_into(&mut message.invitation),
        Credential::Ticket(ticket) => ticket.clone_into(&mut message.ticket),
    }
    let joining = search::first(
        route,
        &route.addresses,
        FIRST_HEAD_START,
        Some(CALL_TIMEOUT),
        |mut client| {
            let request = identity.sign(message.clone());
            async move { client.join(request).await }
        },
    );
    let (_, answer) = joining.await?;
    let cluster = answer.into_inner().cluster.try_into();
    cluster.map_err(|_| Error::Unavailable("the replica sent an invalid cluster id".to_owned()))
}

/// Connects a remote worker that has joined. The link finds a replica, and fails over to another until it is
/// dropped. Must be called within a Tokio runtime.
pub fn connect(route: Route, identity: Identity) -> Link {
    let (updates_tx, updates) = mpsc::channel(UPDATES_MAX);
    let (calls, requests) = mpsc::channel(CALLS_MAX);
    let (wants, wanted) = watch::channel(Want::Jobs);
    let (addresses_tx, addresses) = watch::channel(route.addresses.clone());
    let me = identity.worker;
    let connection = Connection {
        route,
        identity,
        requests,
        wanted,
        updates_tx,
        addresses_tx,
        clock_ahead: 0,
        misses: 0,
    };
    let connection = AbortOnDropHandle::new(tokio::spawn(connection.run()));
    let output = Semaphore::new(OUTPUT_BYTES_PER_WORKER_MAX);
    Link {
        cluster: Arc::new(Remote { me, calls, wants, addresses, output, _connection: connection }),
        updates,
    }
}

struct Remote {
    me: WorkerId,
    calls: mpsc::Sender<PendingCall>,
    wants: watch::Sender<Want>,
    addresses: watch::Receiver<Vec<String>>,
    output: Semaphore,
    _connection: AbortOnDropHandle<()>,
}

impl Remote {
    async fn call(
        &self,
        kind: from_worker::Kind,
        is_critical: bool,
    ) -> Result<to_worker::Kind, Error> {
        self.send(kind, is_critical, false).await
    }

    async fn send(
        &self,
        kind: from_worker::Kind,
        is_critical: bool,
        is_standing: bool,
    ) -> Result<to_worker::Kind, Error> {
        let (answer, answered) = oneshot::channel();
        let pending = async {
            self.calls.send(PendingCall { kind, is_critical, is_standing, answer }).await.ok()?;
            answered.await.ok()
        };
        match timeout(CALL_TIMEOUT, pending).await {
            Ok(Some(outcome)) => outcome,
            Ok(None) | Err(_) => Err(Error::Unavailable("no replica answered in time".to_owned())),
        }
    }
}

impl ClusterClient for Remote {
    fn me(&self) -> WorkerId {
        self.me
    }

    fn propose(&self, command: Command) -> Call<'_, Result<Reply, Refusal>> {
        let (proposal, has_lines) = (encode_command(&command), command.line_count() > 0);
        let is_critical = matches!(
            command,
            Command::Heartbeat { .. } | Command::Register(_) | Command::Disconnect(_)
        );
        Box::pin(async move {
            let _permit = if has_lines {
                self.output.acquire_many(wire::weight(&proposal)).await.ok()
            } else {
                None
            };
            answer_of(self.call(from_worker::Kind::Propose(proposal), is_critical).await?)
        })
    }

    fn stand(&self, claim: Command) -> Call<'_, Result<Reply, Refusal>> {
        let kind = from_worker::Kind::Propose(encode_command(&claim));
        Box::pin(async move { answer_of(self.send(kind, false, true).await?) })
    }

    fn compress(&self, lines: &[Line]) -> LineBatch {
        compress_lines(lines)
    }

    fn want(&self, want: Want) {
        self.wants.send_replace(want);
    }

    fn declared(&self, known: u64, after: String) -> Call<'_, ActionCatalog> {
        Box::pin(async move {
            let request = from_worker::Kind::Catalog(pb::CatalogRequest { known, after });
            let answer = self.call(request, false).await?;
            let to_worker::Kind::Catalog(page) = answer else { return Err(unexpected()) };
            Ok(wire::catalog_of(page))
        })
    }

    fn notification_context(&self, job: JobId) -> Call<'_, NotificationContext> {
        Box::pin(async move {
            let answer =
                self.call(from_worker::Kind::Background(job.to_bytes().into()), false).await?;
            let to_worker::Kind::Background(answer) = answer else { return Err(unexpected()) };
            let pb::Background { last_note, is_failing, output, cluster, is_run, public_url } =
                answer;
            Ok(NotificationContext { last_note, is_failing, output, cluster, is_run, public_url })
        })
    }

    fn input(&self, job: JobId, parameter: String, from: u64) -> Call<'_, InputPage> {
        Box::pin(async move {
            let request = pb::InputRequest { job: job.to_bytes().into(), parameter, from };
            let answer = self.call(from_worker::Kind::Input(request), false).await?;
            let to_worker::Kind::Input(page) = answer else { return Err(unexpected()) };
            Ok(InputPage { text: page.text, encodings: page.encodings, next: page.next })
        })
    }

    fn secrets(
        &self,
        job: JobId,
        lease: LeaseId,
        names: Vec<String>,
    ) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(async move {
            let request = pb::SecretsRequest { job: job.to_bytes().into(), lease: lease.0, names };
            let answer = self.call(from_worker::Kind::Secrets(request), false).await?;
            let to_worker::Kind::Secrets(found) = answer else { return Err(unexpected()) };
            Ok(found.values)
        })
    }

    fn removed_runs(&self, runs: Vec<JobId>) -> Call<'_, Vec<JobId>> {
        Box::pin(async move {
            let answer =
                self.call(from_worker::Kind::RemovedRuns(wire::job_ids(&runs)), false).await?;
            let to_worker::Kind::RemovedRuns(runs) = answer else { return Err(unexpected()) };
            Ok(wire::job_ids_of(runs))
        })
    }

    fn compact(&self, job: JobId) -> Call<'_, Compacted> {
        Box::pin(async move {
            let answer =
                self.call(from_worker::Kind::Compact(job.to_bytes().into()), false).await?;
            let to_worker::Kind::Compacted(step) = answer else { return Err(unexpected()) };
            Ok(wire::compacted_of(step))
        })
    }

    fn addresses(&self) -> Vec<String> {
        self.addresses.borrow().clone()
    }

    fn host(&self) -> Option<&dyn Host> {
        None
    }
}

fn answer_of(kind: to_worker::Kind) -> Result<Result<Reply, Refusal>, Error> {
    let to_worker::Kind::Answer(answer) = kind else { return Err(unexpected()) };
    decode_answer(&answer).map_err(Error::Unavailable)
}

fn unexpected() -> Error {
    Error::Unavailable("the replica sent an unexpected kind of answer".to_owned())
}
