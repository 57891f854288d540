//! Triggers, which turn signed webhooks into jobs.
//!
//! The job's id is derived from the action's identity and the event, so every replica finds a redelivery as it finds a
//! repeated idempotency key. Nothing is proposed or audited before the signature has been verified.

mod event;
mod signature;

use std::sync::Arc;

use http::HeaderMap;
use stint_core::{
    ActionName, Command, DeclaredAction, JobId, JobSpec, NewJob, Refusal, SignatureScheme, State,
};

use super::access::Auth;
use super::idempotency::{hash_parts, id_of};
use super::jobs::check_spec_size;
use super::patterns::Patterns;
use super::{Api, ApiError, Caller, RequestContext, View};
use crate::parse::truncate_action;
use event::{Event, Message};
use signature::Signed;

/// The path prefix of triggers, followed by the action's name.
pub(crate) const HOOKS_PATH: &str = "/hooks/";

/// The successful answer to a webhook.
pub(crate) enum WebhookAnswer {
    Job(JobId),
    Empty,
    Text(String),
    Header(&'static str, String),
}

impl Api {
    /// Verifies a webhook, and creates its job unless that exists.
    pub(crate) async fn receive_webhook(
        &self,
        context: RequestContext,
        name: &str,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<WebhookAnswer, ApiError> {
        // A secret that was just replaced through another replica must not count.
        self.barrier().await?;
        let found = self.replica.with_state(|state| {
            let name = state.action_with_alias(name).map_or(name, ActionName::as_str);
            let action = state.declared_action(name)?;
            let identity = state.identities().of_action(&action.name);
            Some((
                action.offer.trigger.as_ref()?.scheme,
                Arc::clone(action),
                identity,
                state.sequence(),
            ))
        });
        let (scheme, action, identity, generated) = found.ok_or_else(|| {
            ApiError::NoSuchAction(format!("no action {:?} has a trigger", truncate_action(name)))
        })?;
        if scheme == SignatureScheme::Slack && event::is_certificate_check(body) {
            return Ok(WebhookAnswer::Empty);
        }
        let keys = self.signing_keys(&action, scheme).await?;
        if let Some(proof) = signature::endpoint_proof(scheme, headers, &keys) {
            return Ok(WebhookAnswer::Header("webhook-challenge-response", proof));
        }
        Signed::read(scheme, headers)?.verify(&keys, body, self.replica.now())?;
        let event = match event::read(scheme, headers, body)? {
            Message::Event(event) => event,
            Message::Handshake(answer) => return Ok(WebhookAnswer::Text(answer)),
        };
        let parts = ["stint webhook", identity.key(), scheme.name(), &event.id];
        let id = id_of(hash_parts(&parts.map(str::as_bytes)));
        let auth = Auth::Trigger { user: format!("trigger:{scheme}") };
        let caller = Caller { context, auth, view: View::ALL };
        self.submit_event(&caller, NewJob::new(id, generated, spec_of(&action, event))).await?;
        // Slack shows the answer to a command in the channel.
        Ok(if scheme == SignatureScheme::Slack {
            WebhookAnswer::Empty
        } else {
            WebhookAnswer::Job(id)
        })
    }

    /// Returns the keys of a trigger's secrets, in the order of its declaration.
    async fn signing_keys(
        &self,
        action: &DeclaredAction,
        scheme: SignatureScheme,
    ) -> Result<Vec<Vec<u8>>, ApiError> {
        let values =
            self.replica.decrypt_secrets(|state| state.secrets_for_trigger(action)).await?;
        let names = action.offer.trigger.iter().flat_map(|trigger| &trigger.secrets);
        let keys: Vec<_> =
            names.filter_map(|name| signature::key(scheme, values.get(name)?)).collect();
        if keys.is_empty() {
            let problem =
                if values.is_empty() { "is not stored" } else { "is not in the sender's format" };
            return Err(ApiError::Conflict(format!(
                "the secret of this trigger {problem}; set it with `stint secret set`"
            )));
        }
        Ok(keys)
    }

    /// Submits a job, unless one has its id. A redelivery may have another body, so nothing is compared.
    async fn submit_event(&self, caller: &Caller, new: NewJob) -> Result<(), ApiError> {
        caller.set_job(new.id);
        if self.replica.job(new.id).await.map_err(ApiError::from_read_error)?.is_some() {
            return Ok(());
        }
        check_spec_size("webhook", &new.spec)?;
        Patterns::default().check(&self.replica, &new.spec)?;
        match self.propose(caller, Command::Submit(new)).await? {
            Ok(_) | Err(Refusal::IdTaken(_)) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        }
    }
}

/// Builds the job of an event. An action with `only_declared` gets only the parameters that it declares.
fn spec_of(action: &DeclaredAction, event: Event) -> JobSpec {
    let declared = &action.offer.declarations;
    let all = [("event".to_owned(), event.kind), ("payload".to_owned(), event.payload)].into_iter();
    let wanted =
        all.filter(|(name, _)| !declared.is_closed || declared.parameters.contains_key(name));
    JobSpec { parameters: Some(wanted.collect()), ..JobSpec::of(action.name.clone()) }
}

/// Warns about triggers that refuse every webhook. It names none, because every team can read it.
pub(super) fn warning(state: &State) -> Option<String> {
    let all = state.declared_actions().filter(|action| action.offer.trigger.is_some());
    let count = all.filter(|action| state.secrets_for_trigger(action).is_empty()).count();
    (count > 0).then(|| {
        format!(
            "webhooks are refused for {} without a stored secret; compare `stint export` with `stint secret list`",
            stint_text::counted(count, "trigger")
        )
    })
}
