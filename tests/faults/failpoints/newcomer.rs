//! Replicas that join, become voters and are removed again while other replicas fail.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;

use crate::support::program::failpoints_program;
use crate::support::{http, wait_for};

use super::driver::Driver;

/// A replica that is being added and then removed.
pub(super) struct Newcomer {
    number: usize,
    invitation: String,
    joining: Option<Child>,
    removal: Option<JoinHandle<()>>,
}

impl Driver {
    /// Advances the new replica by one step: invite it, start it once it has joined, and remove it once it is
    /// a voter.
    pub(super) fn step_newcomer(&mut self, target: usize) {
        let via = (target + 1) % 3;
        let Some(newcomer) = &mut self.newcomer else { return self.invite_newcomer(via) };
        let i = newcomer.number;
        if let Some(joining) = &mut newcomer.joining {
            match joining.try_wait() {
                Ok(None) => {}
                Ok(Some(status)) if status.success() => {
                    newcomer.joining = None;
                    self.cluster.spawn(i);
                }
                Ok(Some(_)) | Err(_) => {
                    let config = &self.cluster.replicas[i].config;
                    newcomer.joining = Some(join(config, &newcomer.invitation));
                }
            }
            return;
        }
        let id = self.cluster.replicas[i].id.clone();
        let Ok(members) = self.cluster.members(via) else { return };
        let member = members.iter().find(|member| member["id"] == id.as_str());
        match member {
            None if newcomer.removal.is_some() => self.forget_newcomer(),
            Some(member) if member["isVoter"] == true => {
                let is_removing =
                    newcomer.removal.as_ref().is_some_and(|removal| !removal.is_finished());
                if !is_removing {
                    let address = self.cluster.replicas[via].address.clone();
                    newcomer.removal = Some(std::thread::spawn(move || {
                        let path = format!("/api/v0/meta/members/{id}?force=true");
                        // The member list shows whether the removal worked.
                        drop(http::request(&address, "DELETE", &path, None, None));
                    }));
                }
            }
            Some(_) | None => {}
        }
    }

    fn invite_newcomer(&mut self, via: usize) {
        let body = r#"{"expiresIn":"5m"}"#;
        let Ok(response) = self.cluster.post(via, "/api/v0/meta/invitations", body) else { return };
        if response.status != 201 {
            return;
        }
        let invitation = response.json()["invitation"].as_str().expect("no invitation").to_owned();
        self.newest_replica += 1;
        let options = self.options.clone();
        let number = self.cluster.new_replica(self.newest_replica, &options);
        self.cluster.replicas[number].program = failpoints_program();
        let joining = Some(join(&self.cluster.replicas[number].config, &invitation));
        self.newcomer = Some(Newcomer { number, invitation, joining, removal: None });
    }

    fn forget_newcomer(&mut self) {
        let Some(newcomer) = self.newcomer.take() else { return };
        if self.cluster.replicas[newcomer.number].is_running() {
            self.cluster.kill(newcomer.number);
        }
        if let Some(removal) = newcomer.removal {
            removal.join().expect("thread panicked");
        }
    }

    /// Keeps stepping until the new replica is gone.
    pub(super) fn remove_newcomer(&mut self) {
        wait_for("the new replica to be removed", || {
            if self.newcomer.is_none() {
                return Ok(());
            }
            self.step_newcomer(0);
            std::thread::sleep(std::time::Duration::from_millis(100));
            Err(self.newcomer.as_ref().map(|newcomer| newcomer.number))
        });
    }
}

fn join(config: &Path, invitation: &str) -> Child {
    Command::new(failpoints_program())
        .args(["cluster", "join", "--invitation", invitation, "--config"])
        .arg(config)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("spawn failed")
}
