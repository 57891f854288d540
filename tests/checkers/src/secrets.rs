//! Checks that a run gets a value that was set for its own team, and that had not been replaced when its job was
//! claimed. No fault may make a job fail for lack of its secret. Each team has one secret.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::{AttemptEnd, Event, LeaseId};

use crate::{History, team_of};

/// A request to set or delete a secret.
#[derive(Debug, Clone)]
pub struct SecretWrite {
    /// `None` for the cluster's secret.
    pub team: Option<String>,
    /// `None` for a deletion.
    pub value: Option<String>,
    pub started: Duration,
    /// The time of the successful response. Without one, the request may take effect at any later time.
    pub confirmed: Option<Duration>,
}

/// The value that a run received.
#[derive(Debug, Clone)]
pub struct SecretRead {
    pub lease: LeaseId,
    pub at: Duration,
    /// `None` if the cluster had no such secret.
    pub value: Option<String>,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let (mut violations, mut claims) = (Vec::new(), BTreeMap::new());
    for (index, entry, event) in history.events() {
        if let Event::Claimed(job) = event {
            claims.extend(job.lease().map(|lease| (lease, (team_of(&job.spec.action), entry.at))));
        }
        if let Some((attempt, (_, AttemptEnd::CouldNotStart(reason)))) = event.ended_run()
            && reason.contains("secret")
        {
            violations.push(format!("entry {index}: lease {} failed: {reason}", attempt.lease));
        }
    }
    for read in &history.secret_reads {
        let claim = claims.get(&read.lease);
        if !claim.is_some_and(|(team, claimed)| is_current(history, read, *team, *claimed)) {
            violations.push(format!("{read:?} is not a current value for its claim {claim:?}"));
        }
    }
    violations
}

/// Returns whether the team's secret can have had the value at some time between the claim and the read.
fn is_current(history: &History, read: &SecretRead, team: Option<&str>, claimed: Duration) -> bool {
    let writes = || history.secret_writes.iter().filter(|write| write.team.as_deref() == team);
    let settled = writes().filter(|write| write.confirmed.is_some_and(|at| at < claimed));
    let Some(replaced_before) = settled.map(|write| write.started).max() else {
        return read.value.is_none() || writes().any(|write| write.value == read.value);
    };
    writes().any(|write| {
        write.value == read.value
            && write.started <= read.at
            && write.confirmed.is_none_or(|at| at >= replaced_before)
    })
}
