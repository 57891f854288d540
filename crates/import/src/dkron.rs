//! Jobs of Dkron, as its API has them: one, a list, or one a line.

use crate::names::Names;
use crate::node::{self, Node};
use crate::options::{Options, Source};
use crate::plan::{Action, LeftOut, Part, Plan, Schedule, Value};
use crate::shared::Mail;
use crate::timing::{self, Dialect};
use crate::{selector, shell};

/// Reads jobs.
///
/// # Errors
/// All that is wrong with them.
pub(crate) fn read(sources: &[Source], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = Plan::default();
    let (mut names, mut problems) = (Names::default(), Vec::new());
    for source in sources {
        let documents = match node::documents(&source.text) {
            Ok((documents, _)) => documents,
            Err((line, what)) => {
                problems.push(format!("{}: no JSON: {what}", source.lines(line, line)));
                continue;
            }
        };
        for job in documents.into_iter().flat_map(Node::into_list) {
            if let Some(remark) = without_equal(&job, source) {
                plan.parts.push(Part::Remark(remark));
                continue;
            }
            match action(job, source, options, &mut names) {
                Ok(action) => plan.parts.push(Part::Action(Box::new(action))),
                Err(problem) => problems.push(problem),
            }
        }
    }
    if plan.parts.is_empty() && problems.is_empty() {
        problems
            .push("there is no job in it; `curl DKRON:8080/v1/jobs` prints all of them".to_owned());
    }
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

/// What is said of a job that a plugin of Dkron does.
fn without_equal(job: &Node, source: &Source) -> Option<String> {
    let mut job = job.clone();
    let (executor, _) = job.take_text("executor")?;
    if ["", "shell", "http"].contains(&executor.as_str()) {
        return None;
    }
    let (name, _) = job.take_text("name").unwrap_or_default();
    let place = source.lines(job.first, job.last);
    Some(format!(
        "{place}: the job {name} has the executor {executor}, which has no equal: write what it does as a \
         command."
    ))
}

fn action(
    mut job: Node,
    source: &Source,
    options: &Options,
    names: &mut Names,
) -> Result<Action, String> {
    let place = source.lines(job.first, job.last);
    let (id, _) =
        job.take_text("name").ok_or_else(|| format!("{place}: a job without a \"name\""))?;
    let mut action = Action { name: names.keep(&id), ..Action::default() };
    let mut left = LeftOut::default();
    if let Some((text, _)) = job.take_text("displayname").filter(|(text, _)| !text.is_empty()) {
        action.keys.set("description", text);
    }
    run(&mut job, &mut action, &mut left, source)
        .map_err(|what| format!("{place}: the job {id} {what}"))?;
    if let Some((retries, _)) = job.take_text("retries")
        && let Ok(retries @ 1..) = retries.parse::<i64>()
    {
        action.keys.set("retries", retries.min(i64::from(stint_core::limits::RETRIES_MAX)));
    }
    schedule(&mut job, &id, &mut action, source, options)?;
    restrain(&mut job, &mut action, source);
    tags(&mut job, &mut action);
    for (name, value) in job.into_pairs() {
        let owner = value.as_text().filter(|_| name.text == "owner_email");
        match owner.and_then(|to| Mail::new(to, None)) {
            Some(mail) => action.keys.set("notify", Value::Mail(mail)),
            None => left_out(&name.text, name.line, &value, source, &mut left),
        }
    }
    action.remarks.extend(left.into_remarks());
    Ok(action)
}

/// What is left of a job, and why it has no equal.
fn left_out(name: &str, line: usize, value: &Node, source: &Source, left: &mut LeftOut) {
    let why = match name {
        "id" | "status" | "next" | "success_count" | "error_count" | "last_success"
        | "last_error" => {
            // It says what has happened, and nothing of what is to.
            return;
        }
        "owner" | "owner_email" => "only a mail address in owner_email is told of failures",
        "tags" => "give workers labels, and the action a `where`",
        "metadata" => "an action has a description and no other marks",
        "processors" => "output is kept, and `stint job logs` prints it",
        "dependent_jobs" => "the last command of this one can submit them, by `stint job submit`",
        "ephemeral" | "starts_at" | "expires_at" => {
            "a schedule begins when it is there, and ends when it is removed"
        }
        _ => "it has no equal",
    };
    let is_false = value.as_text().is_some_and(|text| matches!(text, "false" | "0"));
    if value.is_something() && !is_false {
        let shown = value.shown().map(|text| format!(": {text}")).unwrap_or_default();
        left.add(format!("{name}{shown} ({})", source.lines(line, value.last)), why);
    }
}

fn schedule(
    job: &mut Node,
    id: &str,
    action: &mut Action,
    source: &Source,
    options: &Options,
) -> Result<(), String> {
    let zone = job.take_text("timezone").map(|(zone, _)| zone).filter(|zone| !zone.is_empty());
    let zone = zone.or_else(|| options.time_zone.clone());
    let Some((text, line)) = job.take_text("schedule") else { return Ok(()) };
    let place = source.lines(line, line);
    if let Some((parent, _)) = job.take_text("parent_job").filter(|(parent, _)| !parent.is_empty())
    {
        action.remarks.push(format!(
            "It ran after {parent} and not by its schedule {text} ({place}): have that one end with `stint job \
             submit {}`.",
            action.name
        ));
        return Ok(());
    }
    let text = with_hash(&text, id);
    if text == "@manually" || text.starts_with("@at ") {
        action.remarks.push(format!(
            "{text} ({place}): it has no schedule; `stint job submit {}` runs it, with `--at` at some time.",
            action.name
        ));
        return Ok(());
    }
    let timing = timing::of(&text, Dialect::Go, zone.as_deref())
        .map_err(|what| format!("{place}: the schedule of {id}: {what}"))?;
    let mut schedule = Schedule::default();
    schedule.keys.set("schedule", timing.text);
    if let Some(zone) = timing.time_zone {
        schedule.keys.set("time_zone", zone);
    }
    action.schedules.push(schedule);
    Ok(())
}

/// Where it runs: on all nodes with its tags, or with `VALUE:COUNT` on so many of them.
fn tags(job: &mut Node, action: &mut Action) {
    let Some(mut labels) = job.texts_of("tags") else { return };
    let mut counts = Vec::new();
    for (_, value) in &mut labels {
        if let Some((plain, count)) = value.split_once(':')
            && let Ok(count) = count.parse::<u32>()
        {
            counts.push(count);
            *value = plain;
        }
    }
    let Some(selector) = selector::all_of(&labels) else { return };
    job.take("tags");
    action.keys.set("where", selector);
    match (counts.into_iter().min(), action.schedules.first_mut()) {
        (Some(1), _) => {}
        (None, Some(schedule)) => schedule.keys.set("everywhere", Value::True),
        (count, _) => {
            let count = count.map_or_else(|| "all".to_owned(), |count| count.to_string());
            action.remarks.push(format!(
                "It ran on {count} of the nodes with its tags, and now runs on one. A schedule with \
                 `everywhere = true` runs on all."
            ));
        }
    }
}

/// Whether it may run at all, and twice at a time.
fn restrain(job: &mut Node, action: &mut Action, source: &Source) {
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
                "disabled: true ({place}): `stint queue pause` holds its jobs back."
            )),
        }
    }
}

