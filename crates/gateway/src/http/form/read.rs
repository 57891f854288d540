//! One parser for each JSON request body.

use serde_json::Value;
use stint_core::{CapacityMap, Policy, Timeout, limits::RETRIES_MAX};

use super::super::time;
use super::fields::{Fields, Json, Names, boolean, number, text, wrong};
use crate::api::{
    ActionConfigForm, ApiError, BulkForm, CronForm, DeclareForm, InvitationForm, Prune, ReportForm,
    Selection, SettingsForm, Submission, TokenRequest,
};
use crate::parse;

/// The fields of a job in a batch. A single job has the first of them in a header instead.
pub(super) const JOB: Names = &[
    "idempotencyKey",
    "action",
    "parameters",
    "retries",
    "capacityMap",
    "deadline",
    "stopTimeout",
    "scheduledAt",
    "priority",
    "uniqueKey",
    "expiresAt",
    "where",
    "prefer",
];

/// Parses a single submission. Its idempotency key is in a header and is not set here.
pub(in crate::http) fn submission(body: Json<'_>) -> Result<Submission, ApiError> {
    job(&mut body.fields(JOB.split_at(1).1)?)
}

/// Reads all fields of a job except its idempotency key.
pub(super) fn job(fields: &mut Fields) -> Result<Submission, ApiError> {
    Ok(Submission {
        spec: fields.spec()?,
        retries: fields.count_if_given("retries", RETRIES_MAX)?,
        scheduled_at: time::parse("scheduledAt", &fields.text("scheduledAt")?)?,
        policy: Policy {
            priority: parse::priority(fields.if_given("priority", number)?)?,
            unique_key: fields.if_given("uniqueKey", text)?.filter(|key| !key.is_empty()),
            expires_at: time::parse("expiresAt", &fields.text("expiresAt")?)?,
            placement: parse::placement(&fields.text("where")?, &fields.text("prefer")?)?,
        },
        key: None,
    })
}

pub(in crate::http) fn bulk(body: Json<'_>) -> Result<BulkForm, ApiError> {
    let mut fields = body.fields(&["operation", "filter", "all", "dryRun", "next"])?;
    let filter = match fields.take("filter") {
        None => Fields::none(FILTERS),
        Some(Value::Object(filter)) => Fields::within("filter", filter, FILTERS)?,
        Some(other) => return Err(wrong("filter", "an object", &other)),
    };
    Ok(BulkForm {
        operation: fields.text("operation")?,
        selection: selection(filter)?,
        is_all: fields.if_given("all", boolean)?.unwrap_or(false),
        is_dry_run: fields.if_given("dryRun", boolean)?.unwrap_or(false),
        next: fields.text("next")?,
        key: None,
    })
}

/// The fields of a bulk filter, named like the query parameters of `GET /jobs`.
const FILTERS: Names = &[
    "action",
    "worker",
    "running",
    "status",
    "since",
    "until",
    "startedSince",
    "startedUntil",
    "endedSince",
    "endedUntil",
    "parent",
    "cron",
    "text",
    "priority",
    "uniqueKey",
    "failed",
];

/// Parses a bulk filter. Unknown fields are rejected, because ignoring one would select too many jobs.
fn selection(mut fields: Fields) -> Result<Selection, ApiError> {
    let instant = |name: &str, fields: &mut Fields| time::parse(name, &fields.text(name)?);
    let selection = Selection {
        action: fields.text("action")?,
        worker: fields.text("worker")?,
        running: fields.flag_or_text("running")?,
        status: fields.text_or_texts("status")?,
        since: instant("since", &mut fields)?,
        until: instant("until", &mut fields)?,
        started_since: instant("startedSince", &mut fields)?,
        started_until: instant("startedUntil", &mut fields)?,
        ended_since: instant("endedSince", &mut fields)?,
        ended_until: instant("endedUntil", &mut fields)?,
        parent: fields.text("parent")?,
        cron: fields.text("cron")?,
        text: fields.text("text")?,
        priority: fields.if_given("priority", number)?,
        unique_key: fields.text("uniqueKey")?,
        is_failed: fields.if_given("failed", boolean)?.unwrap_or(false),
    };
    match fields.others.first() {
        None => Ok(selection),
        Some(name) => {
            let field = format!("filter.{name}");
            Err(ApiError::field(field, "a filter parameter of GET /jobs", "an unknown name"))
        }
    }
}

pub(in crate::http) fn cron(body: Json<'_>) -> Result<CronForm, ApiError> {
    let mut fields = body.fields(&[
        "action",
        "schedule",
        "parameters",
        "retries",
        "noRetries",
        "capacityMap",
        "deadline",
        "stopTimeout",
        "timeZone",
        "missed",
        "missedWindow",
        "overlap",
        "jitter",
        "except",
        "only",
        "name",
        "paused",
        "everywhere",
    ])?;
    Ok(CronForm {
        name: parse::cron_name(&fields.text("name")?)?,
        paused: fields.if_given("paused", boolean)?,
        spec: fields.spec()?,
        retries: cron_retries(&mut fields)?,
        schedule: fields.text("schedule")?,
        time_zone: fields.text("timeZone")?,
        policy: parse::cron_policy(parse::CronPolicyFields {
            missed: &fields.text("missed")?,
            window: &fields.text("missedWindow")?,
            overlap: &fields.text("overlap")?,
            jitter: &fields.text("jitter")?,
            except: fields.names("except")?,
            only: fields.names("only")?,
            everywhere: fields.if_given("everywhere", boolean)?.unwrap_or(false),
        })?,
    })
}

