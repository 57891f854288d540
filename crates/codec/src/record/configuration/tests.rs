//! Round-trip and validation tests for crons, action configs and settings.

use prost::Message as _;
use stint_core::{
    ActionConfigId, ActionName, ActionOffer, CapacityMap, Command, CronId, CronPolicy, Firing,
    Incarnation, JobId, JobSpec, NewCron, NewJob, Parameters, Passed, Policy, Registration, Span,
    State, WorkerId,
};

use super::*;
use crate::samples::cron_policy;
use crate::{
    at, decode_header, decode_job, decode_proposal, encode_chunks, encode_command, encode_header,
    encode_job, stamp,
};

fn age(text: &str) -> Option<Timeout> {
    Timeout::parse(text).unwrap()
}

fn spec_with(parameters: Option<Parameters>, capacity_map: Option<CapacityMap>) -> JobSpec {
    JobSpec {
        action: "scan".into(),
        parameters,
        capacity_map,
        deadline: age("1.5h"),
        stop_timeout: None,
    }
}

fn some_cron(spec: JobSpec, time_zone: Option<&str>) -> NewCron {
    NewCron {
        id: CronId::from_bytes([7; 16]),
        name: None,
        set: None,
        paused: None,
        spec,
        retries: Some(2),
        schedule: "57 54 3 * * *".to_owned(),
        time_zone: time_zone.map(str::to_owned),
        policy: if time_zone.is_some() { cron_policy() } else { CronPolicy::default() },
        anchor: at(1_000),
        next_run: at(2_000),
        undecided: None,
    }
}

fn some_config(parameters: Option<Parameters>) -> ActionConfig {
    let id = ActionConfigId::from_bytes([8; 16]);
    ActionConfig { id, action: "scan".into(), parameters }
}

fn sample_parameters() -> Parameters {
    Parameters::from([("depth".to_owned(), "1".to_owned())])
}

fn commands() -> Vec<Command> {
    let empty = spec_with(Some(Parameters::new()), Some(CapacityMap::default()));
    let full =
        spec_with(Some(sample_parameters()), Some([("scan".to_owned(), 1)].into_iter().collect()));
    let crons = [
        some_cron(spec_with(None, None), None),
        some_cron(empty, Some("")),
        some_cron(full, Some("Europe/Berlin")),
    ];
    let mut commands: Vec<_> =
        crons.into_iter().map(|new| Command::PutCron(Box::new(new))).collect();
    for parameters in [None, Some(Parameters::new()), Some(sample_parameters())] {
        commands.push(Command::PutActionConfig(some_config(parameters)));
    }
    commands.push(Command::DeleteCron { cron: "scan".into(), undecided: None });
    commands.push(Command::DeleteActionConfig { action: ActionName::default() });
    for enabled in [Change::Keep, Change::To(false), Change::To(true)] {
        for to_keep in [Change::Keep, Change::To(None), Change::To(Some(0))] {
            for max_age in [Change::Keep, Change::To(None), Change::To(age("24h"))] {
                commands.push(Command::PutSettings(SettingsChange {
                    job_history_compaction_enabled: enabled,
                    job_history_to_keep: to_keep,
                    job_history_max_age: max_age,
                    compaction_cron: None,
                    forget_workers_after: Change::Keep,
                }));
            }
        }
    }
    commands.push(Command::PutSettings(SettingsChange {
        compaction_cron: Some(Box::new(some_cron(spec_with(None, None), None))),
        ..SettingsChange::default()
    }));
    commands
}

#[test]
fn configuration_commands_round_trip() {
    for command in commands() {
        let entry = stamp(at(5), &encode_command(&command));
        assert_eq!(decode_proposal(&entry), Ok((at(5), command)));
    }
}

/// Returns a state with crons, action configs and settings, and a job that inherits a config parameter.
fn state() -> State {
    let mut state = State::default();
    let worker = WorkerId::new(1).unwrap();
    let register = Command::Register(Registration {
        previous: stint_core::Previous::default(),
        worker,
        incarnation: Incarnation(1),
        capacity: CapacityMap::default(),
        actions: [("scan".into(), ActionOffer::default())].into(),
        ttl: Span::from_ms(10_000),
        profile: None,
    });
    let submit = Command::Submit(NewJob {
        id: JobId::from_bytes([9; 16]),
        id_sequence: 0,
        spec: spec_with(None, None),
        scheduled_at: None,
        retries: None,
        parent: None,
        policy: Policy::default(),
        retry_from: None,
        retry_chain: None,
        start: None,
        extra: None,
        origin: None,
    });
    let spec = JobSpec { action: "sleep".into(), ..spec_with(None, None) };
    let other = Command::PutCron(Box::new(some_cron(spec, None)));
    let puts = commands().into_iter().filter(|command| {
        matches!(
            command,
            Command::PutCron(_) | Command::PutActionConfig(_) | Command::PutSettings(_)
        )
    });
    for command in [register].into_iter().chain(puts).chain([other, submit]) {
        let reply = state.apply(at(3_000), command).reply;
        assert!(reply.is_ok(), "{reply:?}");
    }
    state
}

