//! Adds replicas to a running cluster and removes them.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::cluster::{Cluster, Options, Replica, config, issue_certificates, path};
use super::program::{CommandOutput, run_program, under_test};
use super::requests::wait_for_response;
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
    pub(crate) fn new_replica(&mut self, number: usize, options: &Options) -> usize {
        let replica = self.detached_replica(number, &Layout::default(), options);
        self.replicas.push(replica);
        self.replicas.len() - 1
    }

    /// Writes a new replica's configuration with a custom layout, without adding the replica to `replicas`.
    pub(crate) fn detached_replica(
        &self,
        number: usize,
        layout: &Layout,
        options: &Options,
    ) -> Replica {
        let address = &self.replicas[0].address;
        let net = address.rsplit_once('.').expect("no address").0;
        let base = self.dir.path().join(number.to_string());
        let replica = Replica {
            id: format!("{number:012x}"),
            address: format!("{net}.{}:7400", layout.host.unwrap_or(number)),
            config: base.with_extension("toml"),
            log: base.with_extension("log"),
            data_dir: layout.data_dir.clone().unwrap_or(base),
            program: under_test(),
            child: None,
        };
        fs::write(&replica.config, config(&replica, &[], options)).expect("I/O error");
        if let Some(authority) = self.authority() {
            issue_certificates(&replica, authority, self.dir.path());
        }
        replica
    }

    /// Creates an invitation on replica `i`.
    pub(crate) fn invite(&self, i: usize, expires_in: &str) -> String {
        let body = format!(r#"{{"expiresIn":"{expires_in}"}}"#);
        let response = wait_for("an invitation", || {
            let response = self.post(i, "/api/v0/meta/invitations", &body)?;
            // An election may be in progress.
            if response.status == 503 { Err(format!("{response:?}")) } else { Ok(response) }
        });
        assert_eq!(response.status, 201, "{response:?}");
        response.json()["invitation"].as_str().expect("no invitation").to_owned()
    }

    /// Runs `stint cluster join` for replica `i`.
    pub(crate) fn join(&self, i: usize, invitation: &str) -> CommandOutput {
        let config = path(&self.replicas[i].config);
        run_program(
            &self.replicas[i].program,
            &["cluster", "join", "--config", config, "--invitation", invitation],
        )
    }

    /// Creates a replica, joins it through replica `via`, starts it and waits until it is a voter.
    pub(crate) fn add_replica(&mut self, via: usize, number: usize, options: &Options) -> usize {
        let i = self.new_replica(number, options);
        self.admit(via, i);
        i
    }

    /// Joins replica `i` through replica `via`, starts it and waits until it is a voter.
    pub(crate) fn admit(&mut self, via: usize, i: usize) {
        let invitation = self.invite(via, "10m");
        // Joining is safe to retry after an election or a timeout.
        wait_for("a replica to join", || {
            let joined = self.join(i, &invitation);
            if joined.code == Some(0) { Ok(()) } else { Err(joined) }
        });
        self.start_as_voter(via, i);
    }

    /// Starts replica `i`, which has already joined, and waits until it is a voter.
    pub(crate) fn start_as_voter(&mut self, via: usize, i: usize) {
        self.spawn(i);
        let id = self.replicas[i].id.clone();
        for observer in [via, i] {
            wait_for(&format!("replica {observer} to list replica {id} as a voter"), || {
                let members = self.members(observer)?;
                let is_new_member = |member: &&Value| member["id"] == id.as_str();
                if members
                    .iter()
                    .find(is_new_member)
                    .is_some_and(|member| member["isVoter"] == true)
                {
                    return Ok(());
                }
                Err(format!("{members:?}\n{}", self.log_tail(i)))
            });
        }
    }

    /// Asks replica `via` to remove replica `i`.
    pub(crate) fn remove(&self, via: usize, i: usize) -> super::http::Response {
        let path = format!("/api/v0/meta/members/{}", self.replicas[i].id);
        self.delete(via, &path).expect("request failed")
    }

    /// Like `remove`, but retries until the removal succeeds.
    pub(crate) fn remove_with_retry(&self, via: usize, i: usize) {
        let path = format!("/api/v0/meta/members/{}", self.replicas[i].id);
        wait_for_response(&path, 204, || self.delete(via, &path));
    }

    /// Returns the members according to replica `i`.
    pub(crate) fn members(&self, i: usize) -> Result<Vec<Value>, String> {
        let status = self.get(i, "/api/v0/meta/cluster_status")?;
        Ok(status.json()["members"].as_array().cloned().unwrap_or_default())
    }

    /// Returns whether replica `i` has exited. Its exit status can still be collected.
    pub(crate) fn has_exited(&mut self, i: usize) -> bool {
        let child = self.replicas[i].child.as_mut();
        child.is_none_or(|child| matches!(child.try_wait(), Ok(Some(_))))
    }
}
