//! Credentials that let a job submit other jobs: the cluster's addresses, and a token that expires with the
//! run.

use std::collections::BTreeSet;
use std::path::Path;

use sha2::{Digest as _, Sha256};
use stint_core::{Attempt, Command, JobId, RUN_TOKEN_PREFIX, TokenHash};
use stint_worker_api::{Cluster, Error};
use tokio::sync::watch;

use crate::limits::BACKOFF_MIN;
use crate::run::orders::{self, Orders};

/// The number of random bytes in a token, enough to make it unguessable.
const SECRET_BYTES: usize = 32;

/// The variable that holds the token of a run.
pub(crate) const TOKEN_VARIABLE: &str = "STINT_TOKEN";

/// The outcome of issuing a run token.
pub(crate) enum TokenOutcome {
    /// The cluster has stored the token's hash.
    /// Holds the environment variables that pass the credentials to a process.
    Access(Vec<(String, String)>),
    /// The lease is lost.
    Lost,
    /// The run was told to stop before it started.
    Stopped(Orders),
    /// Token generation failed.
    Failed(String),
}

/// Generates a run token and registers it with the cluster. This costs a log entry, so actions must opt in.
/// `ca` is the path of the cluster's CA certificate, if connections use TLS.
pub(crate) async fn issue_token(
    cluster: &Cluster,
    job: JobId,
    attempt: &Attempt,
    submits: BTreeSet<String>,
    ca: Option<&Path>,
    orders: &mut watch::Receiver<Orders>,
) -> TokenOutcome {
    let mut secret = [0; SECRET_BYTES];
    if let Err(error) = getrandom::fill(&mut secret) {
        return TokenOutcome::Failed(format!("cannot generate the run token: {error}"));
    }
    let token = format!("{RUN_TOKEN_PREFIX}{}", hex::encode(secret));
    let command = Command::GiveToken {
        worker: attempt.worker,
        epoch: attempt.epoch,
        job,
        lease: attempt.lease,
        hash: TokenHash(Sha256::digest(&token).into()),
        submits,
    };
    loop {
        let answer = tokio::select! {
            answer = cluster.propose(command.clone()) => answer,
            new = orders::next(orders) => return TokenOutcome::Stopped(new),
        };
        match answer {
            Ok(Ok(_)) => break,
            Ok(Err(refusal)) => {
                tracing::debug!(%job, %refusal, "the run token was refused");
                return TokenOutcome::Lost;
            }
            Err(Error::ReplicaStopped) => return TokenOutcome::Lost,
            Err(error) => tracing::debug!(%job, %error, "cannot register the run token; retrying"),
        }
        tokio::select! {
            () = tokio::time::sleep(BACKOFF_MIN) => {}
            new = orders::next(orders) => return TokenOutcome::Stopped(new),
        }
    }
    let mut variables = vec![
        ("STINT_ADDRESS".to_owned(), cluster.addresses().join(",")),
        (TOKEN_VARIABLE.to_owned(), token),
    ];
    variables.extend(ca.map(|file| ("STINT_CA".to_owned(), file.display().to_string())));
    TokenOutcome::Access(variables)
}
