//! Compares the on-disk encodings with golden files, and checks that they round-trip.

use std::collections::BTreeMap;

use prost::Message as _;
use stint_core::{
    Command, CronKey, CronPolicy, Day, Fencing, Level, NewCron, NewJob, RetryChain, Timestamp,
};
use stint_proto::log::v1 as pb;

use super::samples;
use super::{
    DecodeError, decode_answer, decode_header, decode_job, decode_lines, decode_proposal,
    encode_answer, encode_chunks, encode_command, encode_header, encode_job, level_of, stamp,
};

mod claims;
mod level_10;

const COMMANDS: &str = include_str!("../tests/golden/commands.hex");
const SIGNATURES: &str = include_str!("../tests/golden/signatures.hex");
const RENAMES: &str = include_str!("../tests/golden/renames.hex");
const RULES: &str = include_str!("../tests/golden/rules.hex");
const MACHINES: &str = include_str!("../tests/golden/machines.hex");
const WORKFLOWS: &str = include_str!("../tests/golden/workflows.hex");
const BACKFILLS: &str = include_str!("../tests/golden/backfills.hex");
const SECRETS: &str = include_str!("../tests/golden/secrets.hex");
const RETIRED: &str = include_str!("../tests/golden/retired.hex");
const DEFAULTS: &str = include_str!("../tests/golden/defaults.hex");
const SERIES: &str = include_str!("../tests/golden/series.hex");
const RETRIES: &str = include_str!("../tests/golden/retries.hex");
const FAILURES: &str = include_str!("../tests/golden/failures.hex");
const TIME: &str = include_str!("../tests/golden/time.hex");
const MAINTENANCE: &str = include_str!("../tests/golden/maintenance.hex");
const PERIODS: &str = include_str!("../tests/golden/periods.hex");
const HOLES: &str = include_str!("../tests/golden/holes.hex");
const JOB: &str = include_str!("../tests/golden/job.hex");
const CHECKPOINT: &str = include_str!("../tests/golden/checkpoint.hex");

/// Parses a golden file, which has a name and hex bytes on each line.
fn golden(file: &str) -> BTreeMap<&str, &str> {
    file.lines().filter_map(|line| line.split_once(' ')).collect()
}

/// Compares encodings with a golden file. On failure, prints the file's would-be contents.
fn assert_golden(file: &str, encoded: &[(&str, Vec<u8>)]) {
    let lines = encoded.iter().map(|(name, bytes)| format!("{name} {}\n", hex::encode(bytes)));
    let found: BTreeMap<_, _> =
        encoded.iter().map(|(name, bytes)| (*name, hex::encode(bytes))).collect();
    let is_same = golden(file).into_iter().eq(found.iter().map(|(n, bytes)| (*n, bytes.as_str())));
    assert!(is_same, "the format is now\n{}", lines.collect::<String>());
}

fn header() -> Vec<u8> {
    let applied = pb::LogId { leader: Some(pb::LeaderId { term: 4, replica: 2 }), index: 99 };
    let node = pb::Node { peer_address: "a:1".into(), client_address: "a:2".into() };
    let membership = pb::Membership {
        configs: vec![pb::VoterSet { replicas: vec![1, 2, 3] }],
        nodes: [(2, node)].into(),
    };
    let stored = pb::StoredMembership { log_id: Some(applied), membership: Some(membership) };
    encode_header(&samples::parts(), Some(applied), stored)
}

#[test]
fn commands_match_the_golden_file() {
    let at = Timestamp::from_ms(1_700_000_000_000);
    let commands = samples::commands();
    let encoded: Vec<_> = commands
        .iter()
        .map(|one| (samples::command_name(one), stamp(at, &encode_command(one)).to_vec()))
        .collect();
    assert_golden(COMMANDS, &encoded);
    assert_eq!(golden(COMMANDS).len(), samples::COMMANDS, "one of each");
    for (command, (name, bytes)) in commands.into_iter().zip(encoded) {
        assert_eq!(decode_proposal(&bytes), Ok((at, command)), "{name}");
    }
}

