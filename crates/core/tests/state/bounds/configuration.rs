//! The limits and checkpoint invariants of crons, action configs and settings.

use std::sync::Arc;

use stint_core::invariant::Violation;
use stint_core::{
    ActionConfig, ActionConfigId, Change, Command, Cron, CronPolicy, Generation, JobSpec, Level,
    NewCron, NewJob, Parameters, Parts, Refusal, Reply, SettingsChange, Span, TickOutcome,
    TickRecord, Timeout, Timestamp, limits,
};

use super::cluster::{
    ACTION, Cluster, Corruption, assert_each_rejected, job, new_cron, new_job, put_cron, sized,
    spec, with_actions, with_actions_at,
};

fn cron_of(action: &str) -> NewCron {
    NewCron { spec: JobSpec { action: action.into(), ..spec(None) }, ..new_cron() }
}

fn config_of(action: &str, parameters: Option<Parameters>) -> ActionConfig {
    let id = ActionConfigId::from_bytes([1; 16]);
    ActionConfig { id, action: action.into(), parameters }
}

/// Returns `count` parameters whose names share a prefix.
fn many(begin: &str, count: usize) -> Parameters {
    (0..count).map(|n| (format!("{begin}{n}"), String::new())).collect()
}

fn timeout(bytes: usize) -> Option<Timeout> {
    Timeout::parse(&format!("{:0>bytes$}", "1s")).expect("a duration")
}

#[test]
fn cron_size_limits_are_exact() {
    let with = |spec| NewCron { spec, ..new_cron() };
    let with_parameters = |parameters| with(JobSpec { parameters: Some(parameters), ..spec(None) });
    let needs = |count: usize| with(spec(Some((0..count).map(|n| (n.to_string(), 0)).collect())));
    let retries = |retries| NewCron { retries: Some(retries), ..new_cron() };
    let schedule = |bytes| NewCron { schedule: "*".repeat(bytes), ..new_cron() };
    let zone = |bytes| NewCron { time_zone: Some("a".repeat(bytes)), ..new_cron() };
    let deadline = |bytes| with(JobSpec { deadline: timeout(bytes), ..spec(None) });
    let stop = |bytes| with(JobSpec { stop_timeout: timeout(bytes), ..spec(None) });
    let (bytes, names) = (limits::PARAMETER_BYTES_MAX, limits::CAPACITY_NAMES_MAX);
    let (text, name) = (limits::TIMEOUT_BYTES_MAX, limits::NAME_BYTES_MAX);
    let line = limits::SCHEDULE_BYTES_MAX;
    let span = |ms: u64| Timeout::parse(&format!("{ms}ms")).expect("a duration");
    let with_policy = |policy| NewCron { policy, ..new_cron() };
    let window = |ms| with_policy(CronPolicy { window: span(ms), ..CronPolicy::default() });
    let jitter = |ms| with_policy(CronPolicy { jitter: span(ms), ..CronPolicy::default() });
    let (window_ms, jitter_ms) = (limits::WINDOW_MAX.as_ms(), limits::JITTER_MAX.as_ms());
    for (what, fits, is_too_large) in [
        ("retries", retries(limits::RETRIES_MAX), retries(limits::RETRIES_MAX + 1)),
        (
            "bytes of parameters",
            with_parameters(sized("a", bytes)),
            with_parameters(sized("a", bytes + 1)),
        ),
        ("capacity map", needs(names), needs(names + 1)),
        ("schedule", schedule(line), schedule(line + 1)),
        ("time zone", zone(name), zone(name + 1)),
        ("deadline", deadline(text), deadline(text + 1)),
        ("stop timeout", stop(text), stop(text + 1)),
        ("window", window(window_ms), window(window_ms + 1)),
        ("jitter", jitter(jitter_ms), jitter(jitter_ms + 1)),
    ] {
        let mut cluster = Cluster::with_worker(&[]);
        cluster.assert_over_limit(what, put_cron(is_too_large));
        cluster.ok(put_cron(fits));
        cluster.check();
    }
}

#[test]
fn the_first_run_must_be_after_the_anchor() {
    let mut cluster = Cluster::with_worker(&[]);
    let (anchor, next_run) = (Timestamp::from_ms(u64::MAX), Timestamp::ZERO);
    let reply = cluster.apply(put_cron(NewCron { anchor, next_run, ..new_cron() })).reply;
    assert_eq!(reply, Err(Refusal::NextRunTooEarly { next_run, anchor }));
    cluster.check();
}

#[test]
fn action_config_size_limits_are_exact() {
    let bytes = limits::PARAMETER_BYTES_MAX;
    for (what, fits, is_too_large) in [
        ("parameters", many("", limits::PARAMETERS_MAX), many("", limits::PARAMETERS_MAX + 1)),
        ("bytes of parameters", sized("a", bytes), sized("a", bytes + 1)),
        (
            "length of a parameter name",
            sized(&"a".repeat(limits::NAME_BYTES_MAX), 200),
            sized(&"a".repeat(limits::NAME_BYTES_MAX + 1), 200),
        ),
    ] {
        let mut cluster = Cluster::with_worker(&[]);
        let put = |parameters| Command::PutActionConfig(config_of(ACTION, Some(parameters)));
        cluster.assert_over_limit(what, put(is_too_large));
        cluster.ok(put(fits));
        cluster.check();
    }
}

