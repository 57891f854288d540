//! Imports Dkron jobs in the JSON format of its API: one object, an array, or one object per line.

use crate::names::Names;
use crate::options::{InputFile, Options};
use crate::plan::shared::Mail;
use crate::plan::{Action, Item, Plan, Schedule, Unsupported, Value};
use crate::readers::node::{self, Name, Node};
use crate::readers::timing::{self, Dialect};
use crate::selector;

mod executor;
mod zone;

/// The time zone of the server's clock.
struct ServerZone {
    /// `None` is UTC.
    name: Option<String>,
    /// Whether the zone is just an offset inferred from the jobs' next runs.
    is_inferred: bool,
}

/// Parses jobs into a plan.
///
/// # Errors
/// Returns every problem found.
pub(crate) fn read(sources: &[InputFile], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = Plan::default();
    let (mut names, mut problems) = (Names::for_actions(options), Vec::new());
    let mut jobs = Vec::new();
    for source in sources {
        match node::documents(&source.text) {
            Ok((documents, _)) => {
                jobs.extend(
                    documents.into_iter().flat_map(Node::into_list).map(|job| (job, source)),
                );
            }
            Err((line, what)) => {
                problems.push(format!("{}: invalid JSON: {what}", source.lines(line, line)));
            }
        }
    }
    let name = options.time_zone.clone().or_else(|| zone::infer(jobs.iter().map(|(job, _)| job)));
    let server = ServerZone { is_inferred: name != options.time_zone, name };
    for (job, source) in jobs {
        if let Some(remark) = unsupported_executor(&job, source) {
            plan.parts.push(Item::Remark(remark));
            continue;
        }
        match action(job, source, &server, &mut names) {
            Ok(action) => plan.parts.push(Item::Action(Box::new(action))),
            Err(problem) => problems.push(problem),
        }
    }
    if plan.parts.is_empty() && problems.is_empty() {
        problems.push("the input has no jobs; `curl DKRON:8080/v1/jobs` prints them".to_owned());
    }
    plan.scope = plan.first_action().map(str::to_owned);
    plan.notes.push(timing::zone_note(&Options { time_zone: server.name, ..Options::default() }));
    plan.notes.push(
        "Commands do not inherit the user, directory and variables of the Dkron agent. Set `user`, \
         `working_dir` and `environment` where they depend on these."
            .to_owned(),
    );
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

/// Returns a warning if the job uses an executor plugin that stint does not support.
fn unsupported_executor(job: &Node, source: &InputFile) -> Option<String> {
    let executor = job.get_text("executor")?;
    if ["", "shell", "http"].contains(&executor) {
        return None;
    }
    let name = job.get_text("name").unwrap_or_default();
    let place = source.lines(job.first, job.last);
    Some(format!(
        "{place}: the job {name} has the executor {executor}, which is not supported; rewrite it as a command."
    ))
}

fn action(
    mut job: Node,
    source: &InputFile,
    server: &ServerZone,
    names: &mut Names,
) -> Result<Action, String> {
    let place = source.lines(job.first, job.last);
    let sample = zone::Sample::of(&job);
    let (id, _) =
        job.take_text("name").ok_or_else(|| format!("{place}: the job has no \"name\""))?;
    let mut action = Action { name: names.allocate(&id), ..Action::default() };
    let mut unsupported = Unsupported::default();
    if let Some((text, _)) = job.take_text("displayname").filter(|(text, _)| !text.is_empty()) {
        action.keys.set("description", text);
    }
    executor::run(&mut job, &id, &mut action, &mut unsupported, source)
        .map_err(|what| format!("{place}: the job {id} {what}"))?;
    if let Some((retries, _)) = job.take_number("retries", source)?
        && let Ok(retries @ 1..) = i64::try_from(retries)
    {
        action.keys.set("retries", retries.min(i64::from(stint_core::limits::RETRIES_MAX)));
    }
    schedule(&mut job, &id, &mut action, source, server)?;
    if sample.is_some_and(|sample| !sample.fits(server.name.as_deref())) {
        action
            .remarks
            .push("Dkron's `next` run does not match this schedule: check --time-zone.".to_owned());
    }
    concurrency_and_pause(&mut job, &mut action, source);
    tags(&mut job, &mut action);
    for (name, value) in job.into_pairs() {
        let owner = value.as_text().filter(|_| name.text == "owner_email");
        match owner.and_then(|to| Mail::new(to, None)) {
            Some(mail) => action.keys.set("notify", Value::Mail(mail)),
            None => report_unsupported_field(&name, &value, source, &mut unsupported),
        }
    }
    unsupported.report(&mut action);
    Ok(action)
}

/// Records a field that was not imported, with the reason.
fn report_unsupported_field(
    name: &Name,
    value: &Node,
    source: &InputFile,
    unsupported: &mut Unsupported,
) {
    let why = match name.text.as_str() {
        "id" | "status" | "next" | "success_count" | "error_count" | "last_success"
        | "last_error" => {
            // These fields are run history, not configuration.
            return;
        }
        "owner" | "owner_email" => "failure mail needs a full address in owner_email",
        "tags" => "label the workers and set `where` on the action",
        "metadata" => "actions have no metadata other than `description`",
        "processors" => "output is always stored; read it with `stint job logs`",
        "dependent_jobs" => "submit them with `stint job submit` at the end of this job",
        "ephemeral" | "starts_at" | "expires_at" => {
            "set the dates `starts` and `ends` on the schedule"
        }
        _ => "not supported; the job runs without it",
    };
    let is_false = value.as_text().is_some_and(|text| matches!(text, "false" | "0"));
    if value.has_content() && !is_false {
        let matters = ["tags", "dependent_jobs", "ephemeral", "starts_at", "expires_at"];
        unsupported.add_or_pause(
            value.describe(name, source),
            why,
            matters.contains(&name.text.as_str()),
        );
    }
}

fn schedule(
    job: &mut Node,
    id: &str,
    action: &mut Action,
    source: &InputFile,
    server: &ServerZone,
) -> Result<(), String> {
    let mut zone = job.take_text("timezone").map(|(zone, _)| zone).filter(|zone| !zone.is_empty());
    let Some((text, line)) = job.take_text("schedule") else { return Ok(()) };
    let place = source.lines(line, line);
    if let Some((parent, _)) = job.take_text("parent_job").filter(|(parent, _)| !parent.is_empty())
    {
        action.remarks.push(format!(
            "It ran after {parent}, not on its schedule {text} ({place}); end that job with `stint job \
             submit {}`.",
            action.name
        ));
        return Ok(());
    }
    let text = with_hash(&text, id);
    if text == "@manually" || text.starts_with("@at ") {
        action.remarks.push(format!(
            "{text} ({place}): it has no schedule; run it with `stint job submit {}`, and add `--at` to pick a time.",
            action.name
        ));
        return Ok(());
    }
    let mut schedule = Schedule::default();
    if let Some(zone) = zone.take_if(|_| text.starts_with('@') && zone::uses_a_zone(&text)) {
        schedule.remarks.push(format!(
            "timezone: {zone} ({place}): Dkron ignored it for {text} and used the server's time zone."
        ));
    }
    if zone.is_none() && server.is_inferred && zone::uses_a_zone(&text) {
        schedule.remarks.push(
            "Dkron used its server's time zone. Only the current offset could be derived from `next`; for \
             daylight saving time, import with --time-zone ZONE."
                .to_owned(),
        );
    }
    let timing = timing::of(&text, Dialect::Go, zone.as_deref().or(server.name.as_deref()))
        .map_err(|what| format!("{place}: the schedule of {id}: {what}"))?;
    schedule.keys.set("missed", "skip");
    schedule.keys.set("missed_window", "1m");
    schedule.keys.set("expires", "5m");
    timing.put(&mut schedule.keys);
    action.schedules.push(schedule);
    Ok(())
}

/// Translates the job's tags. Dkron runs it on all nodes that match, or on `COUNT` of them with
/// `VALUE:COUNT`. A job without tags matches every node.
fn tags(job: &mut Node, action: &mut Action) {
    let has_tags = job.get_mut("tags").is_some_and(|tags| tags.has_content());
    let mut counts = Vec::new();
    if has_tags {
        let Some(mut labels) = job.get_text_map("tags") else { return };
        for (_, value) in &mut labels {
            if let Some((plain, count)) = value.split_once(':') {
                // Dkron reads a count that is not a number as 0.
                counts.push(count.parse::<u32>().unwrap_or(0));
                *value = plain;
            }
        }
        let Some(selector) = selector::all_of(&labels) else { return };
        job.take("tags");
        action.keys.set("where", selector);
    }
    match (counts.into_iter().min(), action.schedules.first_mut()) {
        (Some(1), _) => {}
        (None, Some(schedule)) => schedule.keys.set("everywhere", Value::True),
        (Some(0), Some(schedule)) => {
            schedule.keys.set("paused", Value::True);
            schedule.remarks.push("Paused, because its tags selected 0 nodes in Dkron.".to_owned());
        }
        (count, _) => {
            let count = count.map_or_else(|| "all".to_owned(), |count| count.to_string());
            action.remarks.push(format!(
                "It ran on {count} of the nodes with its tags, and now runs on one. A schedule with \
                 `everywhere = true` runs on all."
            ));
        }
    }
}

/// Translates `concurrency` and `disabled`.
fn concurrency_and_pause(job: &mut Node, action: &mut Action, source: &InputFile) {
    if job.take_text("concurrency").is_some_and(|(text, _)| text == "forbid") {
        match action.schedules.first_mut() {
            Some(schedule) => schedule.keys.set("overlap", "skip"),
            None => action.keys.set("max_running", 1),
        }
    }
    if let Some((_, line)) = job.take_text("disabled").filter(|(text, _)| text == "true") {
        let place = source.lines(line, line);
        match action.schedules.first_mut() {
            Some(schedule) => schedule.keys.set("paused", Value::True),
            None => action.remarks.push(format!(
                "disabled: true ({place}): use `stint queue pause` to keep its jobs from running."
            )),
        }
    }
}

/// Replaces `~` with the number that Dkron derives from the job's name.
fn with_hash(schedule: &str, name: &str) -> String {
    if schedule.contains('@') || !schedule.contains('~') {
        return schedule.to_owned();
    }
    let hash: u32 = name.chars().map(u32::from).fold(0, u32::wrapping_add);
    let mut field = 0;
    let each = |word: &str| {
        if word.contains('=') {
            return word.to_owned();
        }
        let number = match field {
            2 => hash % 24,
            3 => hash % 28 + 1,
            4 => hash % 12 + 1,
            5 => hash % 7,
            _ => hash % 60,
        };
        field += 1;
        word.replace('~', &number.to_string())
    };
    schedule.split_whitespace().map(each).collect::<Vec<_>>().join(" ")
}
