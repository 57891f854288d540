//! Samples for feature level 4: rules and the state that they produce.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, Alarm, Alerts, Bucket, Command, CronKey, Declare, DeclaredChange, DeclaredRule,
    Detail, Failing, Health, KeyPart, LastRun, Limit, Notification, Notifier, Notify, Occasion,
    Parts, PerKey, Rate, Report, Rule, RuleKey, Slow, Span, Status, Storm, Subject, Timestamp,
    TokenHash,
};

use super::JOB;

fn weekly() -> Subject {
    Subject::Schedule(CronKey { action: "mix".into(), name: Some("weekly".into()) })
}

fn rules() -> Vec<Rule> {
    let some = |count| NonZeroU32::new(count).unwrap();
    let rate = Rate { count: some(30), per: Span::from_ms(60_000), burst: Some(some(3)) };
    let own = Limit { max_running: Some(some(5)), rate: Some(rate) };
    let key = vec![KeyPart::Text("of ".into()), KeyPart::Parameter("customer".into())];
    let per_key = Some(PerKey::new(key, some(2)));
    let notify =
        Notify::from([(Occasion::Failure, ["ops".into()].into()), (Occasion::Late, [].into())]);
    let [late, slow, expect_every] = [1, 2, 3].map(|ms| Some(Span::from_ms(ms)));
    let notifier = Notifier {
        action: "page".into(),
        parameters: [("team".to_owned(), "db".to_owned())].into(),
        storm_max: some(10),
        storm_within: Span::from_ms(600_000),
    };
    vec![
        Rule::Notifier("ops".into(), notifier),
        Rule::Pool("database".into(), own, None),
        Rule::Default("studio".into(), notify.clone()),
        Rule::Limits(
            "mix".into(),
            ActionLimits { own, per_key, uses: ["database".into()].into(), prefetch: None },
        ),
        Rule::Alerts(Subject::Action("mix".into()), Alerts::default()),
        Rule::Alerts(weekly(), Alerts { notify, late, slow: slow.map(Slow::After), expect_every }),
        Rule::Alerts(Subject::Check("old".into()), Alerts::default()),
    ]
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let put = rules().into_iter().map(|rule| DeclaredChange::PutRule(Box::new(rule)));
    let changes = put.chain([DeclaredChange::RemoveRule(RuleKey::Alerts(weekly()))]).collect();
    let declare = Declare { set: "studio".into(), revision: 7, changes };
    let report = |report| Command::Report { check: "old".into(), report, run: None };
    vec![
        ("declare", Command::Declare(Box::new(declare))),
        ("start", report(Report::Start)),
        ("success", report(Report::Success)),
        ("failure", report(Report::Failure { exit_code: Some(3), output: "no room".into() })),
        ("secret", Command::SetCheckSecret { check: "old".into(), hash: TokenHash([8; 32]) }),
        ("test", Command::TestNotifier { notifier: "ops".into(), job: JOB, id_sequence: 300 }),
    ]
}

pub(crate) fn parts() -> Parts {
    let at = Timestamp::from_ms;
    let last = LastRun { job: Some(JOB), at: at(1), status: Status::Error, exit_code: Some(3) };
    let health = Health {
        last: Some(LastRun { job: None, exit_code: None, ..last }),
        last_success: Some(at(2)),
        failing: Some(Failing { since: at(3), count: 4, last, line: Some(JOB) }),
        missing: Alarm::Raised(at(5)),
        started_at: Some(at(6)),
        slow: Alarm::Set(at(7)),
        secret: Some(TokenHash([8; 32])),
        ..Health::new(weekly())
    };
    let last = Notification {
        notifier: "ops".into(),
        job: Some(JOB),
        exit_code: Some(3),
        detail: Detail::verbatim("exit code 3"),
        output: "no room".into(),
        folded: 9,
        ..Notification::new(Occasion::Failure, weekly(), at(10))
    };
    let mut job = super::job();
    (job.extra_mut().alarm, job.extra_mut().slow) = (Alarm::Set(at(11)), Some(Span::from_ms(12)));
    let declared = |rule| Arc::new(DeclaredRule { set: "studio".into(), rule });
    let of = RuleKey::Pool("database".into());
    Parts {
        jobs: vec![Arc::new(job)],
        rules: rules().into_iter().map(declared).collect(),
        buckets: vec![Bucket { of, full_at_us: 13, opens_at: Some(at(14)) }],
        healths: vec![Arc::new(health)],
        storms: vec![Storm { until: at(15), sent: 10, last, is_of_changes: false }],
        ..Parts::default()
    }
}
