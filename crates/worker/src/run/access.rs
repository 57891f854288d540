//! Credentials that let a job submit other jobs: the cluster's addresses, and a token that expires with the
//! run.
//!
//! Registering a token costs a log entry, and most jobs of an application never use theirs. Those get it unregistered. Its
//! first half is the job's id, so a gateway knows to wait for it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::path::Path;

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use stint_core::{Attempt, Command, Epoch, JobId, RUN_TOKEN_PREFIX, Signature, TokenHash};
use stint_declare::Action;
use stint_pause::RetryPause;
use stint_worker_api::{Cluster, Error};
use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, timeout};

use crate::host::proc::RunId;
use crate::limits::{BACKOFF_MAX, BACKOFF_MIN, TOKEN_DELAY};

/// The number of random bytes in a token, enough to make it unguessable.
const SECRET_BYTES: usize = 16;

/// The number of secrets that one system call generates.
const SECRETS_AT_ONCE: usize = 16;

/// The variable that holds the token of a run.
pub(crate) const TOKEN_VARIABLE: &str = "STINT_TOKEN";

/// The variable with the path of the cluster's CA certificate.
pub(crate) const CA_VARIABLE: &str = "STINT_CA";

/// The token of one run.
pub(crate) struct Token {
    cluster: Cluster,
    text: String,
    registration: Command,
}

/// Returns the actions that the token of an attempt may submit, or `None` if it gets no token.
pub(crate) fn submits_of(action: &Action, attempt: &Attempt) -> Option<BTreeSet<String>> {
    let mut submits = action.submits.clone();
    submits.extend(action.submits_application().then(|| Signature::OWN_APPLICATION.to_owned()));
    (attempt.traits.has_children || !submits.is_empty()).then_some(submits)
}

/// Generates the text of a token.
pub(crate) fn generate(job: JobId) -> Result<String, String> {
    let secret =
        next_secret().map_err(|error| format!("cannot generate the run token: {error}"))?;
    Ok([RUN_TOKEN_PREFIX, &hex::encode([job.to_bytes(), secret].as_flattened())].concat())
}

/// Returns the variables with which a process finds the cluster. `ca` is set if connections use TLS.
pub(crate) fn variables(cluster: &Cluster, ca: Option<&Path>) -> Vec<(String, String)> {
    let mut variables = vec![("STINT_ADDRESS".to_owned(), cluster.addresses().join(","))];
    variables.extend(ca.map(|file| (CA_VARIABLE.to_owned(), file.display().to_string())));
    variables
}

impl Token {
    pub(crate) fn of(
        cluster: &Cluster,
        epoch: Epoch,
        RunId { job, lease }: RunId,
        text: String,
        submits: BTreeSet<String>,
    ) -> Self {
        let (worker, hash) = (cluster.me(), TokenHash(Sha256::digest(&text).into()));
        let registration = Command::GiveToken { worker, epoch, job, lease, hash, submits };
        Self { cluster: Cluster::clone(cluster), text, registration }
    }

    /// Returns the variables that pass the credentials to a process.
    pub(crate) fn variables(&self, ca: Option<&Path>) -> Vec<(String, String)> {
        let mut variables = variables(&self.cluster, ca);
        variables.push((TOKEN_VARIABLE.to_owned(), self.text.clone()));
        variables
    }

    /// Gives the token's hash to the cluster. Returns false if the lease is lost.
    pub(crate) async fn register(&self) -> bool {
        loop {
            match self.cluster.propose(self.registration.clone()).await {
                Ok(Ok(_)) => return true,
                Ok(Err(refusal)) => {
                    tracing::debug!(%refusal, "a run token was refused");
                    return false;
                }
                Err(Error::ReplicaStopped) => return false,
                Err(error) => tracing::debug!(%error, "cannot register a run token; retrying"),
            }
            sleep(BACKOFF_MIN).await;
        }
    }

    /// Registers the token once the job uses it or turns out not to be short, and then drops `unregistered`.
    pub(crate) async fn register_later(&self, unregistered: SemaphorePermit<'_>) -> Infallible {
        let requested = async {
            match self.cluster.host() {
                Some(host) => host.token_requests().notified().await,
                None => pending().await,
            }
        };
        timeout(TOKEN_DELAY, requested).await.ok();
        // A run with a `disconnect_timeout` can get its lease back.
        let mut pause = RetryPause::new(BACKOFF_MIN, BACKOFF_MAX);
        while !self.register().await {
            sleep(pause.take()).await;
        }
        drop(unregistered);
        pending().await
    }
}

fn next_secret() -> Result<[u8; SECRET_BYTES], getrandom::Error> {
    static UNUSED: Mutex<Vec<[u8; SECRET_BYTES]>> = Mutex::new(Vec::new());
    if let Some(secret) = UNUSED.lock().pop() {
        return Ok(secret);
    }
    let mut secrets = [[0; SECRET_BYTES]; SECRETS_AT_ONCE];
    getrandom::fill(secrets.as_flattened_mut())?;
    let [secret, others @ ..] = secrets;
    UNUSED.lock().extend(others);
    Ok(secret)
}
