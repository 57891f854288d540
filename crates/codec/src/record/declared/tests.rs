//! Tests of declarations in the log, in checkpoints and in the audit log.

use prost::Message as _;
use stint_core::{
    ActionOffer, Alerts, Command, CronId, Declare, DeclaredChange, DeclaredRule, JobSpec, NewCron,
    Parts, RetainedRule, Rule, Subject, Timestamp, TokenId,
};
use stint_proto::log::v1 as pb;

use crate::audited::{AuditRecord, Origin};
use crate::limits::DECLARATIONS_BYTES_MAX;
use crate::{
    check_unstamped, decode_header, decode_proposal, encode_chunks, encode_command, encode_header,
    samples, stamp,
};

#[test]
fn declarations_round_trip_and_need_level_three() {
    for command in [samples::declarations(), samples::offer_with_declared()] {
        let encoded = encode_command(&command);
        let at = Timestamp::from_ms(5);
        assert_eq!(decode_proposal(&stamp(at, &encoded)), Ok((at, command)));
    }
}

#[test]
fn a_checkpoint_keeps_declared_actions_and_calendars() {
    let mut parts = Parts {
        declared: vec![samples::declared_action("mix"), samples::declared_action("scan")],
        leaving: vec![samples::declared_action("old")],
        calendars: vec![std::sync::Arc::new(samples::calendar())],
        declared_number: 8,
        revision: 9,
        ..samples::parts()
    };
    parts.workers.truncate(1);
    for worker in &mut parts.workers {
        std::sync::Arc::make_mut(worker).declared = Some(samples::declared_offer());
    }
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    let (mut restored, ..) = decode_header(&header).expect("a header");
    for chunk in encode_chunks(parts.clone()) {
        restored.add(&chunk).expect("a chunk");
    }
    assert_eq!(restored.parts(), parts);
}

#[test]
fn a_checkpoint_keeps_retained_rules_and_exclusive_sets() {
    let schedule = Subject::Schedule("mix".into());
    let crons = [CronId::from_bytes([1; 16]), CronId::from_bytes([2; 16])].into();
    let retained = RetainedRule { rule: Rule::Alerts(schedule, Alerts::default()), crons };
    let marker = DeclaredRule { set: "shop".into(), rule: Rule::Exclusive("shop".into()) };
    let parts =
        Parts { retained: vec![retained.into()], rules: vec![marker.into()], ..Parts::default() };
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    let (mut restored, ..) = decode_header(&header).expect("a header");
    for chunk in encode_chunks(parts.clone()) {
        restored.add(&chunk).expect("a chunk");
    }
    assert_eq!(restored.parts(), parts);
}

#[test]
fn a_declared_offer_of_an_unknown_worker_is_rejected() {
    let orphan = pb::DeclaredOffer { worker: 5, ..pb::DeclaredOffer::default() };
    let chunk = pb::CheckpointChunk { declared_offers: vec![orphan], ..Default::default() };
    let header = encode_header(&Parts::default(), None, pb::StoredMembership::default());
    let (mut restored, ..) = decode_header(&header).expect("a header");
    assert!(restored.add(&chunk.encode_to_vec()).is_err());
}

#[test]
fn the_audit_log_summarizes_a_declaration() {
    let origin = Origin { token: Some(TokenId::from_bytes([6; 16])), ..Origin::default() };
    let record = AuditRecord::begin(7, Timestamp::from_ms(5), origin, &samples::declarations());
    assert_eq!(record.operation, "Declare");
    let counts = "studio: +1 action, -1 action, +1 cron, -1 cron, +1 action config, -1 action config, \
                  +1 calendar, -1 calendar";
    assert_eq!(record.object, counts);
}

