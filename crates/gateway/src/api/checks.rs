//! Operations on checks, which monitor jobs that run outside stint.

use std::sync::Arc;

use stint_core::limits::{CHECK_RUN_ID_BYTES_MAX, REPORT_OUTPUT_BYTES_MAX};
use stint_core::{Command, DeclaredRule, Health, Report, Rule, RuleKey, State, Subject};
use stint_credentials::Secret;
use stint_proto::v0;
use subtle::ConstantTimeEq as _;

use super::{Api, ApiError, Caller, RequestContext, health_message};
use crate::limits::listed;
use crate::parse::{or_empty, quoted, timestamp, truncate_action};

/// The path prefix of check URLs, followed by `NAME/SECRET`.
pub(crate) const PING_PATH: &str = "/ping/";

impl Api {
    /// Lists the checks whose name sorts after `after`. A limit of 0 returns all.
    pub(crate) async fn list_checks(
        &self,
        caller: &Caller,
        after: &str,
        limit: u64,
    ) -> Result<Vec<v0::Check>, ApiError> {
        self.list(caller, |state| {
            let rules = caller.view().rules(state);
            let checks = rules.filter_map(|rule| from_rule(state, rule));
            checks.filter(|check| *check.name > *after).take(listed(limit)).collect()
        })
        .await
    }

    pub(crate) async fn report_check(
        &self,
        caller: &Caller,
        request: &v0::ReportCheckRequest,
        run: &[u8],
    ) -> Result<v0::Check, ApiError> {
        let (name, report, run) = (request.name.as_str(), report(request)?, run_id(run)?);
        let check = self.find(caller, |state| named(state, name)).await??.name;
        self.execute(caller, Command::Report { check, report, run }).await?;
        self.replica.with_state(|state| named(state, name))
    }

    /// Generates a new secret for a check and returns its URL path. Only the hash is stored.
    pub(crate) async fn create_check_url(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<String, ApiError> {
        let check = self.find(caller, |state| named(state, name)).await??.name;
        let secret = Secret::generate()?;
        self.execute(caller, Command::SetCheckSecret { check, hash: secret.hash() }).await?;
        Ok(format!("{PING_PATH}{name}/{}", secret.reveal()))
    }

    /// Authenticates a check URL. The error does not reveal whether the check exists.
    pub(crate) async fn authenticate_check_url(
        &self,
        context: RequestContext,
        name: &str,
        secret: &str,
    ) -> Result<Caller, ApiError> {
        let unknown = || {
            let reason = "no check has this URL: it is mistyped or was replaced by a newer one";
            ApiError::NoSuchCheck(reason.to_owned())
        };
        let sent = Secret::parse(secret).ok_or_else(unknown)?.hash();
        self.barrier().await?;
        let subject = Subject::Check(name.to_owned());
        let kept = self.replica.with_state(|state| state.health(&subject)?.secret);
        let is_match = kept.is_some_and(|kept| kept.0.ct_eq(&sent.0).into());
        if is_match { Ok(Caller::for_check(context, name)) } else { Err(unknown()) }
    }
}

/// Describes the check that a rule declares, if it declares one.
fn from_rule(state: &State, declared: &DeclaredRule) -> Option<v0::Check> {
    let Rule::Alerts(subject @ Subject::Check(name), alerts) = &declared.rule else {
        return None;
    };
    let health = state.health(subject).cloned();
    let health = health.unwrap_or_else(|| Arc::new(Health::new(subject.clone())));
    Some(v0::Check {
        name: name.clone(),
        set: declared.set.to_string(),
        status: status(&health).to_owned(),
        expect_every: or_empty(alerts.expect_every),
        slow: or_empty(state.slow_after(subject)),
        started_at: health.started_at.map(timestamp),
        has_url: health.secret.is_some(),
        health: Some(health_message(&health)),
    })
}

fn named(state: &State, name: &str) -> Result<v0::Check, ApiError> {
    let key = |name: &str| RuleKey::Alerts(Subject::Check(name.to_owned()));
    let found = state.rule(&key(name)).and_then(|rule| from_rule(state, rule));
    found.ok_or_else(|| ApiError::undeclared(&key(truncate_action(name))))
}

/// Returns a check's status in the API.
fn status(health: &Health) -> &'static str {
    match health {
        Health { failing: Some(_), .. } => "failing",
        Health { missing, .. } if missing.raised().is_some() => "missing",
        Health { slow, .. } if slow.raised().is_some() => "slow",
        Health { started_at: Some(_), .. } => "running",
        Health { last: Some(_), .. } => "ok",
        Health { .. } => "new",
    }
}

fn report(request: &v0::ReportCheckRequest) -> Result<Report, ApiError> {
    let v0::ReportCheckRequest { event, exit_code, output, .. } = request;
    let invalid = |expected, code| ApiError::field("exitCode", expected, format!("{code}"));
    match (event.as_str(), *exit_code) {
        (_, Some(code @ 256..)) => Err(invalid("an integer from 0 to 255", code)),
        ("start" | "success", Some(code @ 1..)) => {
            Err(invalid("0 unless the event is failure", code))
        }
        ("start", _) => Ok(Report::Start),
        ("" | "success", None | Some(0)) => Ok(Report::Success),
        ("" | "failure", code) => Ok(Report::Failure {
            exit_code: code.map(u32::cast_signed),
            output: output_tail(output),
        }),
        _ => Err(ApiError::field("event", "start, success or failure", quoted(event))),
    }
}

/// Returns the last [`REPORT_OUTPUT_BYTES_MAX`] bytes of the output.
fn output_tail(output: &str) -> String {
    let from = output.ceil_char_boundary(output.len().saturating_sub(REPORT_OUTPUT_BYTES_MAX));
    output.get(from..).unwrap_or_default().to_owned()
}

/// Validates the id of a run. An empty id means that the client gave none.
fn run_id(id: &[u8]) -> Result<Option<String>, ApiError> {
    if id.len() > CHECK_RUN_ID_BYTES_MAX || !id.iter().all(u8::is_ascii_graphic) {
        return Err(ApiError::InvalidParameters(format!(
            "the id of a run has at most {CHECK_RUN_ID_BYTES_MAX} ASCII characters without spaces, such as a UUID"
        )));
    }
    Ok((!id.is_empty()).then(|| String::from_utf8_lossy(id).into_owned()))
}
