//! Imports systemd timers together with the services that they start.

use std::collections::BTreeMap;

use crate::names::{self, Names};
use crate::options::{InputFile, Options};
use crate::plan::{Action, Item, Plan, Schedule, Unsupported, Value};
use crate::readers::duration;
use crate::readers::timing::{self, Dialect, Timing};

mod calendar;
mod command;
mod drop_ins;
mod dropped;
mod manager;
mod unit;
mod words;

use drop_ins::DropIns;
use manager::Manager;
use unit::{Entry, Unit};

/// Parses units into a plan. A source holds one unit, or several as `systemctl cat` prints them.
///
/// # Errors
/// Returns every problem found.
pub(crate) fn read(sources: &[InputFile], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = Plan::default();
    let (mut names, mut problems) = (Names::for_actions(options), Vec::new());
    let mut units: Vec<_> =
        sources.iter().flat_map(|source| unit::units(source, &mut problems)).collect();
    let mut drop_ins = DropIns::take(&mut units);
    let (timers, services): (Vec<_>, Vec<_>) = units.into_iter().partition(Unit::is_timer);
    let mut services = Services::new(services);
    // Maps each imported service's name to the position of its action.
    let mut actions = BTreeMap::new();
    let mut scopes = Vec::new();
    for mut timer in timers {
        drop_ins.apply(&mut timer);
        let wanted = service_name(&mut timer, options);
        if let Some(&at) = wanted.as_ref().and_then(|name| actions.get(name))
            && let Some(Item::Action(action)) = plan.parts.get_mut(at)
        {
            add_timer(timer, action, Unsupported::default(), options);
            continue;
        }
        let Some(mut service) = services.start(wanted.as_deref()) else {
            let name = timer.name.as_deref().unwrap_or("a timer");
            plan.parts.push(Item::Remark(format!(
                "{name} ({}): not imported, because its service is not in the input; `systemctl cat {name} \
                 SERVICE` prints both.",
                timer.place
            )));
            continue;
        };
        drop_ins.apply(&mut service);
        let path = timer.user_path.as_deref().or(service.user_path.as_deref());
        let manager = Manager::of(path, options);
        let user = manager.user.clone().filter(|_| manager.is_user_instance);
        names.set_scope(user.as_deref());
        match action(&mut timer, &mut service, &manager, options, &mut names) {
            Ok((mut action, unsupported)) => {
                actions.extend(wanted.map(|name| (name, plan.parts.len())));
                scopes.push([user, stem(&timer, &service)]);
                add_timer(timer, &mut action, unsupported, options);
                plan.parts.push(Item::Action(Box::new(action)));
            }
            Err(what) => problems.push(what),
        }
    }
    plan.parts.extend(services.unused().chain(drop_ins.unused()).map(Item::Remark));
    if plan.actions().next().is_none() && problems.is_empty() {
        problems.push(
            "the input has no timer with a matching service; `systemctl cat NAME.timer NAME.service` prints both"
                .to_owned(),
        );
    }
    plan.scope = match scopes.as_slice() {
        [[user, _], _, ..] if options.input_name.is_some() => user.clone(),
        all => {
            all.first().map(|first| first.iter().flatten().cloned().collect::<Vec<_>>().join("-"))
        }
    };
    plan.notes = notes(options);
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

fn notes(options: &Options) -> Vec<String> {
    let mut notes = vec![timing::zone_note(options)];
    if options.unit_user.is_none() {
        notes.push(
            "Units outside a systemd/user directory are read as system units, which run as root by default. \
             For user units, use --user NAME."
                .to_owned(),
        );
    }
    notes.push(
        "If a job is still running at a tick, overlap = \"wait\" starts one more afterwards, as systemd does."
            .to_owned(),
    );
    notes.push(
        "Every timer in the input is imported, enabled or not. Variables of systemd itself, such as \
         INVOCATION_ID and XDG_RUNTIME_DIR, are not set."
            .to_owned(),
    );
    notes
}

/// The services of an import.
struct Services {
    all: Vec<Unit>,
    by_name: BTreeMap<String, usize>,
    /// Search cursors, for unnamed services and for all services. Those before a cursor are already used.
    next_unnamed: usize,
    next: usize,
}

impl Services {
    fn new(all: Vec<Unit>) -> Self {
        let named =
            all.iter().enumerate().rev().filter_map(|(at, one)| Some((one.name.clone()?, at)));
        Self { by_name: named.collect(), all, next_unnamed: 0, next: 0 }
    }

    /// Returns the service with this name, or its template. If the timer or the service has no name, returns
    /// the first unused service.
    fn start(&mut self, wanted: Option<&str>) -> Option<Unit> {
        let template = wanted.and_then(|name| name.split_once('@'));
        let template = template.map(|(stem, _)| format!("{stem}@.service"));
        let mut names = wanted.into_iter().chain(template.as_deref());
        let at = names.find_map(|name| self.by_name.get(name).copied()).unwrap_or_else(|| {
            let next = if wanted.is_some() { &mut self.next_unnamed } else { &mut self.next };
            let is_taken = |one: &Unit| one.is_started || wanted.is_some() && one.name.is_some();
            while self.all.get(*next).is_some_and(is_taken) {
                *next += 1;
            }
            *next
        });
        let found = self.all.get_mut(at)?;
        found.is_started = true;
        Some(Unit { name: wanted.map(str::to_owned).or(found.name.clone()), ..found.clone() })
    }

    /// Returns a remark for each service that no timer starts.
    fn unused(&self) -> impl Iterator<Item = String> {
        self.all.iter().filter(|service| !service.is_started).map(|service| {
            let name = service.name.as_deref().unwrap_or("a service");
            format!(
                "{name} ({}): not imported, because no timer in the input starts it.",
                service.place
            )
        })
    }
}

/// Returns the name of the service that a timer starts: its `Unit=`, or else the timer's own name.
fn service_name(timer: &mut Unit, options: &Options) -> Option<String> {
    let Some(entry) = timer.last("Timer", "Unit") else {
        return Some(format!("{}.service", timer.name.as_deref()?.strip_suffix(".timer")?));
    };
    let manager = Manager::of(timer.user_path.as_deref(), options);
    Some(
        manager
            .expand(&entry.value, timer.name.as_deref(), None)
            .unwrap_or_else(|name| name.replace("%i", "")),
    )
}

/// Returns the name of the service, or else of the timer, without its type.
fn stem(timer: &Unit, service: &Unit) -> Option<String> {
    let (stem, _) = service.name.as_deref().or(timer.name.as_deref())?.rsplit_once('.')?;
    Some(stem.trim_end_matches('@').replace('@', "-"))
}

/// Adds the schedules of a timer to the action of its service.
fn add_timer(
    mut timer: Unit,
    action: &mut Action,
    mut unsupported: Unsupported,
    options: &Options,
) {
    action.above.append(&mut timer.comments);
    if let Some(name) = timer.name.as_deref().filter(|name| name.ends_with("@.timer")) {
        let why = "a template runs only as an instance; import a copy named NAME@INSTANCE.timer";
        unsupported.add_and_pause(name, why);
    }
    timer.reset_triggers();
    schedules(&mut timer, action, &mut unsupported, options);
    if action.schedules.is_empty() {
        action.remarks.push(format!(
            "The timer ({}) has no schedule that could be imported, so it starts no jobs.",
            timer.place
        ));
    }
    // systemd does not start a running service again, whoever asks for it.
    action.keys.set("max_running", 1);
    dropped::report(&timer, &mut unsupported);
    unsupported.report(action);
}

/// Returns the action for a service, without schedules, and the settings that were not imported.
fn action(
    timer: &mut Unit,
    service: &mut Unit,
    manager: &Manager,
    options: &Options,
    names: &mut Names,
) -> Result<(Action, Unsupported), String> {
    let mut action = Action::default();
    action.above.append(&mut timer.comments);
    action.above.append(&mut service.comments);
    let mut unsupported = Unsupported::default();
    let (own, other) = (service.last("Unit", "Description"), timer.last("Unit", "Description"));
    let description = own.or(other).map(|entry| {
        manager.expand(&entry.value, service.name.as_deref(), None).unwrap_or_else(|partly| partly)
    });
    command::run(service, manager, options, &mut action.keys, &mut unsupported)?;
    action.name = match (stem(timer, service), &description) {
        (Some(stem), _) => names.allocate(&stem),
        (None, Some(text)) => names.allocate_from_words(&[names::slug(text)]),
        (None, None) => names.allocate("timer"),
    };
    if let Some(text) = description {
        action.keys.set("description", text);
    }
    limits(service, &mut action, &mut unsupported);
    lifetime(service, &mut action, &mut unsupported);
    dropped::report(service, &mut unsupported);
    Ok((action, unsupported))
}

/// Sets the resource limits of a run.
fn limits(service: &mut Unit, action: &mut Action, unsupported: &mut Unsupported) {
    let keys = &mut action.keys;
    keys.set("umask", service.last("Service", "UMask").map_or("022".into(), |entry| entry.value));
    keys.set("private_pids", Value::False);
    for (theirs, ours) in [("Nice", "nice"), ("TasksMax", "pids"), ("LimitNOFILE", "open_files")] {
        if let Some(entry) = service.last("Service", theirs) {
            match entry.value.parse() {
                Ok(number) => keys.set(ours, Value::Number(number)),
                Err(_) => unsupported.add(entry.display(), "not a plain number"),
            }
        }
    }
    if let Some(entry) = service.last("Service", "MemoryMax") {
        match entry.value.strip_suffix(['K', 'M', 'G', 'T']) {
            Some(number) if number.parse::<u64>().is_ok() => {
                keys.set("memory", format!("{}iB", entry.value));
            }
            Some(_) | None => {
                unsupported.add(entry.display(), "`memory` is an amount such as 512MiB");
            }
        }
    }
}

/// Sets the keys that control when a run ends.
fn lifetime(service: &mut Unit, action: &mut Action, unsupported: &mut Unsupported) {
    let keys = &mut action.keys;
    // For a oneshot service, the start timeout covers the whole run.
    let kind = service.last("Service", "Type");
    let is_oneshot = kind.as_ref().is_some_and(|entry| entry.value == "oneshot");
    let keeps_processes = |entry: Entry| entry.value == "process" || entry.value == "none";
    let is_forking = kind.as_ref().is_some_and(|entry| entry.value == "forking");
    let leaves_processes = service.last("Service", "KillMode").is_some_and(keeps_processes);
    if is_forking {
        keys.set("wait_for_background", Value::True);
    } else if leaves_processes {
        keys.set("leave_background", Value::True);
    }
    let is_plain =
        |entry: &Entry| ["oneshot", "simple", "exec", "idle"].contains(&entry.value.as_str());
    if let Some(entry) = kind.filter(|entry| !is_plain(entry)) {
        unsupported.add(entry.display(), "the job has the exit code of its first process");
    }
    let mut spans = vec![("RuntimeMaxSec", "deadline"), ("TimeoutStopSec", "stop_timeout")];
    if is_oneshot {
        spans.extend([("TimeoutSec", "deadline"), ("TimeoutStartSec", "deadline")]);
    }
    for (theirs, ours) in spans {
        if let Some(entry) = service.last("Service", theirs) {
            match duration::parse_systemd(&entry.value) {
                Some(1..) if ours == "deadline" && keys.get(ours).is_some() => {
                    unsupported.add(entry.display(), "another timeout already sets `deadline`");
                }
                Some(seconds @ 1..) => keys.set(ours, duration::format(seconds)),
                None if entry.value != "infinity" => {
                    unsupported.add(entry.display(), "not a valid duration");
                }
                Some(0) | None => {}
            }
        }
    }
}

/// Translates the timer's triggers. As under systemd, a job never starts while another one runs.
fn schedules(
    timer: &mut Unit,
    action: &mut Action,
    unsupported: &mut Unsupported,
    options: &Options,
) {
    let is_persistent = timer.last("Timer", "Persistent").is_some_and(|entry| entry.is_true());
    let delay = timer.last("Timer", "RandomizedDelaySec");
    let jitter = delay
        .as_ref()
        .and_then(|entry| duration::parse_systemd(&entry.value))
        .filter(|seconds| *seconds > 0);
    let jitter_max = stint_core::limits::JITTER_MAX.as_ms() / 1_000;
    match delay {
        Some(entry) if jitter > Some(jitter_max) => {
            unsupported.add(entry.display(), "`jitter` is at most a day");
        }
        Some(entry) if duration::parse_systemd(&entry.value).is_none() => {
            unsupported.add(entry.display(), "not a valid duration");
        }
        Some(_) | None => {}
    }
    let is_deferred = timer.last("Timer", "DeferReactivation").is_some_and(|entry| entry.is_true());
    let mut add = |timing: Timing, overlap: &str| {
        let mut schedule = Schedule::default();
        let count = action.schedules.len();
        if count > 0 {
            schedule.keys.set("name", format!("schedule-{}", count + 1));
        }
        timing.put(&mut schedule.keys);
        schedule.keys.set("overlap", overlap);
        if !is_persistent {
            schedule.keys.set("missed", "skip");
            // A tick that waits for the previous job needs more time.
            schedule.keys.set("expires", if overlap == "wait" { "1h" } else { "5m" });
        }
        if let Some(seconds) = jitter {
            schedule.keys.set("jitter", duration::format(seconds.min(jitter_max)));
        }
        action.schedules.push(schedule);
    };
    for entry in timer.all("Timer", "OnCalendar") {
        let read = calendar::to_cron(&entry.value).and_then(|(text, zone)| {
            timing::of(&text, Dialect::Cron, zone.or(options.time_zone.clone()).as_deref())
        });
        match read {
            Ok(timing) => add(timing, if is_deferred { "skip" } else { "wait" }),
            Err(why) => unsupported.add(entry.display(), &why),
        }
    }
    intervals(timer, unsupported, add);
}

/// Calls `add` with a schedule and its `overlap` for each interval of the timer.
fn intervals(timer: &mut Unit, unsupported: &mut Unsupported, mut add: impl FnMut(Timing, &str)) {
    let mut is_repeated = false;
    for (key, overlap, why) in [
        ("OnUnitActiveSec", "wait", ""),
        ("OnUnitInactiveSec", "skip", "the interval is now measured from start to start"),
    ] {
        for entry in timer.all("Timer", key) {
            let every = duration::parse_systemd(&entry.value).filter(|seconds| *seconds > 0);
            let text = every.map(|seconds| format!("@every {}", duration::format(seconds)));
            match text.map(|text| timing::of(&text, Dialect::Cron, None)) {
                Some(Ok(timing)) => {
                    add(timing, overlap);
                    is_repeated = true;
                    if !why.is_empty() {
                        unsupported.add(entry.display(), why);
                    }
                }
                Some(Err(why)) => unsupported.add(entry.display(), &why),
                None => unsupported.add(entry.display(), "not a valid duration"),
            }
        }
    }
    for key in ["OnBootSec", "OnStartupSec", "OnActiveSec"] {
        for entry in timer.all("Timer", key) {
            let why = if is_repeated {
                "the first run comes one interval after `stint apply`"
            } else {
                "a cluster has no boot or activation time to count from"
            };
            unsupported.add(entry.display(), why);
        }
    }
}
