//! Compares responses with the literal JSON of the v0 documentation.

use std::collections::BTreeSet;

use stint_core::{
    ActionTraits, AttemptEnd, Cron, CronId, CronPolicy, DefaultedFields, Epoch, Generation,
    JobExtra, JobSpec, LeaseId, Missed, Names, NewCron, Overlap, Policy, Status, Timestamp,
    WorkerId,
};

use super::*;
use crate::api::SettingsView;

fn finished() -> Job {
    let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b".parse().unwrap();
    let worker = "000000000000".parse().unwrap();
    let sum = "1bacd3c8ccb1f15609a10bd4a403831d0ec0b354438ddbf644c95c5d54f8eb13";
    Job {
        is_delayed: false,
        id,
        retry_from: id,
        spec: JobSpec {
            action: "scan_check_single".into(),
            parameters: Some([("SHA256SUM".to_owned(), sum.to_owned())].into()),
            capacity_map: Some([("scan".to_owned(), 1)].into_iter().collect()),
            deadline: None,
            stop_timeout: None,
        },
        status: Status::Done,
        sequence: 1,
        created_at: Timestamp::from_ms(1_487_293_787_771),
        scheduled_at: Timestamp::from_ms(1_487_293_787_771),
        last_updated: Timestamp::from_ms(1_487_293_814_117),
        retries_left: 0,
        retries_total: 0,
        policy: Policy::default(),
        from_config: Names::default(),
        submitter: None,
        defaulted: DefaultedFields::default(),
        extra: JobExtra {
            worker: Some(worker),
            attempt_count: 1,
            attempts: vec![Attempt {
                number: 1,
                worker,
                host: String::new(),
                epoch: Epoch(1),
                lease: LeaseId(7),
                traits: ActionTraits::default(),
                started_at: Timestamp::from_ms(1_487_293_788_000),
                end: Some((Timestamp::from_ms(1_487_293_814_117), AttemptEnd::Exited(0))),
                usage: None,
            }],
            line_count: 3,
            ..JobExtra::default()
        }
        .into(),
    }
}

fn json(job: Job, wait_reason: Option<WaitReason>) -> String {
    let view = JobView { wait_reason, ..JobView::new(Arc::new(job)) };
    serde_json::to_string(&super::job(&view)).unwrap()
}

#[test]
fn finished_job_matches_the_documented_json() {
    let documented = concat!(
        r#"{"id":"1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b","#,
        r#""retryFromID":"1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b","#,
        r#""workerID":"000000000000","status":"done","scheduledAt":"2017-02-17T01:09:47.771Z","#,
        r#""lastUpdated":"2017-02-17T01:10:14.117Z","action":"scan_check_single","retriesLeft":0,"#,
        r#""retriesTotal":0,"capacityMap":{"scan":1},"parameters":{"SHA256SUM":"#,
        r#""1bacd3c8ccb1f15609a10bd4a403831d0ec0b354438ddbf644c95c5d54f8eb13"},"#,
        r#""deadline":"","stopTimeout":"","#,
    );
    let ours = concat!(
        r#""attempt":1,"attempts":[{"number":1,"workerID":"000000000000","lease":7,"#,
        r#""startedAt":"2017-02-17T01:09:48Z","endedAt":"2017-02-17T01:10:14.117Z","#,
        r#""end":"exited","exitCode":0,"reason":"it exited with code 0"}],"lineCount":3,"#,
        r#""priority":50,"finishedAt":"2017-02-17T01:10:14.117Z"}"#,
    );
    assert_eq!(json(finished(), None), format!("{documented}{ours}"));
}

#[test]
fn waiting_job_has_a_reason_and_no_worker() {
    let mut job = finished();
    job.status = Status::Waiting;
    job.extra_mut().worker = None;
    job.extra_mut().attempts.clear();
    job.extra_mut().attempt_count = 0;
    job.spec.parameters = None;
    job.spec.capacity_map = None;
    job.spec.deadline = Timeout::parse("1.50h").unwrap();
    let json = json(job, Some(WaitReason::Soon));
    for part in [
        r#""workerID":"","status":"waiting""#,
        r#""capacityMap":null,"parameters":null,"deadline":"1.50h","stopTimeout":"""#,
        r#""attempt":0,"attempts":[],"waitReason":"it is about to be claimed","lineCount":3"#,
    ] {
        assert!(json.contains(part), "{part} is not in {json}");
    }
}

