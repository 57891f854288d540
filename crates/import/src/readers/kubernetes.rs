//! Imports the `CronJob` objects in Kubernetes manifests, including those inside lists.

use crate::names::Names;
use crate::options::{InputFile, Options};
use crate::plan::{Action, Item, Plan, Schedule, Unsupported, Value};
use crate::readers::duration;
use crate::readers::node::{self, Comments, Node};
use crate::readers::timing::{self, Dialect};

mod container;
mod expansion;

/// The note for the top of the output.
const CONTAINERS: &str = "These jobs run in containers: workers need `[worker.containers]` in their configuration, with `bridge` \
     among its `networks`. Remove `container` if the program is installed on the workers.";

/// The note for users whose workers are pods.
const POOLS: &str = "Workers on Kubernetes have no container engine, so there these jobs would wait forever. Instead, give the \
     Helm chart a pool in the job's image (`pools.NAME.image`) with its variables and volumes. Then remove `container`, \
     `user` and `group`, write the whole command with the image's entry point and without `docker run`, and set \
     `where = \"pool == NAME\"`. See docs/operations/kubernetes.md.";

/// The fields without which a job does something else, unless they have their defaults.
const EFFECTIVE: &str = "volumeMounts volumeDevices envFrom initContainers parallelism completions nodeSelector \
    nodeName serviceAccountName serviceAccount hostAliases hostNetwork hostPID dnsConfig lifecycle";

/// The default `backoffLimit` of Kubernetes.
const RETRIES_DEFAULT: i64 = 6;

/// The maximum `missed_window` in seconds.
const WINDOW_MAX: u64 = 24 * 60 * 60;

/// Parses manifests into a plan.
///
/// # Errors
/// Returns every problem found.
pub(crate) fn read(sources: &[InputFile], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = Plan::default();
    let (mut names, mut problems) = (Names::for_actions(options), Vec::new());
    for source in sources {
        let (documents, comments) = match node::documents(&source.text) {
            Ok(read) => read,
            Err((line, what)) => {
                let place = source.lines(line, line);
                let advice = if source.text.contains("{{") {
                    "; this looks like a Helm template: import the output of `helm template`"
                } else {
                    ""
                };
                problems.push(format!("{place}: invalid YAML: {what}{advice}"));
                continue;
            }
        };
        let mut reader = Reader {
            source,
            options,
            comments,
            plan: &mut plan,
            names: &mut names,
            problems: &mut problems,
        };
        let mut before = 0;
        for document in documents {
            let last = document.last;
            reader.object(document, before + 1);
            before = last;
        }
        let rest = reader.comments.take(1, usize::MAX);
        if !rest.is_empty() {
            reader.plan.parts.push(Item::Comment(rest));
        }
    }
    if plan.actions().next().is_some() {
        plan.notes.extend([CONTAINERS.to_owned(), POOLS.to_owned(), timing::zone_note(options)]);
        let parts: Vec<_> = plan.scope.as_deref().into_iter().chain(plan.first_action()).collect();
        plan.scope = Some(parts.join("-"));
    } else if problems.is_empty() {
        problems.push("the input has no object with `kind: CronJob`".to_owned());
    }
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

struct Reader<'a> {
    source: &'a InputFile,
    options: &'a Options,
    comments: Comments,
    plan: &'a mut Plan,
    names: &'a mut Names,
    problems: &'a mut Vec<String>,
}

