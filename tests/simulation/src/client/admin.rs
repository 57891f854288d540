//! A client that declares teams and their actions, changes their secrets, and backfills a team's cron.

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stint_checkers::{BACKFILL_SCHEDULE, SecretWrite, team_of};

use super::Client;
use crate::replica::CAPACITY;
use crate::trace::now;

/// One action of each team, and one of the cluster. Each reads the secret of its owner.
pub(crate) const DECLARED_ACTIONS: [&str; 3] = ["data-load", "web-render", "dump"];
/// The action of the cron that is backfilled.
pub(crate) const BACKFILL_ACTION: &str = "web-report";
/// The start of every secret value.
pub(crate) const SECRET_PREFIX: &str = "plaintext-";
pub(crate) const ROTATE_KEY: &str = "/meta/secret-key/rotate";

/// The name of every secret. The same name makes it likely that a wrong owner is noticed.
const SECRET: &str = "db";
/// The days to backfill. The last is the day of the simulation, which has two past ticks.
const DAYS: [&str; 3] = ["2027-01-13", "2027-01-14", "2027-01-15"];
const PAUSE: Duration = Duration::from_millis(100);

impl Client {
    /// Sets up the teams, and then sends random requests until the given time.
    pub(crate) async fn run_admin(mut self, until: Duration) {
        while now() < until && !self.set_up().await {
            tokio::time::sleep(PAUSE).await;
        }
        for action in DECLARED_ACTIONS {
            self.change_secret(team_of(action), false).await;
        }
        while now() < until {
            let team = team_of(self.rng.one_of::<&str>(&DECLARED_ACTIONS));
            match self.rng.below(16) {
                0 | 1 => drop(self.declare_teams().await),
                2..=5 => self.change_secret(team, false).await,
                6 => self.change_secret(team, true).await,
                7 | 8 => self.post_and_count(ROTATE_KEY, json!({}), "secret key rotated").await,
                9 => drop(self.put_cron().await),
                10 => {
                    let path = format!("/crons/{BACKFILL_ACTION}/backfill/cancel");
                    self.post_and_count(&path, json!({}), "backfill canceled").await;
                }
                _ => drop(self.start_backfill().await),
            }
            let pause = self.rng.ms(200, 1_200);
            tokio::time::sleep(pause).await;
        }
        self.trace.observations().is_admin_done = true;
    }

    /// Declares everything and starts the first backfill. Returns whether that definitely succeeded.
    async fn set_up(&mut self) -> bool {
        let action = |name: &str| {
            format!(
                "[actions.{name}]\ncommand = ['/simulated']\nuser = 'jobs'\n\
                 environment = {{ PASSWORD = '{{secret:{SECRET}}}' }}\n"
            )
        };
        let [data, web, cluster] = DECLARED_ACTIONS.map(action);
        let report = action(BACKFILL_ACTION);
        self.declare_teams().await
            && self.declare(format!("set = 'etl'\nteam = 'data'\n{data}")).await
            && self.declare(format!("set = 'site'\nteam = 'web'\n{web}{report}")).await
            && self.declare(format!("set = 'backups'\n{cluster}")).await
            && self.put_cron().await
            && self.start_backfill().await
    }

    /// Declares the teams with new random quotas.
    async fn declare_teams(&mut self) -> bool {
        let [data, web] = [(); 2].map(|()| {
            let (running, waiting) = (self.rng.between(1, 2), self.rng.between(2, 5));
            format!("max_running = {running}, max_waiting = {waiting}")
        });
        self.declare(format!(
            "set = 'teams'\nteams.data = {{ workers = 'pool == data', {data} }}\n\
             teams.web = {{ users = ['jobs'], {web} }}"
        ))
        .await
    }

    async fn declare(&mut self, text: String) -> bool {
        self.post("/declarations", json!({"text": text})).await
    }

    /// Sets a secret to a value that no other request uses, or deletes it.
    async fn change_secret(&mut self, team: Option<&str>, is_deletion: bool) {
        let (started, owner) = (now(), team.unwrap_or_default());
        let value = (!is_deletion).then(|| format!("{SECRET_PREFIX}{owner}-{started:?}"));
        let (_, response) = if let Some(value) = &value {
            let body = json!({"name": SECRET, "team": owner, "value": value});
            self.send(Method::POST, "/secrets", Some(body), None).await
        } else {
            self.send(Method::DELETE, &format!("/secrets/{SECRET}?team={owner}"), None, None).await
        };
        let confirmed = response.is_ok_and(|(status, _)| status.is_success()).then(now);
        let write = SecretWrite { team: team.map(str::to_owned), value, started, confirmed };
        self.trace.observations().secret_writes.push(write);
    }

    /// Creates the cron, or changes whether its jobs fail.
    async fn put_cron(&mut self) -> bool {
        let code = u64::from(self.rng.one_in(3)).to_string();
        let body = json!({
            "action": BACKFILL_ACTION, "schedule": BACKFILL_SCHEDULE, "retries": self.rng.below(2),
            "parameters": {"ms": "400", "code": code}, "capacityMap": {CAPACITY.0: 1},
        });
        self.post("/crons", body).await
    }

    /// Starts a backfill of one or two days. The cluster rejects this while another one is running.
    async fn start_backfill(&mut self) -> bool {
        let first = self.rng.index(DAYS.len());
        let last = (first + self.rng.index(2)).min(DAYS.len() - 1);
        let rerun = *self.rng.one_of(&["none", "failed", "all"]);
        let body = json!({
            "from": DAYS.get(first), "to": DAYS.get(last), "rerun": rerun, "maxRunning": self.rng.between(1, 3),
        });
        self.post(&format!("/crons/{BACKFILL_ACTION}/backfill"), body).await
    }

    async fn post_and_count(&mut self, path: &str, body: Value, counter: &'static str) {
        if self.post(path, body).await {
            self.trace.count(counter);
        }
    }

    /// Returns whether the request definitely succeeded.
    async fn post(&mut self, path: &str, body: Value) -> bool {
        let (_, response) = self.send(Method::POST, path, Some(body), None).await;
        let Ok((status, answer)) = response else { return false };
        // A team's default storage quota shrinks with the free disk space.
        let is_out_of_space = answer.to_string().contains("quota storage_bytes")
            && self.trace.observations().faults.contains_key("full disk");
        if status == StatusCode::BAD_REQUEST && !is_out_of_space {
            self.trace.violation(format!("POST {path} was rejected as invalid: {answer}"));
        }
        status.is_success()
    }
}