#[test]
fn running_attempt_has_no_end_time() {
    let mut job = finished();
    job.status = Status::Running;
    job.spec.capacity_map = Some(CapacityMap::default());
    for attempt in &mut job.extra_mut().attempts {
        attempt.end = None;
    }
    let json = json(job, None);
    let attempt = r#""startedAt":"2017-02-17T01:09:48Z","end":"","reason":""}"#;
    assert!(json.contains(attempt), "{json}");
    assert!(json.contains(r#""capacityMap":{}"#), "{json}");
}

#[test]
fn every_attempt_end_has_a_description() {
    for (end, expected) in [
        (AttemptEnd::Exited(3), r#""end":"exited","exitCode":3,"reason":"it exited with code 3""#),
        (
            AttemptEnd::Signaled(9),
            r#""end":"signaled","signal":9,"reason":"it was killed by signal 9""#,
        ),
        (
            AttemptEnd::DeadlineExceeded,
            r#""end":"deadline","reason":"it ran longer than its deadline""#,
        ),
        (AttemptEnd::Canceled, r#""end":"canceled","reason":"it was canceled""#),
        (
            AttemptEnd::CouldNotStart("no such file".to_owned()),
            r#""end":"could_not_start","reason":"its worker reported an error: no such file""#,
        ),
        (AttemptEnd::WorkerDead, r#""end":"worker_dead","reason":"its worker was declared dead""#),
        (
            AttemptEnd::WorkerShutdown,
            r#""end":"worker_shutdown","reason":"its worker was stopped""#,
        ),
    ] {
        let described = stint_proto::schema::rule("Attempt", "end").unwrap().values;
        assert!(described.contains(&reason::name(&end)), "{end:?} is not described");
        let mut job = finished();
        for attempt in &mut job.extra_mut().attempts {
            attempt.end = Some((Timestamp::ZERO, end.clone()));
        }
        let json = json(job, None);
        assert!(json.contains(expected), "{expected} is not in {json}");
    }
}

static POLICY: CronPolicy = CronPolicy {
    missed: Missed::One,
    window: None,
    overlap: Overlap::Allow,
    jitter: None,
    except: BTreeSet::new(),
    only: BTreeSet::new(),
    everywhere: false,
    shift: None,
    starts: None,
    ends: None,
    every: None,
    expires: None,
};

/// The fields that stint adds after the documented ones.
const EXTRA_FIELDS: &str = concat!(
    r#""missed":"one","missedWindow":"10s","overlap":"allow","jitter":"","#,
    r#""isPaused":false,"fired":0,"skipped":{},"noRetries":false,"inWords":"at 03:54:57 every day","version":"1"}"#
);

fn license_update() -> JobSpec {
    JobSpec {
        action: "license_update".into(),
        parameters: None,
        capacity_map: None,
        deadline: None,
        stop_timeout: None,
    }
}

fn license_cron(next_run: Option<Timestamp>, time_zone: Option<&str>) -> v0::Cron {
    let new = NewCron {
        id: CronId::from_bytes([0xab; 16]),
        name: None,
        set: None,
        paused: None,
        spec: license_update(),
        retries: Some(2),
        schedule: "57 54 3 * * *".to_owned(),
        time_zone: time_zone.map(str::to_owned),
        policy: POLICY.clone(),
        anchor: Timestamp::ZERO,
        next_run: Timestamp::ZERO,
        undecided: None,
    };
    let runs = CronRuns::of(Arc::new(Cron::new(new, Generation::default())), next_run);
    v0::Cron { version: "1".to_owned(), ..cron(&runs) }
}

#[test]
fn cron_matches_the_documented_json() {
    let next_run = Some(Timestamp::from_ms(1_487_735_697_000));
    let documented = concat!(
        r#"{"id":"abababab-abab-abab-abab-abababababab","action":"license_update","#,
        r#""schedule":"57 54 3 * * *","retries":2,"capacityMap":null,"parameters":null,"#,
        r#""deadline":"","stopTimeout":"","nextRun":"2017-02-22T03:54:57Z","#
    );
    let json = serde_json::to_string(&license_cron(next_run, None)).unwrap();
    assert_eq!(json, format!("{documented}{EXTRA_FIELDS}"));
}

#[test]
fn finished_schedule_never_runs_next() {
    let json = serde_json::to_string(&license_cron(None, Some("Europe/Berlin"))).unwrap();
    let end =
        format!(r#""nextRun":"9999-01-01T00:00:00Z","timeZone":"Europe/Berlin",{EXTRA_FIELDS}"#);
    assert!(json.ends_with(&end), "{json}");
}

#[test]
fn unlimited_settings_still_have_values() {
    let bounds = stint_core::Settings::default();
    let view = SettingsView { settings: bounds, replica: WorkerId::new(42).unwrap() };
    let json = serde_json::to_string(&settings(&view)).unwrap();
    let expected = concat!(
        r#"{"jobHistoryCompactionEnabled":false,"jobHistoryToKeep":0,"#,
        r#""jobHistoryMaxAge":"","replicaID":"00000000002a","forgetWorkersAfter":"168h"}"#
    );
    assert_eq!(json, expected);
}