#[test]
fn delete_cron_without_ticks_keeps_its_old_encoding() {
    let at = Timestamp::from_ms(1_700_000_000_000);
    let delete = Command::DeleteCron { cron: "encode".into(), undecided: None };
    let bytes = stamp(at, &encode_command(&delete)).to_vec();
    assert_eq!(hex::encode(&bytes), "0880d095ffbc318201080a06656e636f6465");
    assert_eq!(decode_proposal(&bytes), Ok((at, delete)));
}

#[test]
fn level_two_features_use_new_fields() {
    let previous = Some(RetryChain { first: samples::JOB, attempts: 7 });
    let mut job = samples::job();
    job.extra_mut().retry_chain = previous;
    let encoded = encode_job(&job);
    let added = encoded.strip_prefix(encode_job(&samples::job()).as_slice());
    assert_eq!(
        added.map(hex::encode).as_deref(),
        Some("aa10140a10303132333435363738396162636465661007")
    );
    assert_eq!(decode_job(&encoded), Ok(job));
    for command in samples::commands() {
        let newer = if let Command::Submit(new) = command {
            Command::Submit(NewJob { retry_chain: previous, ..new })
        } else if let Command::PutCron(new) = command {
            Command::PutCron(Box::new(NewCron { retries: Some(0), ..*new }))
        } else {
            continue;
        };
        let at = Timestamp::from_ms(5);
        assert_eq!(decode_proposal(&stamp(at, &encode_command(&newer))), Ok((at, newer)));
    }
}

#[test]
fn level_three_features_use_new_fields() {
    let weekly = || CronKey { action: "encode".into(), name: Some("weekly".into()) };
    let mut newer = vec![
        Command::PauseCron { cron: weekly() },
        Command::ResumeCron { cron: weekly() },
        Command::RunCron { cron: weekly(), job: samples::JOB, id_sequence: 300, options: None },
        Command::DeleteCron { cron: weekly(), undecided: None },
    ];
    for command in samples::commands() {
        if let Command::PutCron(new) = command {
            let put = |new| Command::PutCron(Box::new(new));
            newer.push(put(NewCron { name: weekly().name, ..(*new).clone() }));
            newer.push(put(NewCron { set: Some("shop".into()), ..(*new).clone() }));
            newer.push(put(NewCron { paused: Some(false), ..(*new).clone() }));
            let policy =
                CronPolicy { only: [samples::calendar().name].into(), ..CronPolicy::default() };
            newer.push(put(NewCron { policy, ..*new }));
        } else if let Command::Fire(mut firings) = command {
            firings[0].day = Some(Day(20_812));
            newer.push(Command::Fire(firings.clone()));
            (firings[0].day, firings[0].cron) = (None, weekly());
            newer.push(Command::Fire(firings));
        }
    }
    assert_eq!(newer.len(), 10);
    for newer in newer {
        let at = Timestamp::from_ms(5);
        assert_eq!(decode_proposal(&stamp(at, &encode_command(&newer))), Ok((at, newer)));
    }
}

#[test]
fn an_update_keeps_its_encoding() {
    let (at, empty, job) = (Timestamp::from_ms(5), stint_core::Parameters::new(), samples::JOB);
    let (delay, replaces) = (Some(stint_core::Span::ZERO), Some(empty.fingerprint()));
    let (parameters, key) = (Some(empty), Some(job));
    let defaulted = [stint_core::DefaultedField::Retries].into_iter().collect();
    let update = Command::Update { job, parameters, at: Some(at), delay, replaces, key, defaulted };
    let bytes = stamp(at, &encode_command(&update)).to_vec();
    let id = hex::encode(job.to_bytes());
    let expected = format!("0805f206360a10{id}1200180520002925232284e49cf2cb3210{id}3a0103d80a0a");
    assert_eq!(hex::encode(&bytes), expected);
    assert_eq!(decode_proposal(&bytes), Ok((at, update)));
}

#[test]
fn level_four_matches_the_golden_file() {
    assert_golden(
        RULES,
        &of_level(Level::new(4), samples::rules::commands(), &samples::rules::parts()),
    );
}

#[test]
fn level_five_matches_the_golden_file() {
    let parts = samples::machines::parts();
    let mut encoded = of_level(Level::new(5), samples::machines::commands(), &parts);
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    assert_eq!(decode_header(&header).unwrap().0.parts().workers, [], "machines are in chunks");
    encoded.push(("header", header));
    assert_golden(MACHINES, &encoded);
}