#[test]
fn config_parameters_count_towards_the_job_limit() {
    let (bytes, count) = (limits::PARAMETER_BYTES_MAX, limits::PARAMETERS_MAX);
    for (what, config, fits, is_too_large) in [
        ("bytes", sized("a", 100), sized("b", bytes - 100), sized("b", bytes - 99)),
        ("parameters", many("a", 24), many("b", count - 24), many("b", count - 23)),
    ] {
        let mut cluster = Cluster::with_worker(&[]);
        cluster.ok(Command::PutActionConfig(config_of(ACTION, Some(config))));
        let new = |number, parameters| NewJob {
            spec: JobSpec { parameters: Some(parameters), ..spec(None) },
            ..new_job(number)
        };
        cluster.assert_over_limit(what, Command::Submit(new(1, is_too_large)));
        cluster.submit(new(1, fits));
        // A config parameter that the job overrides does not count.
        if what == "bytes" {
            cluster.submit(new(2, sized("a", bytes)));
        }
        cluster.check();
    }
}

#[test]
fn the_max_age_string_has_a_length_limit() {
    let mut cluster = Cluster::with_worker(&[]);
    let put = |bytes| {
        let job_history_max_age = Change::To(timeout(bytes));
        Command::PutSettings(SettingsChange { job_history_max_age, ..SettingsChange::default() })
    };
    cluster.assert_over_limit("maximum age", put(limits::TIMEOUT_BYTES_MAX + 1));
    cluster.ok(put(limits::TIMEOUT_BYTES_MAX));
    cluster.check();
}

#[test]
fn crons_can_be_replaced_at_the_cron_limit() {
    let limit = stint_core::OldRule::CRONS_MAX;
    let mut cluster = with_actions_at(Level::FIRST, limit + 1);
    for n in 0..limit {
        cluster.ok(put_cron(cron_of(&n.to_string())));
    }
    let one_more = || put_cron(cron_of(&limit.to_string()));
    assert_eq!(cluster.apply(one_more()).reply, Err(Refusal::TooManyCrons { limit }));
    cluster.ok(put_cron(NewCron { retries: Some(1), ..cron_of("7") }));
    cluster.ok(Command::DeleteCron { cron: "8".into(), undecided: None });
    cluster.ok(one_more());
    assert_eq!(cluster.state.crons().len(), limit);
    // The feature level that adds named crons also raises the limit.
    cluster.ok(Command::RaiseLevel { to: Level::new(3) });
    cluster.ok(put_cron(cron_of("8")));
    cluster.check();
}

#[test]
fn the_total_size_of_crons_is_limited() {
    let mut cluster = with_actions(1_000);
    let most = limits::PARAMETER_BYTES_MAX;
    let of = |n: usize, bytes: usize| {
        let parameters = Some(sized("a", bytes));
        let new = cron_of(&n.to_string());
        put_cron(NewCron { spec: JobSpec { parameters, ..new.spec.clone() }, ..new })
    };
    let mut n = 0;
    let refused = loop {
        let outcome = cluster.apply(of(n, most));
        match outcome.reply {
            Ok(_) => n += 1,
            Err(refusal) => break refusal,
        }
    };
    let Refusal::OverLimit { what, got, limit } = refused else { panic!("{refused:?}") };
    assert_eq!((what.as_ref(), limit), ("bytes of all crons", limits::CRONS_BYTES_MAX));
    // Replacing or deleting a cron frees space.
    let surplus = usize::try_from(got - limit).expect("a small number");
    cluster.ok(of(0, most - surplus));
    cluster.ok(of(n, most));
    assert!(cluster.apply(of(1, most + 1)).reply.is_err());
    cluster.ok(Command::DeleteCron { cron: "1".into(), undecided: None });
    // This cron's action has a longer name.
    cluster.ok(of(n + 1, most - 8));
    cluster.check();
}

#[test]
fn configs_can_be_replaced_at_the_config_limit() {
    let limit = limits::ACTION_CONFIGS_MAX;
    let mut cluster = with_actions(limit + 1);
    for n in 0..limit {
        cluster.ok(Command::PutActionConfig(config_of(&n.to_string(), None)));
    }
    let one_more = || Command::PutActionConfig(config_of(&limit.to_string(), None));
    assert_eq!(cluster.apply(one_more()).reply, Err(Refusal::TooManyActionConfigs { limit }));
    cluster.ok(Command::PutActionConfig(config_of("7", Some(Parameters::new()))));
    cluster.ok(Command::DeleteActionConfig { action: "8".into() });
    cluster.ok(one_more());
    assert_eq!(cluster.state.action_configs().len(), limit);
    cluster.check();
}

