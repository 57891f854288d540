//! A simulated operator. While faults are injected, it declares limits and a notifier, transfers leadership,
//! drains workers, and adds and removes replicas.

use std::sync::PoisonError;
use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stint_core::WorkerId;
use stint_test_rng::Rng;

use crate::client::send;
use crate::replica::{ACTION, Invitation, NOTIFIER, SERIES_ACTION};
use crate::trace::{Trace, now};

const PAUSE: Duration = Duration::from_millis(400);

/// The membership changes and drains planned for one seed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Changes {
    /// When the fourth replica is invited.
    pub(crate) joins_at: Option<Duration>,
    /// When to remove which replica. The removal waits for a pending join to finish.
    pub(crate) removal: Option<(Duration, usize)>,
    /// Whether workers are occasionally drained with a short time limit.
    pub(crate) has_drains: bool,
}

impl Changes {
    pub(crate) fn generate(rng: &mut Rng) -> Self {
        let joins_at = rng.one_in(2).then(|| rng.ms(3_000, 15_000));
        let size = if joins_at.is_some() { 4 } else { 3 };
        let target = usize::try_from(rng.below(size)).unwrap_or(0);
        // Sometimes shrink a three-member cluster too.
        let is_removing = if joins_at.is_some() { rng.one_in(2) } else { rng.one_in(4) };
        let removal = is_removing.then(|| (rng.ms(12_000, 27_000), target));
        Self { joins_at, removal, has_drains: !rng.one_in(3) }
    }
}

pub(crate) struct Operator {
    pub(crate) hosts: Vec<(String, WorkerId)>,
    pub(crate) rng: Rng,
    pub(crate) trace: Trace,
    pub(crate) changes: Changes,
    pub(crate) invitation: Invitation,
    /// Whether an invited replica has yet to join.
    pub(crate) is_waiting: bool,
    /// Workers that may be draining, with the time at which to resume them.
    pub(crate) draining: Vec<(Duration, WorkerId)>,
}