#[test]
fn disconnected_runs_need_level_six_and_round_trip() {
    let (commands, parts) = (samples::disconnect::commands(), samples::disconnect::parts());
    of_level(Level::new(6), commands, &parts);
}

#[test]
fn workflows_match_the_golden_file() {
    let (commands, parts) = (samples::workflows::commands(), samples::workflows::parts());
    assert_golden(WORKFLOWS, &of_level(Level::new(6), commands, &parts));
}

#[test]
fn backfills_match_the_golden_file() {
    let (commands, parts) = (samples::backfills::commands(), samples::backfills::parts());
    assert_golden(BACKFILLS, &of_level(Level::new(6), commands, &parts));
}

#[test]
fn secrets_match_the_golden_file() {
    let (commands, parts) = (samples::secrets::commands(), samples::secrets::parts());
    assert_golden(SECRETS, &of_level(Level::new(6), commands, &parts));
}

#[test]
fn retired_credentials_match_the_golden_file() {
    let (command, parts) = samples::secrets::retired();
    assert_golden(RETIRED, &of_level(Level::new(9), vec![("report_lines", command)], &parts));
}

#[test]
fn numbered_children_and_shared_sets_match_the_golden_file() {
    let (commands, parts) = samples::retries::defaults();
    assert_golden(DEFAULTS, &of_level(Level::new(9), commands, &parts));
}

#[test]
fn ephemeral_workers_keep_their_numbers() {
    let (command, parts) = samples::machines::ephemeral();
    let encoded = of_level(Level::new(8), vec![("enroll", command)], &parts);
    let hashes = format!("0a20{}1220{}18", "08".repeat(32), "09".repeat(32));
    assert!(hex::encode(&encoded[0].1).contains(&hashes));
    assert!(hex::encode(&encoded[1].1).contains("20013001"));
}

#[test]
fn fencing_results_keep_their_numbers() {
    for (fencing, field) in
        [(Fencing::Namespace, "f03f01"), (Fencing::Guardian, "f03f02"), (Fencing::Failed, "f03f03")]
    {
        let commands = vec![("register", samples::machines::registration_with(fencing))];
        let encoded = of_level(Level::new(8), commands, &samples::series::parts());
        assert!(hex::encode(&encoded[0].1).contains(field), "{fencing}");
    }
}

#[test]
fn failures_match_the_golden_file() {
    let parts = samples::failures::parts();
    assert_golden(FAILURES, &of_level(Level::new(8), samples::failures::commands(), &parts));
}

#[test]
fn series_match_the_golden_file() {
    let (commands, parts) = (samples::series::commands(), samples::series::parts());
    assert_golden(SERIES, &of_level(Level::new(7), commands, &parts));
}

#[test]
fn maintenance_matches_the_golden_file() {
    let commands = samples::maintenance::commands();
    assert_golden(MAINTENANCE, &of_level(Level::new(8), commands, &samples::maintenance::parts()));
}

#[test]
fn signatures_match_the_golden_file() {
    let commands = vec![("signatures", samples::declared::offer_with_signatures())];
    let mut encoded = of_level(Level::new(8), commands, &samples::renames::parts());
    encoded.truncate(1);
    assert_golden(SIGNATURES, &encoded);
}

#[test]
fn renames_match_the_golden_file() {
    let commands = samples::renames::commands();
    assert_golden(RENAMES, &of_level(Level::new(8), commands, &samples::renames::parts()));
}

#[test]
fn resets_of_log_time_match_the_golden_file() {
    let (commands, parts) = (samples::time::commands(), samples::time::parts());
    assert_golden(TIME, &of_level(Level::new(7), commands, &parts));
}

#[test]
fn retry_control_matches_the_golden_file() {
    let (commands, parts) = (samples::retries::commands(), samples::retries::parts());
    assert_golden(RETRIES, &of_level(Level::new(7), commands, &parts));
}

#[test]
fn holes_match_the_golden_file() {
    assert_golden(
        HOLES,
        &of_level(Level::new(8), samples::holes::commands(), &samples::holes::parts()),
    );
}