#[test]
fn refusals_truncate_long_action_names() {
    let mut cluster = Cluster::with_worker(&[]);
    let action = "\u{20ac}".repeat(100_000);
    let shown = "\u{20ac}".repeat(limits::NAME_BYTES_MAX);
    for (command, refusal) in [
        (put_cron(cron_of(&action)), Refusal::NoSuchAction(shown.clone())),
        (
            Command::DeleteCron { cron: action.as_str().into(), undecided: None },
            Refusal::NoSuchCron(shown.as_str().into()),
        ),
        (Command::PutActionConfig(config_of(&action, None)), Refusal::NoSuchAction(shown.clone())),
        (Command::DeleteActionConfig { action: action.into() }, Refusal::NoSuchActionConfig(shown)),
    ] {
        assert_eq!(cluster.apply(command).reply, Err(refusal));
    }
}

#[test]
fn repeating_a_put_does_not_reset_a_fired_cron() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.ok(put_cron(new_cron()));
    cluster.ok(Command::Fire(vec![cluster.next_tick()]));
    let fired = cluster.state.cron(ACTION).cloned();

    let (reply, events) = cluster.ok(put_cron(new_cron()));

    assert_eq!((reply, events), (Reply::Ok, Vec::new()));
    assert_eq!(cluster.state.cron(ACTION).cloned(), fired);
}

fn cron(parts: &mut Parts) -> &mut Cron {
    Arc::make_mut(parts.crons.first_mut().expect("a cron"))
}

fn fired_at(at: Timestamp) -> TickRecord {
    TickRecord { first: at, last: at, count: 1, at, fate: TickOutcome::Fired(job(1)), worker: None }
}

#[test]
fn a_checkpoint_with_an_invalid_cron_or_config_is_rejected() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.ok(put_cron(new_cron()));
    cluster.ok(Command::PutActionConfig(config_of(ACTION, Some(sized("a", 2)))));
    cluster.submit(new_job(1));
    let corruptions: [Corruption; 11] = [
        |parts| {
            let twin = Arc::clone(&parts.crons[0]);
            parts.crons.push(twin);
            Violation::DuplicateForAction(ACTION.into())
        },
        |parts| {
            let twin = Arc::clone(&parts.action_configs[0]);
            parts.action_configs.push(twin);
            Violation::DuplicateForAction(ACTION.into())
        },
        |parts| {
            parts.last_generation = Generation(0);
            Violation::Generation(Generation(1))
        },
        |parts| {
            let mut twin = cron(parts).clone();
            twin.spec.action = "twin".into();
            parts.crons.push(Arc::new(twin));
            Violation::Generation(Generation(1))
        },
        |parts| {
            cron(parts).next_run = Some(cron(parts).anchor);
            Violation::Ticks(ACTION.into())
        },
        |parts| {
            cron(parts).last_tick = cron(parts).next_run;
            Violation::Ticks(ACTION.into())
        },
        |parts| {
            (cron(parts).last_tick, cron(parts).next_run) = (Some(cron(parts).anchor), None);
            Violation::Ticks(ACTION.into())
        },
        |parts| {
            let at = cron(parts).anchor;
            cron(parts).history.records.push_back(fired_at(at));
            Violation::Ticks(ACTION.into())
        },
        |parts| {
            let parameters = sized("a", 65 * 1024 * 1024);
            cron(parts).spec.parameters = Some(parameters);
            Violation::Crons
        },
        |parts| {
            let record = &mut parts.jobs[0];
            Arc::make_mut(record).spec.parameters = None;
            Violation::FromConfig(record.id)
        },
        |parts| {
            let action_configs = limits::ACTION_CONFIGS_MAX + 1;
            let configs = (0..action_configs).map(|n| Arc::new(config_of(&n.to_string(), None)));
            parts.action_configs = configs.collect();
            Violation::TooMany { crons: 1, action_configs }
        },
    ];
    assert_each_rejected(&cluster.state.parts(), &corruptions);
    cluster.check();
}

#[test]
fn a_job_matches_only_its_own_submission() {
    let mut cluster = Cluster::with_worker(&[]);
    let config = Some(sized("a", 100));
    cluster.ok(Command::PutActionConfig(config_of(ACTION, config)));
    // A time that differs from the creation time.
    let at = cluster.state.now().plus(Span::from_ms(60_000));
    let later = NewJob { scheduled_at: Some(at), retries: Some(2), ..new_job(1) };
    let job = cluster.submit(later.clone());
    assert!(job.matches_submission(&later), "config parameters must be ignored: {job:?}");
    let parameters = Some(sized("b", 100));
    for other in [
        NewJob { scheduled_at: None, ..later.clone() },
        NewJob { scheduled_at: Some(at.plus(Span::from_ms(1))), ..later.clone() },
        NewJob { retries: Some(1), ..later.clone() },
        NewJob { spec: JobSpec { parameters, ..spec(None) }, ..later.clone() },
        NewJob { spec: JobSpec { action: "noop".into(), ..spec(None) }, ..later },
    ] {
        assert!(!job.matches_submission(&other), "{other:?}");
    }
    let at_once = cluster.submit(new_job(2));
    assert!(at_once.matches_submission(&new_job(2)));
    cluster.check();
}
