//! Samples of renames and revisions.

use std::sync::Arc;

use stint_core::{
    ActionId, Command, Declare, DeclaredChange, LastRevision, Level, NewRevision, Parts,
    RevisionNote, Rule, Subject,
};

fn names() -> (Subject, Subject) {
    (Subject::Action("dump".into()), Subject::Action("export".into()))
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let (from, to) = names();
    let note = RevisionNote {
        summary: "~ action export".to_owned(),
        actions: [ActionId::from_key("export")].into(),
        team: Some("data".into()),
        rollback_of: Some(3),
        is_baseline: true,
    };
    let key = Rule::RenamedFrom(Subject::Schedule("export".into()), "daily".to_owned());
    let declare = |change| {
        Command::Declare(Box::new(Declare {
            set: "shop".into(),
            revision: 2,
            changes: vec![change],
        }))
    };
    vec![
        ("rename", declare(DeclaredChange::Rename { from, to })),
        ("renamed_from", declare(DeclaredChange::PutRule(Box::new(key)))),
        (
            "revision",
            declare(DeclaredChange::AddRevision(Box::new(NewRevision { note, body: vec![1, 2] }))),
        ),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.extra_mut().attempts.truncate(1);
    job.extra_mut().revision = 4;
    Parts {
        level: Level::new(8),
        jobs: vec![Arc::new(job)],
        former_names: vec![names()],
        last_revisions: [("shop".into(), LastRevision { number: 4, sequence: 9 })].into(),
        ..Parts::default()
    }
}