impl Operator {
    /// Runs until the given time and until all started operations have finished.
    pub(crate) async fn run(mut self, until: Duration) {
        let mut next_transfer = self.rng.ms(2_000, 6_000);
        let mut next_drain = self.rng.ms(2_000, 5_000);
        let mut next_rules = Duration::ZERO;
        loop {
            if self.changes.joins_at.is_some_and(|at| at <= now()) {
                self.invite().await;
            } else if self.changes.removal.is_some_and(|(at, _)| at <= now()) && !self.is_joining()
            {
                self.remove().await;
            } else if now() >= next_rules && now() < until {
                next_rules = now() + self.declare().await;
            } else if now() >= next_transfer && now() < until {
                next_transfer = now() + self.rng.ms(2_000, 9_000);
                self.transfer().await;
            } else if self.draining.iter().any(|(at, _)| *at <= now() || until <= now()) {
                self.resume(now() >= until).await;
            } else if self.changes.has_drains && now() >= next_drain && now() < until {
                next_drain = now() + self.rng.ms(600, 2_500);
                self.drain().await;
            }
            let is_done = self.changes.joins_at.is_none() && self.changes.removal.is_none();
            let is_done = is_done && self.draining.is_empty();
            if is_done && !self.is_joining() {
                self.trace.observations().is_changing = false;
                if now() >= until {
                    return;
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Returns whether an invited replica has yet to join.
    fn is_joining(&mut self) -> bool {
        let last = self.hosts.last().map_or_default(|(name, _)| name.clone());
        self.is_waiting &= !self.trace.observations().members.contains(&last);
        self.is_waiting
    }

    async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Option<(StatusCode, Value)> {
        let (host, _) = self.rng.one_of(&self.hosts).clone();
        let response = send(&host, method.clone(), path, body, None).await;
        let summary = match &response {
            Ok((code, body)) => {
                let detail = body.get("message").and_then(Value::as_str).unwrap_or_default();
                format!("{} {detail}", code.as_u16())
            }
            Err(error) => format!("unknown: {error}"),
        };
        self.trace.log(now(), "operator", &format!("{host} {method} {path}: {summary}"));
        response.ok()
    }

    /// Declares new random limits and returns the time until the next declaration.
    async fn declare(&mut self) -> Duration {
        let [max_running, per_key, shared] =
            [(3, 5), (1, 2), (4, 5)].map(|(a, b)| self.rng.between(a, b));
        let text = format!(
            r#"
            notifiers.ops = {{ action = "{NOTIFIER}", storm = {{ max = 1, within = "2s" }} }}
            limits.shared.max_running = {shared}
            actions.beat.uses = ["shared"]
            actions.{SERIES_ACTION} = {{ prefetch = {max_running}, max_running = {per_key}, uses = ["shared"] }}
            [actions.{ACTION}]
            max_running = {max_running}
            concurrency_key = "{{param:lines}}"
            max_running_per_key = {per_key}
            rate = "3/s"
            uses = ["shared"]
            notify.failure = ["ops"]
            "#
        );
        match self.send(Method::POST, "/declarations", Some(json!({"text": text}))).await {
            Some((StatusCode::OK, _)) => {
                self.trace.count("limits declared");
                self.rng.ms(5_000, 15_000)
            }
            _ => 2 * PAUSE,
        }
    }

    async fn transfer(&mut self) {
        let (_, to) = self.rng.one_of(&self.hosts).clone();
        let response = self.send(Method::POST, &format!("/meta/members/{to}/lead"), None).await;
        if response.is_some_and(|(code, _)| code == StatusCode::NO_CONTENT) {
            self.trace.count("leader transfer");
        }
    }

    async fn drain(&mut self) {
        let (_, target) = self.rng.one_of(&self.hosts).clone();
        let body = json!({"limit": format!("{}ms", self.rng.between(50, 800))});
        // The drain may take effect even if the request fails.
        self.draining.push((now() + self.rng.ms(300, 3_000), target));
        let response =
            self.send(Method::POST, &format!("/workers/{target}/drain"), Some(body)).await;
        if response.is_some_and(|(code, _)| code.is_success()) {
            self.trace.count("drain");
        }
    }

    /// Resumes one drained worker that is due, or any drained worker if `is_all` is set.
    async fn resume(&mut self, is_all: bool) {
        let is_due = |(at, _): &(Duration, WorkerId)| is_all || *at <= now();
        let Some(index) = self.draining.iter().position(is_due) else { return };
        let Some((_, target)) = self.draining.get(index).copied() else { return };
        let response = self.send(Method::POST, &format!("/workers/{target}/resume"), None).await;
        // A removed replica no longer has a worker.
        let is_resumed = |code: StatusCode| code.is_success() || code == StatusCode::NOT_FOUND;
        if response.is_some_and(|(code, _)| is_resumed(code)) {
            self.draining.remove(index);
        }
    }

    async fn invite(&mut self) {
        let body = json!({"expiresIn": "24h"});
        let Some((StatusCode::CREATED, body)) =
            self.send(Method::POST, "/meta/invitations", Some(body)).await
        else {
            return;
        };
        let secret = body.get("invitation").and_then(Value::as_str).map(str::to_owned);
        *self.invitation.lock().unwrap_or_else(PoisonError::into_inner) = secret;
        self.changes.joins_at = None;
        self.is_waiting = true;
    }

    async fn remove(&mut self) {
        let Some((_, target)) = self.changes.removal else { return };
        let Some((name, id)) = self.hosts.get(target).cloned() else { return };
        let response = self.send(Method::DELETE, &format!("/meta/members/{id}"), None).await;
        if response.is_some_and(|(code, _)| {
            code == StatusCode::NO_CONTENT || code == StatusCode::NOT_FOUND
        }) {
            self.trace.observations().members.remove(&name);
            self.trace.count("member removed");
            self.changes.removal = None;
        }
    }
}
