//! Adds replicas to a running cluster and removes them.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::cluster::{Cluster, Options, Replica, certify, config, path};
use super::program::{Run, stint_of, under_test};
use super::wait_for;

/// Overrides the data directory and address that a new replica would get from its number.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    pub(crate) data_dir: Option<PathBuf>,
    /// The last byte of its IP address.
    pub(crate) host: Option<usize>,
}

impl Cluster {
    /// Writes the configuration of a replica that has not joined yet, and returns its index.
    pub(crate) fn newcomer(&mut self, number: usize, options: &Options) -> usize {
        let replica = self.outsider(number, &Layout::default(), options);
        self.replicas.push(replica);
        self.replicas.len() - 1
    }

    /// Like the method above, but with a custom layout and without adding the replica to `replicas`.
    pub(crate) fn outsider(&self, number: usize, place: &Layout, options: &Options) -> Replica {
        let address = &self.replicas[0].address;
        let net = address.rsplit_once('.').expect("no address").0;
        let base = self.dir.path().join(number.to_string());
        let replica = Replica {
            id: format!("{number:012x}"),
            address: format!("{net}.{}:7400", place.host.unwrap_or(number)),
            config: base.with_extension("toml"),
            log: base.with_extension("log"),
            data_dir: place.data_dir.clone().unwrap_or(base),
            program: under_test(),
            child: None,
        };
        fs::write(&replica.config, config(&replica, &[], options)).expect("I/O error");
        if let Some(authority) = self.authority() {
            certify(&replica, authority, self.dir.path());
        }
        replica
    }

    /// Creates an invitation on replica `i`.
    pub(crate) fn invite(&self, i: usize, expires_in: &str) -> String {
        let body = format!(r#"{{"expiresIn":"{expires_in}"}}"#);
        let answer = wait_for("an invitation", || {
            let answer = self.post(i, "/api/v0/meta/invitations", &body)?;
            // An election may be in progress.
            if answer.status == 503 { Err(format!("{answer:?}")) } else { Ok(answer) }
        });
        assert_eq!(answer.status, 201, "{answer:?}");
        answer.json()["invitation"].as_str().expect("no invitation").to_owned()
    }

    /// Runs `stint cluster join` for replica `i`.
    pub(crate) fn join(&self, i: usize, invitation: &str) -> Run {
        let config = path(&self.replicas[i].config);
        stint_of(
            &self.replicas[i].program,
            &["cluster", "join", "--config", config, "--invitation", invitation],
        )
    }

    /// Creates a replica, joins it through replica `by`, starts it and waits until it is a voter.
    pub(crate) fn grow(&mut self, by: usize, number: usize, options: &Options) -> usize {
        let i = self.newcomer(number, options);
        self.admit(by, i);
        i
    }

    /// Joins replica `i` through replica `by`, starts it and waits until it is a voter.
    pub(crate) fn admit(&mut self, by: usize, i: usize) {
        let invitation = self.invite(by, "10m");
        // Joining is safe to retry after an election or a timeout.
        wait_for("a replica to join", || {
            let joined = self.join(i, &invitation);
            if joined.code == Some(0) { Ok(()) } else { Err(joined) }
        });
        self.starts_voting(by, i);
    }

    /// Starts replica `i`, which has already joined, and waits until it is a voter.
    pub(crate) fn starts_voting(&mut self, by: usize, i: usize) {
        self.spawn(i);
        let id = self.replicas[i].id.clone();
        for asked in [by, i] {
            wait_for(&format!("replica {asked} to list replica {id} as a voter"), || {
                let members = self.members(asked)?;
                let is_one = |member: &&Value| member["id"] == id.as_str();
                if members.iter().find(is_one).is_some_and(|member| member["isVoter"] == true) {
                    return Ok(());
                }
                Err(format!("{members:?}\n{}", self.log_tail(i)))
            });
        }
    }

    /// Asks replica `by` to remove replica `i`.
    pub(crate) fn remove(&self, by: usize, i: usize) -> super::http::Answer {
        let path = format!("/api/v0/meta/members/{}", self.replicas[i].id);
        self.delete(by, &path).expect("request failed")
    }

    /// Like `remove`, but retries until the removal succeeds.
    pub(crate) fn remove_soon(&self, by: usize, i: usize) {
        let path = format!("/api/v0/meta/members/{}", self.replicas[i].id);
        wait_for("a replica to be removed", || {
            let answer = self.delete(by, &path)?;
            if answer.status == 204 { Ok(()) } else { Err(format!("{answer:?}")) }
        });
    }

    /// Returns the members according to replica `i`.
    pub(crate) fn members(&self, i: usize) -> Result<Vec<Value>, String> {
        let status = self.get(i, "/api/v0/meta/cluster_status")?;
        Ok(status.json()["members"].as_array().cloned().unwrap_or_default())
    }

    /// Returns whether replica `i` has exited. Its exit status can still be collected.
    pub(crate) fn is_over(&mut self, i: usize) -> bool {
        let child = self.replicas[i].child.as_mut();
        child.is_none_or(|child| matches!(child.try_wait(), Ok(Some(_))))
    }
}
