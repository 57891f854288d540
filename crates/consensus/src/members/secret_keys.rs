//! Distributes the key that encrypts stored secrets.
//!
//! A new key is on the disks of a majority before the log refers to it, so it survives what the log survives.
//! Any other member fetches it soon after it has applied that entry. A member first catches up with the log before
//! it hands out a key, so that a removed replica gets none. A replica that joins through `cluster.peers` gets the key
//! with its grant.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use stint_core::SecretKey;
use stint_proto::peer::v1 as pb;
use tonic::Status;

use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::{SECRET_KEY_CHECK_INTERVAL, SECRET_KEY_EXCHANGE_TIMEOUT};
use crate::members::authority::other_members;
use crate::peers::Lane;
use crate::peers::inbound::Sender;
use crate::requests::handle::Requests;
use crate::secret_keys::SecretKeys;
use crate::secret_keys::cipher::Key;

/// The outcome of looking for a key.
pub(crate) enum Search {
    Found(Key),
    /// Every member has answered, and none has the key.
    Lost,
    /// No member that answered has the key, and this one did not answer.
    Unreachable(u64),
}

impl Search {
    pub(crate) fn key(self) -> Result<Key, Error> {
        match self {
            Self::Found(key) => Ok(key),
            Self::Lost => Err(Error::SecretUnreadable(
                "no replica has the key of the stored secrets; put the file `secret-keys` back into a \
                 replica's data directory and restart it, or give up their values with \
                 `stint secret rotate-key --discard-lost`"
                    .to_owned(),
            )),
            Self::Unreachable(id) => Err(Error::SecretKeyUnreachable(id)),
        }
    }
}

/// Fetches the current key and removes obsolete ones, until shutdown.
pub(crate) async fn run(requests: Arc<Requests>) {
    loop {
        tokio::time::sleep(SECRET_KEY_CHECK_INTERVAL).await;
        let problem = maintain(&requests).await.err();
        let notices = problem.iter().map(ToString::to_string).collect();
        requests.node.notices.lock().insert("secret key", notices);
    }
}

async fn maintain(requests: &Requests) -> Result<(), Error> {
    let keys = &requests.node.secret_keys;
    let current = || {
        let view = requests.node.applied.read();
        (view.state.secret_key().cloned(), view.state.secrets_revision())
    };
    let is_missing = current().0.is_some_and(|record| keys.get(record.id).is_none());
    // A replica that is replaying its log may be looking at a key that has since been replaced.
    if is_missing
        && requests.barrier().await.is_ok()
        && let (Some(record), _) = current()
    {
        find(requests, &record).await?.key()?;
    }
    let (record, revision) = current();
    let id = record.map(|record| record.id);
    if keys.has_obsolete(id, revision) {
        change(requests, move |keys| keys.remove_obsolete(id, revision)).await?;
    }
    Ok(())
}

/// Looks for a key on this replica, and then on the other members.
pub(crate) async fn find(requests: &Requests, record: &SecretKey) -> Result<Search, Error> {
    if let Some(key) = requests.node.secret_keys.get(record.id) {
        return Ok(Search::Found(key));
    }
    let request = pb::SecretKeyRequest { wanted: record.id.to_vec(), ..Default::default() };
    let (mut answers, mut search) = (ask_others(requests, &request, None), Search::Lost);
    while let Some((member, answer)) = answers.next().await {
        let Some(answer) = answer else {
            search = Search::Unreachable(member);
            continue;
        };
        if let Some(key) = Key::from_bytes(&answer.key).filter(|key| key.id() == record.id) {
            store(requests, record.revision, key.clone()).await?;
            return Ok(Search::Found(key));
        }
    }
    Ok(search)
}