/// Dkron puts a number in the place of `~` that is made from the name of the job: the same one is written.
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

/// What it runs.
fn run(
    job: &mut Node,
    action: &mut Action,
    left: &mut LeftOut,
    source: &Source,
) -> Result<(), String> {
    let executor = job.take_text("executor").map(|(name, _)| name).filter(|name| !name.is_empty());
    let mut config = job.take("executor_config").unwrap_or_default();
    // Before there were executors, a job had its command itself.
    let command = config.take_text("command").filter(|(text, _)| !text.is_empty());
    let older = job.take_text("command").filter(|(text, _)| !text.is_empty());
    let is_true = |text: Option<(String, usize)>| text.is_some_and(|(text, _)| text == "true");
    let is_shell = is_true(config.take_text("shell")) | is_true(job.take_text("shell"));
    match executor.as_deref().unwrap_or("shell") {
        "shell" => {
            let (command, _) = command.or(older).ok_or("has no command")?;
            shell_command(&command, is_shell, action);
            for list in
                [config.take("env"), job.take("environment_variables")].into_iter().flatten()
            {
                let texts = list.into_texts();
                let pairs = texts.iter().flat_map(|text| text.split(','));
                let pairs = pairs.filter_map(|pair| pair.split_once('='));
                let pairs: Vec<_> =
                    pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
                if !pairs.is_empty() {
                    action.keys.set("environment", Value::Pairs(pairs));
                }
            }
            if let Some((dir, _)) = config.take_text("cwd").filter(|(dir, _)| !dir.is_empty()) {
                action.keys.set("working_dir", dir);
            }
            if let Some((timeout, _)) =
                config.take_text("timeout").filter(|(text, _)| !text.is_empty())
            {
                action.keys.set("deadline", timeout);
            }
        }
        // Others are told of before.
        _ => request(&mut config, action, left)?,
    }
    for (name, value) in config.into_pairs() {
        if value.is_something() {
            let shown = value.shown().map(|text| format!(": {text}")).unwrap_or_default();
            left.add(
                format!("{}{shown} ({})", name.text, source.lines(name.line, value.last)),
                "it has no equal",
            );
        }
    }
    Ok(())
}

/// A command that a shell reads, or that Dkron has split by itself.
fn shell_command(command: &str, is_shell: bool, action: &mut Action) {
    let tokens = shell::tokens(command);
    if is_shell || tokens.iter().any(|token| token.is_operator) {
        action.keys.set("shell", command.trim());
    } else {
        action.keys.run(tokens.iter().map(|token| shell::unquoted(token.text)).collect());
    }
}

/// A request, made by curl.
fn request(config: &mut Node, action: &mut Action, left: &mut LeftOut) -> Result<(), String> {
    let mut text =
        |name: &str| config.take_text(name).map(|(text, _)| text).filter(|text| !text.is_empty());
    let url = text("url").ok_or("has no url")?;
    let mut words: Vec<String> =
        ["curl", "--silent", "--show-error", "--fail"].map(str::to_owned).to_vec();
    let mut option = |name: &str, value: String| words.extend([name.to_owned(), value]);
    let seconds = text("timeout").unwrap_or_else(|| "30".to_owned());
    option("--max-time", seconds);
    let method = text("method").unwrap_or_else(|| "GET".to_owned());
    if method != "GET" {
        option("--request", method);
    }
    // The list of headers is itself a text of JSON.
    let headers = text("headers").and_then(|headers| node::documents(&headers).ok());
    for header in
        headers.into_iter().flat_map(|(documents, _)| documents).flat_map(Node::into_texts)
    {
        option("--header", header);
    }
    if let Some(body) = text("body") {
        option("--data-binary", body);
    }
    if let Some(code) = text("expectCode") {
        left.add(format!("expectCode: {code}"), "curl fails with 400 and above");
    }
    if let Some(body) = text("expectBody") {
        left.add(format!("expectBody: {body}"), "`| grep` in a `shell` can look for it");
    }
    if text("tlsNoVerifyPeer").is_some_and(|text| text == "true") {
        words.push("--insecure".to_owned());
    }
    words.push(url);
    action.keys.run(words);
    Ok(())
}
