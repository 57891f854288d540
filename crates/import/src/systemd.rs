//! Timers of systemd, each with the service that it starts.

use std::collections::BTreeMap;

use crate::duration;
use crate::names::{self, Names};
use crate::options::{Options, Source};
use crate::plan::{Action, LeftOut, Part, Plan, Schedule, Value};
use crate::timing::{self, Dialect};

mod calendar;
mod command;
mod unit;

use unit::{Entry, Unit};

/// Reads units: each in a text of its own, or one after the other, as `systemctl cat` prints them.
///
/// # Errors
/// All that is wrong with them.
pub(crate) fn read(sources: &[Source], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = Plan::default();
    let (mut names, mut problems) = (Names::default(), Vec::new());
    let mut units = Vec::new();
    for source in sources {
        units.extend(unit::units(source, &mut problems));
    }
    let (timers, mut services): (Vec<_>, Vec<_>) = units.into_iter().partition(Unit::is_timer);
    // The names of actions by those of their services.
    let mut actions = BTreeMap::new();
    for mut timer in timers {
        let wanted = timer.last("Timer", "Unit").map(|entry| entry.value);
        let Some(mut service) = service_of(&timer, wanted.as_deref(), &mut services) else {
            let name = timer.name.clone().unwrap_or_else(|| "a timer".to_owned());
            plan.parts.push(Part::Remark(format!(
                "{name} ({}): the service that it starts is not here; `systemctl cat {name} SERVICE | stint \
                 import systemd` has both.",
                timer.place
            )));
            continue;
        };
        let known = service.name.as_ref().and_then(|name| actions.get(name));
        if let Some(action) = plan.actions_mut().find(|action| Some(&action.name) == known) {
            add_timer(timer, action, options);
            continue;
        }
        match action(&mut timer, &mut service, options, &mut names) {
            Ok(action) => {
                actions.extend(service.name.map(|name| (name, action.name.clone())));
                plan.parts.push(Part::Action(Box::new(action)));
            }
            Err(what) => problems.push(what),
        }
    }
    for service in services.iter().filter(|service| !service.is_started) {
        let name = service.name.as_deref().unwrap_or("a service");
        let what = format!(
            "{name} ({}): no timer here starts it, so it is left to systemd.",
            service.place
        );
        plan.parts.push(Part::Remark(what));
    }
    if plan.actions().next().is_none() && problems.is_empty() {
        problems.push(
            "there is no timer with its service in it; `systemctl cat NAME.timer NAME.service` prints both"
                .to_owned(),
        );
    }
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

/// The service that a timer starts: the one it names, or else that of its own name. Where no unit has
/// a name, it is the first that is left.
fn service_of(timer: &Unit, wanted: Option<&str>, services: &mut [Unit]) -> Option<Unit> {
    let own = timer.name.as_deref().and_then(|name| name.strip_suffix(".timer"));
    let wanted = wanted.map(str::to_owned).or_else(|| own.map(|own| format!("{own}.service")));
    // `backup@home.timer` starts `backup@.service`, which others start as well.
    let template = wanted.as_deref().and_then(|name| name.split_once('@'));
    let named = |name: &str| services.iter().position(|one| one.name.as_deref() == Some(name));
    let is_left = |one: &Unit| !one.is_started && (one.name.is_none() || wanted.is_none());
    let at = wanted.as_deref().and_then(named).or_else(|| match template {
        Some((stem, _)) => named(&format!("{stem}@.service")),
        None => services.iter().position(is_left),
    })?;
    let found = services.get_mut(at)?;
    found.is_started = true;
    let mut service = found.clone();
    if let Some((_, instance)) = template.filter(|_| service.name != wanted) {
        service.fill(instance.trim_end_matches(".service"));
    }
    Some(service)
}

/// One more timer of a service that has its action already.
fn add_timer(mut timer: Unit, action: &mut Action, options: &Options) {
    let mut left = LeftOut::default();
    action.above.append(&mut timer.comments);
    action.keys.set("max_running", 1);
    schedules(&mut timer, action, &mut left, options);
    leave_rest(&timer, &mut left);
    action.remarks.extend(left.into_remarks());
}

fn action(
    timer: &mut Unit,
    service: &mut Unit,
    options: &Options,
    names: &mut Names,
) -> Result<Action, String> {
    let mut action = Action::default();
    action.above.append(&mut timer.comments);
    action.above.append(&mut service.comments);
    let mut left = LeftOut::default();
    let (own, other) = (service.last("Unit", "Description"), timer.last("Unit", "Description"));
    let description = own.or(other).map(|entry| entry.value);
    command::run(service, &mut action, &mut left)?;
    let stem = service.name.as_deref().or(timer.name.as_deref());
    let stem = stem.map(|name| name.trim_end_matches(".service").trim_end_matches(".timer"));
    action.name = match (stem, &description) {
        (Some(stem), _) => names.keep(&stem.trim_end_matches('@').replace('@', "-")),
        (None, Some(text)) => names.of_words(&[names::slug(text)]),
        (None, None) => names.keep("timer"),
    };
    if let Some(text) = description {
        action.keys.set("description", text);
    }
    limits(service, &mut action, &mut left);
    schedules(timer, &mut action, &mut left, options);
    leave_rest(timer, &mut left);
    leave_rest(service, &mut left);
    action.remarks.extend(left.into_remarks());
    Ok(action)
}

/// Tells of all that nobody has taken out of a unit.
fn leave_rest(unit: &Unit, left: &mut LeftOut) {
    for entry in unit.entries.iter().filter(|entry| !entry.is_understood()) {
        left.add(entry.shown(), reason(entry));
    }
}

fn reason(entry: &Entry) -> &'static str {
    match (entry.section.as_str(), entry.key.as_str()) {
        ("Install", _) => "a schedule runs as soon as it is there",
        ("Timer", "AccuracySec") => "a schedule is exact",
        ("Unit", key) if key.starts_with("Condition") || key.starts_with("Assert") => {
            "the job runs without this condition; a `shell` can test it"
        }
        ("Unit", "OnFailure") => "`notify` says who is told of a failure",
        ("Unit", _) => "this is for systemd alone",
        (_, "EnvironmentFile") => "a `shell` can read it: `set -a; . FILE`",
        (_, "StandardOutput" | "StandardError" | "SyslogIdentifier") => {
            "output is kept, and `stint job logs` prints it"
        }
        (_, "Restart" | "RestartSec") => "a job is tried again as `retries` says",
        (_, "ExecStop" | "ExecStopPost" | "ExecCondition" | "ExecReload") => {
            "an action has one command; a `shell` can do it by `trap`"
        }
        _ => "it has no equal",
    }
}