#[test]
fn periods_match_the_golden_file() {
    let (commands, parts) = (samples::periods::commands(), samples::periods::parts());
    assert_golden(PERIODS, &of_level(Level::new(7), commands, &parts));
}

/// Encodes commands that `level` added and the first chunk of `parts`, and checks that all round-trip.
fn of_level(
    level: Level,
    commands: Vec<(&'static str, Command)>,
    parts: &stint_core::Parts,
) -> Vec<(&'static str, Vec<u8>)> {
    let (at, mut encoded) = (Timestamp::from_ms(5), Vec::new());
    for (name, command) in commands {
        let bytes = stamp(at, &encode_command(&command));
        let declared = if level > Level::FLOOR { level } else { Level::FIRST };
        assert_eq!(level_of(&bytes), Ok(declared), "{name}");
        // The releases up to the floor also wrote their own levels.
        let released = pb::Proposal {
            level: level.get(),
            ..pb::Proposal::decode(&*bytes).expect("a proposal")
        };
        let released = released.encode_to_vec();
        assert_eq!(decode_proposal(&bytes), Ok((at, command.clone())));
        assert_eq!(decode_proposal(&released), Ok((at, command)));
        encoded.push((name, released));
    }
    let header = encode_header(parts, None, pb::StoredMembership::default());
    let (mut restored, ..) = decode_header(&header).expect("a header");
    let chunk = encode_chunks(parts.clone()).next().expect("a chunk");
    restored.add(&chunk).expect("a chunk");
    assert_eq!(restored.parts(), *parts);
    encoded.push(("chunk", chunk));
    encoded
}

/// Returns a proposal from a newer version, which needs an unsupported feature level.
fn too_new() -> (Level, Vec<u8>) {
    let level = Level::new(Level::NEWEST.get() + 1);
    let raise = pb::proposal::Command::RaiseLevel(pb::RaiseLevel { to: level.get() });
    let proposal =
        pb::Proposal { at_ms: 5, command: Some(raise), level: level.get(), origin: None };
    (level, proposal.encode_to_vec())
}

#[test]
fn a_proposal_that_understates_its_level_is_rejected() {
    // Found by libFuzzer: a `RaiseLevel` to an unsupported level that does not declare that level.
    let understated = [0xd2, 0x0a, 0x03, 0xd0, 0x0a, 0x63];
    let refused = decode_proposal(&understated).unwrap_err();
    assert!(matches!(refused, DecodeError::TooNew { .. }), "{refused}");
}

#[test]
fn an_entry_of_a_newer_level_is_reported_as_too_new() {
    let (level, bytes) = too_new();
    assert_eq!(level_of(&bytes), Ok(level));
    let refused = decode_proposal(&bytes).unwrap_err();
    assert_eq!(refused, DecodeError::TooNew { what: "proposal", level });
    assert!(refused.to_string().contains("feature level"), "{refused}");
    // `RaiseLevel` declares its target as its required level.
    let raise = encode_command(&Command::RaiseLevel { to: level });
    assert_eq!(level_of(&raise), Ok(level));
    // The base samples need only the first level.
    for command in samples::commands() {
        assert_eq!(level_of(&encode_command(&command)), Ok(Level::FIRST));
    }
}

/// An unknown protobuf field: number 1,000, with the value 1.
const UNKNOWN_FIELD: [u8; 3] = [0xc0, 0x3e, 1];

#[test]
fn unknown_fields_in_the_log_are_rejected() {
    for command in samples::commands() {
        let name = samples::command_name(&command);
        let valid = stamp(Timestamp::from_ms(5), &encode_command(&command)).to_vec();
        let bytes = [valid.as_slice(), &UNKNOWN_FIELD].concat();
        let refused = decode_proposal(&bytes).unwrap_err().to_string();
        assert!(refused.contains("recognizes only"), "{name}: {refused}");
    }
    // An unknown field nested in the command is the easiest one for an older version to miss.
    let job = [pb::JobRef { job: vec![1; 16] }.encode_to_vec(), UNKNOWN_FIELD.to_vec()].concat();
    let cancel = [&[0x22, u8::try_from(job.len()).expect("short")], job.as_slice()].concat();
    let refused = decode_proposal(&cancel).unwrap_err().to_string();
    assert!(refused.contains("recognizes only"), "{refused}");
    let (what, known) = ([header(), UNKNOWN_FIELD.to_vec()].concat(), header());
    assert!(decode_header(&known).is_ok());
    assert!(decode_header(&what).is_err());
    let (mut restored, _, _) = decode_header(&known).expect("a header");
    assert!(restored.add(&UNKNOWN_FIELD).is_err());
}

#[test]
fn unknown_fields_from_a_newer_worker_are_ignored() {
    let level = pb::ProposalLevel { level: Level::NEWEST.get() + 1 }.encode_to_vec();
    for command in samples::commands() {
        let bytes =
            [crate::wire::encode_command(&command), level.clone(), UNKNOWN_FIELD.to_vec()].concat();
        assert_eq!(crate::wire::decode_command(&bytes), Ok(command));
    }
}

#[test]
fn a_checkpoint_of_a_newer_level_is_reported_as_too_new() {
    let level = Level::new(Level::NEWEST.get() + 1);
    let parts = stint_core::Parts { level, ..samples::parts() };
    let bytes = encode_header(&parts, None, pb::StoredMembership::default());
    let refused = decode_header(&bytes).unwrap_err();
    assert_eq!(refused, DecodeError::TooNew { what: "checkpoint", level });
}

#[test]
fn a_job_matches_the_golden_file() {
    let job = samples::job();
    let encoded = encode_job(&job);
    assert_golden(JOB, &[("job", encoded.clone())]);
    assert_eq!(decode_job(&encoded), Ok(job));
}

#[test]
fn jobs_of_every_status_round_trip() {
    for status in stint_core::Status::ALL {
        let job = stint_core::Job { status, ..samples::job() };
        assert_eq!(decode_job(&encode_job(&job)), Ok(job));
    }
}

#[test]
fn the_checkpoint_header_matches_the_golden_file() {
    let encoded = header();
    assert_golden(CHECKPOINT, &[("header", encoded.clone())]);
    let (restored, applied, stored) = decode_header(&encoded).expect("a header");
    let again = encode_header(&restored.parts(), applied, stored);
    assert_eq!(again, encoded);
}

#[test]
fn all_replies_and_refusals_round_trip() {
    let replies = samples::replies();
    let numbers = replies.iter().map(samples::reply_number);
    assert!(numbers.eq(0..samples::REPLIES), "one of each");
    let refusals = samples::refusals();
    let numbers = refusals.iter().map(samples::refusal_number);
    assert!(numbers.eq(0..samples::REFUSALS), "one of each");
    for answer in replies.into_iter().map(Ok).chain(refusals.into_iter().map(Err)) {
        assert_eq!(decode_answer(&encode_answer(&answer)), Ok(answer));
    }
}

/// A small seeded generator (xorshift, Marsaglia 2003).
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn byte(&mut self) -> u8 {
        self.next().to_le_bytes()[3]
    }

    fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.next() >> 32).expect("32 bits") % end
    }
}

#[test]
fn corrupt_bytes_never_panic_a_decoder() {
    let mut valid: Vec<Vec<u8>> =
        samples::commands().iter().map(|one| encode_command(one).to_vec()).collect();
    valid.extend(samples::replies().into_iter().map(|reply| encode_answer(&Ok(reply))));
    valid.extend([encode_job(&samples::job()), header(), vec![0; 64]]);
    let mut random = Random(0x5712_u64);
    for round in 0..20_000 {
        let mut bytes = valid[round % valid.len()].clone();
        for _ in 0..=random.below(4) {
            if !bytes.is_empty() {
                let offset = random.below(bytes.len());
                bytes[offset] = random.byte();
            }
        }
        bytes.truncate(random.below(2 * bytes.len() + 1));
        // The results do not matter, as long as no decoder panics.
        drop(decode_proposal(&bytes));
        drop(super::check_unstamped(&bytes));
        drop(decode_answer(&bytes));
        drop(decode_job(&bytes));
        drop(decode_lines(&bytes));
        if let Ok((mut restored, _, _)) = decode_header(&bytes) {
            drop(restored.add(&bytes));
            drop(restored.finish());
        }
    }
}