fn restored(header: &[u8], chunks: impl Iterator<Item = Vec<u8>>) -> Decoded<State> {
    let (mut restored, _, _) = decode_header(header)?;
    for chunk in chunks {
        restored.add(&chunk)?;
    }
    restored.finish()
}

#[test]
fn a_checkpoint_restores_all_configuration() {
    let mut state = state();
    // Give one cron fired and skipped ticks, an exhausted schedule and a pause.
    let generation = state.cron("scan").unwrap().generation;
    let passed = Some(Passed { last: at(3_000), count: 2 });
    let (cron, cursor, ticks) = ("scan".into(), at(2_000), vec![at(4_000)]);
    let firing = Firing {
        kind: None,
        cron,
        generation,
        cursor,
        passed,
        ticks,
        has_more: false,
        times: Vec::new(),
        next_run: None,
        day: None,
    };
    assert!(state.apply(at(200_000), Command::Fire(vec![firing])).reply.is_ok());
    let pause = Command::PauseCron { cron: "scan".into() };
    assert!(state.apply(at(200_000), pause).reply.is_ok());
    let parts = state.parts();
    let fired = parts.crons.iter().find(|cron| cron.spec.action == "scan").unwrap();
    assert_eq!((fired.history.counts.fired, fired.history.records.len()), (1, 2));
    assert!(
        fired.is_paused()
            && fired.next_run.is_none()
            && parts.jobs.iter().any(|job| job.extra().cron.is_some())
    );
    assert_eq!(parts.settings.job_history_max_age, age("24h"));
    let submitted = parts.jobs.iter().find(|job| job.extra().cron.is_none()).unwrap();
    assert_eq!(submitted.from_config.len(), 1);

    let header = encode_header(&parts, None, pb::StoredMembership::default());
    let state = restored(&header, encode_chunks(parts.clone())).unwrap();

    assert_eq!(state.parts(), parts);
}

#[test]
fn a_checkpoint_without_settings_still_loads() {
    let mut parts = State::default().parts();
    parts.sequence = 7;
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    let mut previous = pb::Checkpoint::decode(header.as_slice()).unwrap();
    previous.settings = None;

    let state = restored(&previous.encode_to_vec(), std::iter::empty()).unwrap();

    assert_eq!(state.parts(), parts);
}

/// Uses two crons that each fill a chunk.
#[test]
fn large_crons_are_spread_over_chunks() {
    let mut parts = state().parts();
    for (cron, name) in parts.crons.iter_mut().zip(["a", "b"]) {
        let value = "x".repeat(crate::limits::CHUNK_BYTES);
        std::sync::Arc::make_mut(cron).spec.parameters =
            Some(Parameters::from([(name.to_owned(), value)]));
    }
    let chunks: Vec<_> = encode_chunks(parts.clone()).collect();
    assert_eq!(chunks.len(), 3, "job and first cron, second cron, config");
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    assert_eq!(restored(&header, chunks.into_iter()).unwrap().parts(), parts);
}

/// Encodes a proposal that contains `command`.
fn proposal(command: pb::proposal::Command) -> Vec<u8> {
    pb::Proposal { at_ms: 1, command: Some(command), origin: None, level: 0 }.encode_to_vec()
}

#[test]
fn decode_errors_name_the_invalid_field() {
    use pb::proposal::Command as Wire;
    let good: pb::PutCron = some_cron(spec_with(None, None), None).to_wire();
    let config: pb::ActionConfig = some_config(None).to_wire();
    let max_age = Some(pb::MaxAge { age: "1 day".to_owned() });
    for (wire, what) in [
        (Wire::PutCron(pb::PutCron { cron: vec![7; 15], ..good.clone() }), "cron id"),
        (Wire::PutCron(pb::PutCron { spec: None, ..good }), "job spec"),
        (Wire::PutActionConfig(pb::ActionConfig { id: vec![], ..config }), "action config id"),
        (
            Wire::PutSettings(pb::PutSettings {
                job_history_max_age: max_age,
                ..pb::PutSettings::default()
            }),
            "duration",
        ),
    ] {
        let error = decode_proposal(&proposal(wire)).unwrap_err().to_string();
        assert!(error.contains(what), "{what}: {error}");
    }
}

#[test]
fn unsorted_parameter_names_are_rejected() {
    let parts = state().parts();
    let bytes = encode_job(&parts.jobs[0]);
    assert_eq!(decode_job(&bytes).as_ref(), Ok(parts.jobs[0].as_ref()));
    for names in [["b", "a"], ["a", "a"]] {
        let mut wire = pb::Job::decode(bytes.as_slice()).unwrap();
        wire.from_config = names.map(str::to_owned).to_vec();
        let error = decode_job(&wire.encode_to_vec()).unwrap_err().to_string();
        assert!(error.contains("not sorted"), "{error}");
    }
}