/// What bounds a run, and as whom it runs.
fn limits(service: &mut Unit, action: &mut Action, left: &mut LeftOut) {
    let keys = &mut action.keys;
    for (theirs, ours) in [("User", "user"), ("Group", "group"), ("UMask", "umask")] {
        if let Some(entry) = service.last("Service", theirs) {
            keys.set(ours, entry.value);
        }
    }
    for (theirs, ours) in [("Nice", "nice"), ("TasksMax", "pids"), ("LimitNOFILE", "open_files")] {
        if let Some(entry) = service.last("Service", theirs) {
            match entry.value.parse() {
                Ok(number) => keys.set(ours, Value::Number(number)),
                Err(_) => left.add(entry.shown(), "it is no plain number"),
            }
        }
    }
    if let Some(entry) = service.last("Service", "MemoryMax") {
        match entry.value.strip_suffix(['K', 'M', 'G', 'T']) {
            Some(number) if number.parse::<u64>().is_ok() => {
                keys.set("memory", format!("{}iB", entry.value));
            }
            Some(_) | None => left.add(entry.shown(), "`memory` is an amount such as 512MiB"),
        }
    }
    // The start of a service that runs once is all of its run.
    let kind = service.last("Service", "Type");
    let is_once = kind.as_ref().is_some_and(|entry| entry.value == "oneshot");
    if let Some(entry) = kind.filter(|entry| !is_once && entry.value != "simple") {
        left.add(entry.shown(), "a job ends with its first process, and so do all its others");
    }
    let mut spans = vec![("RuntimeMaxSec", "deadline"), ("TimeoutStopSec", "stop_timeout")];
    if is_once {
        spans.extend([("TimeoutSec", "deadline"), ("TimeoutStartSec", "deadline")]);
    }
    for (theirs, ours) in spans {
        if let Some(entry) = service.last("Service", theirs) {
            match duration::of_systemd(&entry.value) {
                Some(1..) if ours == "deadline" && keys.get(ours).is_some() => {
                    left.add(entry.shown(), "the other one holds");
                }
                Some(seconds @ 1..) => keys.set(ours, duration::written(seconds)),
                Some(0) | None => {}
            }
        }
    }
}