/// Reads a cron's retries. Zero disables retries, unless `noRetries` is false. That lets a client post back a
/// cron that it has read, where 0 can also mean the action's default.
fn cron_retries(fields: &mut Fields) -> Result<Option<u32>, ApiError> {
    let retries = fields.count_if_given("retries", RETRIES_MAX)?;
    match (retries, fields.if_given("noRetries", boolean)?) {
        (Some(count @ 1..), Some(true)) => {
            let expected = "false, or `retries` 0";
            Err(ApiError::field("noRetries", expected, format!("true, and `retries` {count}")))
        }
        (_, Some(true)) => Ok(Some(0)),
        (retries, Some(false)) => Ok(retries.filter(|count| *count > 0)),
        (retries, None) => Ok(retries),
    }
}

pub(in crate::http) fn action_config(body: Json<'_>) -> Result<ActionConfigForm, ApiError> {
    let mut fields = body.fields(&["action", "parameters"])?;
    let (action, parameters) = (fields.text("action")?, fields.texts("parameters")?);
    Ok(ActionConfigForm { action, parameters })
}

pub(in crate::http) fn declarations(body: Json<'_>) -> Result<DeclareForm, ApiError> {
    let mut fields =
        body.fields(&["text", "set", "dryRun", "prune", "action", "plan", "takeOver"])?;
    Ok(DeclareForm {
        text: fields.text("text")?,
        set: parse::label("set", &fields.text("set")?)?,
        is_dry_run: fields.if_given("dryRun", boolean)?.unwrap_or(false),
        plan: fields.text("plan")?,
        take_over: fields.if_given("takeOver", boolean)?.unwrap_or(false),
        prune: Prune::from_request(
            fields.if_given("prune", boolean)?.unwrap_or(false),
            fields.text("action")?,
        ),
    })
}

/// Parses a settings change, and also returns the unknown field names.
pub(in crate::http) fn settings(body: Json<'_>) -> Result<(SettingsForm, Vec<String>), ApiError> {
    let mut fields = body.fields(&[
        "jobHistoryCompactionEnabled",
        "jobHistoryToKeep",
        "jobHistoryMaxAge",
        "forgetWorkersAfter",
        // Read-only, but clients may send it back with the other settings.
        "replicaID",
    ])?;
    let form = SettingsForm {
        compaction_enabled: fields.if_given("jobHistoryCompactionEnabled", boolean)?,
        to_keep: fields.if_given("jobHistoryToKeep", number)?,
        max_age: fields.if_given("jobHistoryMaxAge", text)?,
        forget_workers_after: fields.if_given("forgetWorkersAfter", text)?,
    };
    Ok((form, fields.others))
}

pub(in crate::http) fn capacity(body: Json<'_>) -> Result<Option<CapacityMap>, ApiError> {
    let mut fields = body.fields(&["capacityMap"])?;
    fields.amounts("capacityMap")
}

/// Parses how long a draining worker may keep running its jobs.
pub(in crate::http) fn drain_limit(body: Json<'_>) -> Result<Option<Timeout>, ApiError> {
    let mut fields = body.fields(&["limit"])?;
    parse::timeout("limit", &fields.text("limit")?)
}

/// Parses the optional lifetime of an invitation.
pub(in crate::http) fn invitation_time(body: Json<'_>) -> Result<Option<Timeout>, ApiError> {
    let mut fields = body.fields(&["expiresIn"])?;
    parse::timeout("expiresIn", &fields.text("expiresIn")?)
}

pub(in crate::http) fn worker_invitation(body: Json<'_>) -> Result<InvitationForm, ApiError> {
    let mut fields = body.fields(&["labels", "uses", "expiresIn"])?;
    Ok(InvitationForm {
        labels: fields.texts("labels")?.as_ref().map(Into::into).unwrap_or_default(),
        uses: fields.count_if_given("uses", u32::MAX)?,
        expires_in: parse::timeout("expiresIn", &fields.text("expiresIn")?)?,
    })
}

pub(in crate::http) fn pause_reason(body: Json<'_>) -> Result<String, ApiError> {
    let mut fields = body.fields(&["reason"])?;
    fields.text("reason")
}

pub(in crate::http) fn report(body: Json<'_>) -> Result<ReportForm, ApiError> {
    let mut fields = body.fields(&["event", "exitCode", "output"])?;
    Ok(ReportForm {
        event: fields.text("event")?,
        exit_code: fields.count_if_given("exitCode", u8::MAX.into())?,
        output: fields.text("output")?,
    })
}

pub(in crate::http) fn token_request(body: Json<'_>) -> Result<TokenRequest, ApiError> {
    let mut fields = body.fields(&["user", "role", "expiresIn", "description"])?;
    Ok(TokenRequest {
        user: fields.text("user")?,
        role: parse::role(&fields.text("role")?)?,
        expires_in: parse::timeout("expiresIn", &fields.text("expiresIn")?)?,
        description: fields.text("description")?,
    })
}

#[cfg(test)]
mod tests;
