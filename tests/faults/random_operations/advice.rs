//! The remedies that the operator knows. It uses one only after a message of the cluster has suggested it.

use std::fs;

use super::operator::Operator;
use crate::support::text;

const KEYRING: &str = "data/authority.json";

impl Operator {
    /// Follows the advice in the error of a command, in each member's status, and in the last log line of a member
    /// that has exited. Panics if a member has exited without advice.
    pub(super) fn follow_advice(&mut self, error: &str) {
        for host in self.running() {
            if self.has_exited(host) {
                self.replace_if_advised(host);
            }
        }
        if error.to_lowercase().contains("synchronize") {
            self.correct_skew();
        }
        let statuses: Vec<_> =
            self.running().into_iter().filter_map(|host| self.status(host).ok()).collect();
        let issues = statuses.iter().filter_map(|status| status["current_issues"].as_array());
        let messages: Vec<_> = issues.flatten().map(|issue| text(&issue["description"])).collect();
        if messages.iter().any(|message| message.contains("stint cluster reset-time")) {
            let outcome = self.call(&["cluster", "reset-time", "--yes"]);
            self.note(&format!("  as advised, reset the time: {outcome:?}"));
        }
        // A replica that cannot tell which side has the outdated keys starts its advice with a condition.
        let with_leader = statuses.iter().filter(|status| status["leaderID"] != "").count();
        let others_have_leader = with_leader + 1 == self.members.len();
        let applies =
            |message: &&str| others_have_leader || !message.contains("if the other replicas");
        for message in messages.into_iter().filter(applies) {
            self.copy_keyring_if_advised(message);
        }
    }

    fn replace_if_advised(&mut self, host: usize) {
        let log = self.site.read(host, "log");
        let advice = format!("stint cluster remove {}", self.members[&host].id);
        let is_advised = log.lines().next_back().is_some_and(|line| line.contains(&advice));
        assert!(is_advised, "the member on host {host} has exited");
        self.note(&format!("  as advised, replacing host {host}"));
        self.site.kill(host);
        self.remove(host);
        fs::remove_dir_all(self.site.path(host, "data")).expect("I/O error");
        fs::remove_file(self.site.path(host, "stint.toml")).expect("I/O error");
        self.join(host);
    }

    /// Discards a join that cannot be resumed, as its error says.
    pub(super) fn discard_join(&mut self, host: usize, error: &str) {
        self.note(&format!("  as advised, discarding the join of host {host}"));
        if let Some(id) = error.split('`').find_map(|it| it.strip_prefix("stint cluster remove ")) {
            self.run(&["cluster", "remove", id]);
        }
        fs::remove_dir_all(self.site.path(host, "data")).expect("I/O error");
        fs::remove_file(self.site.path(host, "stint.toml.setup")).expect("I/O error");
    }

    fn correct_skew(&mut self) {
        let skewed = self.members.iter().find(|(_, member)| member.skew != 0);
        if let Some(host) = skewed.map(|(host, _)| *host) {
            self.note(&format!("  as advised, corrected the clock of host {host}"));
            self.skew(host, 0);
        }
    }

    /// Performs a message's `scp FROM TO` and the restart, unless that has been done.
    fn copy_keyring_if_advised(&mut self, message: &str) -> Option<()> {
        let command = message.split('`').find_map(|part| part.strip_prefix("scp "))?;
        let (from, to) = command.split_once(' ')?;
        let (from, to) = (self.host_of_keyring(from)?, self.host_of_keyring(to)?);
        let is_running = self.site.service(to).is_some();
        if is_running && self.site.read(from, KEYRING) != self.site.read(to, KEYRING) {
            self.note(&format!("  as advised, copied {KEYRING} from host {from} to host {to}"));
            self.copy((from, KEYRING), (to, KEYRING));
            self.site.kill(to);
            self.site.serve(to);
        }
        Some(())
    }

    /// Returns the member that a local or remote argument of `scp` names.
    fn host_of_keyring(&self, argument: &str) -> Option<usize> {
        if argument.starts_with("HOST:") {
            let has_leader = |host: &usize| self.status(*host).is_ok_and(|it| it["leaderID"] != "");
            return self.members.keys().copied().find(has_leader);
        }
        self.members.keys().copied().find(|host| {
            argument == self.site.path(*host, KEYRING)
                || argument == format!("{}:DATA_DIR/authority.json", self.site.ip(*host))
        })
    }
}