/// Stores a new key on this replica and on a majority of the voters. With `awaits_all`, it also waits until the
/// other members have answered or timed out.
pub(crate) async fn spread(
    requests: &Requests,
    revision: u64,
    key: &Key,
    awaits_all: bool,
) -> Result<(), Error> {
    store(requests, revision, key.clone()).await?;
    let nodes = requests.node.nodes();
    let is_voter = |id: u64| nodes.get(&id).is_some_and(|(_, is_voter)| *is_voter);
    let needed = nodes.keys().filter(|id| is_voter(**id)).count() / 2 + 1;
    let mut stored = usize::from(is_voter(requests.node.id.get()));
    let mut answers = ask_others(requests, &offer(revision, key), None);
    while stored < needed {
        let Some((member, answer)) = answers.next().await else {
            return Err(Error::Unavailable(format!(
                "only {stored} of the {needed} required replicas stored the new secret key; see \
                 `stint cluster status`"
            )));
        };
        stored += usize::from(answer.is_some() && is_voter(member));
    }
    if awaits_all {
        answers.count().await;
    }
    Ok(())
}

/// Offers the current key to the members that will remain after a removal. One that has only just joined may
/// not have fetched it yet. Failures are ignored, because a lost key must not block repairs of the membership.
pub(crate) async fn hand_over(requests: &Requests, leaving: u64) {
    let Some(record) = requests.node.applied.read().state.secret_key().cloned() else { return };
    if let Ok(Search::Found(key)) = find(requests, &record).await {
        ask_others(requests, &offer(record.revision, &key), Some(leaving)).count().await;
    }
}

/// Answers another member's request.
pub(crate) async fn answer(
    requests: &Requests,
    sender: Sender,
    request: pb::SecretKeyRequest,
) -> Result<pb::SecretKeyResponse, Status> {
    let unavailable = |error: Error| Status::unavailable(error.to_string());
    if let Some(key) = Key::from_bytes(&request.key) {
        requests.node.secret_keys.announce(request.revision);
        store(requests, request.revision, key).await.map_err(unavailable)?;
        return Ok(pb::SecretKeyResponse::default());
    }
    requests.barrier().await.map_err(unavailable)?;
    // Without TLS there is no sender, and any caller can act as a member anyway.
    if sender.replica.is_some_and(|id| !other_members(requests).contains_key(&id)) {
        return Err(Status::permission_denied("only members receive the secret key"));
    }
    let key = request.wanted.try_into().ok().and_then(|id| requests.node.secret_keys.get(id));
    Ok(pb::SecretKeyResponse { key: key.map_or_default(|key| key.reveal().to_vec()) })
}

fn offer(revision: u64, key: &Key) -> pb::SecretKeyRequest {
    pb::SecretKeyRequest { key: key.reveal().to_vec(), revision, ..Default::default() }
}

/// Sends a request to all other members but `except`, and yields each one's answer, or `None` if it failed.
fn ask_others(
    requests: &Requests,
    request: &pb::SecretKeyRequest,
    except: Option<u64>,
) -> FuturesUnordered<impl Future<Output = (u64, Option<pb::SecretKeyResponse>)> + use<>> {
    let calls = FuturesUnordered::new();
    for (member, address) in other_members(requests) {
        if Some(member) == except {
            continue;
        }
        let client = requests.node.peers.client(member, &address, Lane::Request);
        let cluster = requests.node.cluster.to_vec();
        let request = pb::SecretKeyRequest { cluster, ..request.clone() };
        calls.push(async move {
            let call = async { client.ok()?.exchange_secret_key(request).await.ok() };
            let answer = tokio::time::timeout(SECRET_KEY_EXCHANGE_TIMEOUT, call).await;
            (member, answer.ok().flatten().map(tonic::Response::into_inner))
        });
    }
    calls
}

async fn store(requests: &Requests, revision: u64, key: Key) -> Result<(), Error> {
    change(requests, move |keys| keys.add(revision, key)).await
}

/// Changes the file on a thread that may block on the disk.
async fn change(
    requests: &Requests,
    change: impl FnOnce(&SecretKeys) -> Result<(), Error> + Send + 'static,
) -> Result<(), Error> {
    let keys = Arc::clone(&requests.node.secret_keys);
    blocking(move || change(&keys)).await.map_err(|error| Error::Unavailable(error.to_string()))?
}
