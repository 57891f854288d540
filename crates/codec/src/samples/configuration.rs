//! Sample commands for crons and action configs.

use stint_core::{
    ActionConfig, ActionConfigId, Command, CronId, CronPolicy, Firing, Generation, Missed, NewCron,
    Overlap, Passed, Timeout, Timestamp,
};

use super::{JOB, spec};

pub(super) fn settings() -> Vec<Command> {
    vec![
        Command::PutCron(Box::new(NewCron {
            id: CronId::from_bytes([2; 16]),
            name: None,
            set: None,
            paused: None,
            spec: spec(),
            retries: Some(2),
            schedule: "57 54 3 * * *".to_owned(),
            time_zone: Some("Europe/Berlin".to_owned()),
            policy: cron_policy(),
            anchor: Timestamp::from_ms(1_700_000_000_000),
            next_run: Timestamp::from_ms(1_700_000_001_000),
            undecided: Some(firing()),
        })),
        Command::DeleteCron { cron: "encode".into(), undecided: Some(Box::new(firing())) },
        Command::Fire(vec![firing()]),
        Command::PauseCron { cron: "encode".into() },
        Command::ResumeCron { cron: "encode".into() },
        Command::RunCron { cron: "encode".into(), job: JOB, id_sequence: 300, options: None },
        Command::PutActionConfig(ActionConfig {
            id: ActionConfigId::from_bytes([3; 16]),
            action: "encode".into(),
            parameters: Some([("depth".to_owned(), "16".to_owned())].into()),
        }),
        Command::DeleteActionConfig { action: "encode".into() },
    ]
}

pub(crate) fn firing() -> Firing {
    Firing {
        kind: None,
        cron: "encode".into(),
        generation: Generation(4),
        cursor: Timestamp::from_ms(1_700_000_000_000),
        passed: Some(Passed { last: Timestamp::from_ms(1_700_000_001_000), count: 2 }),
        ticks: vec![Timestamp::from_ms(1_700_000_002_000)],
        has_more: true,
        times: Vec::new(),
        next_run: Some(Timestamp::from_ms(1_700_000_003_000)),
        day: None,
    }
}

pub(crate) fn cron_policy() -> CronPolicy {
    CronPolicy {
        missed: Missed::All,
        window: Timeout::parse("90s").expect("a duration"),
        overlap: Overlap::Replace,
        jitter: Timeout::parse("1.5m").expect("a duration"),
        ..CronPolicy::default()
    }
}