#[test]
fn a_calendar_with_unsorted_days_is_rejected() {
    let calendar = |days: &[i32]| {
        let days = days.to_vec();
        let calendar = pb::Calendar { days, ..pb::Calendar::default() };
        pb::CheckpointChunk { calendars: vec![calendar], ..Default::default() }.encode_to_vec()
    };
    let header = encode_header(&Parts::default(), None, pb::StoredMembership::default());
    let (mut restored, ..) = decode_header(&header).expect("a header");
    assert!(restored.add(&calendar(&[20_812, 1])).is_ok());
    assert!(restored.add(&calendar(&[20_812, -1])).is_err());
    assert!(restored.add(&calendar(&[20_812, 0])).is_err());
}

#[test]
fn tags_keep_their_number() {
    let offer = Box::new(ActionOffer { tags: ["db".to_owned()].into(), ..ActionOffer::default() });
    let changes =
        vec![DeclaredChange::PutAction { name: "a".into(), definition: String::new(), offer }];
    let command = Command::Declare(Declare { set: "s".into(), revision: 0, changes }.into());
    let bytes = encode_command(&command);
    assert!(bytes.windows(5).any(|field| field == b"\xf2\x06\x02db"), "{bytes:?}");
}

/// Returns a declaration of the size that a large team might have.
fn large(actions: usize, crons_of_each: usize) -> Command {
    let mut changes = Vec::new();
    for n in 0..actions {
        let name = format!("customer-{n:05}-synchronise");
        changes.push(DeclaredChange::PutAction {
            name: name.as_str().into(),
            definition: format!(
                "command = [\"/usr/local/bin/sync\", \"--customer\", \"{n}\", \"{{param:region}}\"]\n\
                 description = \"Brings what customer {n} has changed into the warehouse.\"\n\
                 user = \"sync\"\ndeadline = \"2h\"\nretries = 2\n"
            ),
            offer: Box::new(ActionOffer {
                description: format!("Brings what customer {n} has changed into the warehouse."),
                ..ActionOffer::default()
            }),
        });
        for cron in 0..crons_of_each {
            let region = [("region".to_owned(), format!("eu-{cron}"))];
            let spec = JobSpec { parameters: Some(region.into()), ..JobSpec::of(&name) };
            changes.push(DeclaredChange::PutCron(Box::new(NewCron {
                id: CronId::from_bytes([7; 16]),
                name: Some(format!("region-{cron}").into()),
                set: None,
                paused: None,
                spec,
                retries: None,
                schedule: format!("{cron} */2 * * 1-5"),
                time_zone: Some("Europe/Berlin".to_owned()),
                policy: samples::cron_policy(),
                anchor: Timestamp::from_ms(1_700_000_000_000),
                next_run: Timestamp::from_ms(1_700_000_060_000),
                undecided: None,
            })));
        }
    }
    Command::Declare(Box::new(Declare { set: "customers".into(), revision: 7, changes }))
}

#[test]
fn ten_thousand_actions_with_crons_fit_one_entry() {
    let encoded = encode_command(&large(10_000, 5));
    let (size, most) = (encoded.len(), DECLARATIONS_BYTES_MAX);
    assert!(size < most, "{size} bytes of {most}");
    assert!(check_unstamped(&encoded).is_ok());
}

#[test]
fn other_commands_have_a_lower_size_limit() {
    let action = "x".repeat(2 << 20).into();
    let large = encode_command(&Command::ResumeQueue { action });
    let refused = check_unstamped(&large).unwrap_err().to_string();
    assert!(refused.contains("more than"), "{refused}");
}

#[test]
fn missing_secrets_need_level_seven_and_round_trip() {
    let Command::Offer(mut offer) = samples::offer_with_declared() else { panic!() };
    let missing = [("mix".to_owned(), "db".to_owned())];
    offer.declared.as_mut().unwrap().missing_secrets = std::sync::Arc::new(missing.into());
    let command = Command::Offer(offer);
    let bytes = encode_command(&command);
    assert_eq!(check_unstamped(&bytes), Ok(command));
}