impl Reader<'_> {
    /// Imports one object. Comments from line `from` onwards belong to it.
    fn object(&mut self, mut object: Node, from: usize) {
        let (first, last) = (object.first, object.last);
        if !object.has_content() {
            return;
        }
        let place = self.source.lines(first, last);
        let Some((kind, _)) = object.take_text("kind") else {
            self.problems.push(format!("{place}: the object has no `kind`, such as CronJob"));
            return;
        };
        if kind.ends_with("List") {
            let mut before = from;
            for item in object.take("items").map_or_default(Node::into_list) {
                let last = item.last;
                self.object(item, before);
                before = last + 1;
            }
            return;
        }
        if kind == "CronJob" {
            match self.cron_job(object, from) {
                Ok(action) => self.plan.parts.push(Item::Action(Box::new(action))),
                Err(problem) => self.problems.push(problem),
            }
            return;
        }
        let above = self.comments.take(from, last);
        if !above.is_empty() {
            self.plan.parts.push(Item::Comment(above));
        }
        let name = object.take("metadata").and_then(|mut data| data.take_text("name"));
        let name = name.map_or_default(|(name, _)| format!(" {name}"));
        let what = format!("{kind}{name} ({place}): not imported, because it is not a CronJob.");
        self.plan.parts.push(Item::Remark(what));
    }

    fn cron_job(&mut self, mut object: Node, from: usize) -> Result<Action, String> {
        let (first, last) = (object.first, object.last);
        let place = self.source.lines(first, last);
        let missing = |what: &str| missing_field(&place, what);
        let mut unsupported = Unsupported::default();
        let mut action = Action {
            above: self.comments.take(from, first.saturating_sub(1)),
            ..Action::default()
        };
        object.take("apiVersion");
        object.take("status");
        let mut metadata = object.take("metadata").ok_or_else(|| missing("metadata.name"))?;
        let name = metadata.take_text("name").or_else(|| metadata.take_text("generateName"));
        let (name, _) = name.ok_or_else(|| missing("metadata.name"))?;
        action.name = self.names.allocate(name.trim_end_matches('-'));
        // The first namespace becomes part of the name of the set.
        if self.plan.scope.is_none() {
            self.plan.scope = metadata.get_text("namespace").map(str::to_owned);
        }
        let mut spec = object.take("spec").ok_or_else(|| missing("spec"))?;
        let mut schedule = self.schedule(&mut spec, &place)?;
        let mut template = spec.take("jobTemplate").ok_or_else(|| missing("spec.jobTemplate"))?;
        let mut job = template.take("spec").ok_or_else(|| missing("spec.jobTemplate.spec"))?;
        self.limits(&mut job, &mut action)?;
        let mut pod = job.take("template").ok_or_else(|| missing("pod template"))?;
        let mut pod_spec = pod.take("spec").ok_or_else(|| missing("pod template"))?;
        self.pod(&mut pod_spec, &mut action, &mut unsupported)?;
        for rest in [object, metadata, spec, template, job, pod, pod_spec] {
            self.report_unsupported_field(rest, &mut unsupported);
        }
        schedule.above.extend(self.comments.take(first, last));
        action.above.append(&mut schedule.above);
        unsupported.report(&mut action);
        action.schedules.push(schedule);
        Ok(action)
    }

    fn schedule(&mut self, spec: &mut Node, place: &str) -> Result<Schedule, String> {
        let mut schedule = Schedule::default();
        let (text, line) =
            spec.take_text("schedule").ok_or_else(|| missing_field(place, "spec.schedule"))?;
        let zone = spec.take_text("timeZone");
        let default = self.options.time_zone.as_deref();
        let time_zone = zone.as_ref().map(|(zone, _)| zone.as_str()).or(default);
        let timing = timing::of(&text, Dialect::Go, time_zone)
            .map_err(|what| format!("{}: schedule: {what}", self.source.lines(line, line)))?;
        let keys = &mut schedule.keys;
        timing.put(keys);
        self.comments.move_to(keys, "schedule", line);
        if let Some((_, line)) = zone {
            self.comments.move_to(keys, "time_zone", line);
        }
        if let Some((policy, line)) = spec.take_text("concurrencyPolicy") {
            match policy.as_str() {
                "Forbid" if spec.get_mut("startingDeadlineSeconds").is_some() => {
                    keys.set("overlap", "skip");
                    schedule.remarks.push(
                        "A tick is skipped while a job is still running. Kubernetes started it afterwards if that \
                         was within startingDeadlineSeconds; overlap = \"wait\" always does."
                            .to_owned(),
                    );
                }
                "Forbid" => keys.set("overlap", "wait"),
                "Replace" => keys.set("overlap", "replace"),
                _ => {}
            }
            self.comments.move_to(keys, "overlap", line);
        }
        if let Some((seconds, line)) = spec.take_number("startingDeadlineSeconds", self.source)? {
            let place = self.source.lines(line, line);
            keys.set("missed", "skip");
            keys.set("missed_window", duration::format(seconds.min(WINDOW_MAX)));
            let expires_max = stint_core::limits::EXPIRES_MAX.as_ms() / 1_000;
            keys.set("expires", duration::format(seconds.clamp(1, expires_max)));
            self.comments.move_to(keys, "missed_window", line);
            if seconds > WINDOW_MAX {
                let what = format!(
                    "startingDeadlineSeconds: {seconds} ({place}): `missed_window` is at most a day."
                );
                schedule.remarks.push(what);
            }
        }
        if let Some((suspend, line)) = spec.take_text("suspend") {
            if ["true", "yes", "on", "y"].contains(&suspend.to_ascii_lowercase().as_str()) {
                keys.set("paused", Value::True);
            }
            self.comments.move_to(keys, "paused", line);
        }
        Ok(schedule)
    }

    /// Translates the job's retry limit and deadline.
    fn limits(&mut self, job: &mut Node, action: &mut Action) -> Result<(), String> {
        match job.take_number("backoffLimit", self.source)? {
            Some((retries, line)) => {
                let most = u64::from(stint_core::limits::RETRIES_MAX);
                action.keys.set("retries", i64::try_from(retries.min(most)).unwrap_or(i64::MAX));
                self.comments.move_to(&mut action.keys, "retries", line);
            }
            None => action.keys.set("retries", RETRIES_DEFAULT),
        }
        if let Some((seconds, line)) = job.take_number("activeDeadlineSeconds", self.source)? {
            action.keys.set("deadline", duration::format(seconds));
            self.comments.move_to(&mut action.keys, "deadline", line);
            if let Some(&Value::Number(retries @ 1..)) = action.keys.get("retries") {
                action.remarks.push(format!(
                    "activeDeadlineSeconds: {seconds} ({}): Kubernetes allowed this time for all attempts \
                     together; `deadline` allows it for each of {} attempts. Set `retries = 0` to keep the \
                     total.",
                    self.source.lines(line, line),
                    retries + 1
                ));
            }
        }
        Ok(())
    }

    /// Records the fields that were not imported, each with the reason.
    fn report_unsupported_field(&mut self, rest: Node, unsupported: &mut Unsupported) {
        for (name, value) in rest.into_pairs() {
            if !value.has_content() {
                continue;
            }
            // Drop the comments inside a multi-line value along with it.
            if value.last > name.line {
                self.comments.take(name.line, value.last);
            }
            let matters = EFFECTIVE.split_whitespace().any(|field| field == name.text)
                && !matches!(value.as_text(), Some("1" | "false" | "default"));
            unsupported.add_or_pause(
                value.describe(&name, self.source),
                reason(&name.text),
                matters,
            );
        }
    }
}

fn missing_field(place: &str, what: &str) -> String {
    format!("{place}: the cron job has no {what}")
}

fn reason(name: &str) -> &'static str {
    match name {
        "successfulJobsHistoryLimit" | "failedJobsHistoryLimit" | "ttlSecondsAfterFinished" => {
            "the retention of finished jobs is a cluster setting"
        }
        "volumes" | "volumeMounts" => "add the volumes it needs to `container.volumes`",
        "imagePullPolicy" | "imagePullSecrets" => {
            "see `container.pull` and `container.credentials`"
        }
        "envFrom" => container::VALUES_IN_KUBERNETES,
        "resources" => "use `memory`, `pids` and `capacity`",
        "securityContext" => "only runAsUser, optionally with runAsGroup, is supported",
        "initContainers" => "add their steps to the start of the command",
        "parallelism" | "completions" | "completionMode" => "a job always runs a single container",
        "nodeSelector" | "affinity" | "tolerations" | "topologySpreadConstraints" => {
            "label the workers and set `where` on the action"
        }
        "serviceAccountName" | "serviceAccount" => {
            "the job gets none of that account's credentials"
        }
        "namespace" | "labels" | "annotations" => "only relevant to Kubernetes",
        _ => "not supported; the job runs without it",
    }
}