/// When the timer elapses. A service that runs is not started a second time.
fn schedules(timer: &mut Unit, action: &mut Action, left: &mut LeftOut, options: &Options) {
    let is_persistent = timer.last("Timer", "Persistent").is_some_and(|entry| entry.is_true());
    let delay = timer.last("Timer", "RandomizedDelaySec");
    let jitter = delay
        .as_ref()
        .and_then(|entry| duration::of_systemd(&entry.value))
        .filter(|seconds| *seconds > 0);
    let jitter_max = stint_core::limits::JITTER_MAX.as_ms() / 1_000;
    if let Some(entry) = delay.filter(|_| jitter > Some(jitter_max)) {
        left.add(entry.shown(), "`jitter` is at most a day");
    }
    let mut add = |text: String, zone: Option<String>| {
        let mut schedule = Schedule::default();
        let count = action.schedules.len();
        if count > 0 {
            schedule.keys.set("name", format!("schedule-{}", count + 1));
        }
        schedule.keys.set("schedule", text);
        if let Some(zone) = zone {
            schedule.keys.set("time_zone", zone);
        }
        schedule.keys.set("overlap", "skip");
        if !is_persistent {
            schedule.keys.set("missed", "skip");
        }
        if let Some(seconds) = jitter {
            schedule.keys.set("jitter", duration::written(seconds.min(jitter_max)));
        }
        action.schedules.push(schedule);
    };
    for entry in timer.all("Timer", "OnCalendar") {
        let read = calendar::cron_of(&entry.value).and_then(|(text, zone)| {
            timing::of(&text, Dialect::Cron, zone.or(options.time_zone.clone()).as_deref())
        });
        match read {
            Ok(timing) => add(timing.text, timing.time_zone),
            Err(why) => left.add(entry.shown(), &why),
        }
    }
    let mut is_repeated = false;
    for (key, why) in
        [("OnUnitActiveSec", ""), ("OnUnitInactiveSec", "it is counted from start to start here")]
    {
        for entry in timer.all("Timer", key) {
            let every = duration::of_systemd(&entry.value).filter(|seconds| *seconds > 0);
            let text = every.map(|seconds| format!("@every {}", duration::written(seconds)));
            match text.map(|text| timing::of(&text, Dialect::Cron, None)) {
                Some(Ok(timing)) => {
                    add(timing.text, None);
                    is_repeated = true;
                    if !why.is_empty() {
                        left.add(entry.shown(), why);
                    }
                }
                Some(Err(why)) => left.add(entry.shown(), &why),
                None => left.add(entry.shown(), "this is no length of time"),
            }
        }
    }
    for key in ["OnBootSec", "OnStartupSec", "OnActiveSec"] {
        for entry in timer.all("Timer", key) {
            let why = if is_repeated {
                "the first run comes one interval after `stint apply`"
            } else {
                "a cluster has no such moment, since some of its replicas always go on"
            };
            left.add(entry.shown(), why);
        }
    }
}
