//! Fuzz targets for bytes from disks and peers. Any input is rejected or round-trips, and no decodable
//! command panics when applied.

use std::sync::LazyLock;

use stint_core::{Command, State, Timestamp};

use super::{
    Decoded, check_unstamped, decode_answer, decode_audit, decode_audited, decode_header,
    decode_job, decode_lines, encode_answer, encode_audit, encode_chunks, encode_command,
    encode_header, encode_job, encode_lines, samples, stamp,
};

/// Splits off the first byte, which selects the format.
fn split_selector(bytes: &[u8]) -> Option<(u8, &[u8])> {
    bytes.split_first().map(|(choice, rest)| (*choice, rest))
}

/// Asserts that a decodable input survives encoding and decoding again.
fn assert_round_trip<T: PartialEq + std::fmt::Debug>(
    bytes: &[u8],
    read: impl Fn(&[u8]) -> Decoded<T>,
    write: impl Fn(&T) -> Vec<u8>,
) {
    let Ok(first) = read(bytes) else { return };
    let again = read(&write(&first));
    assert_eq!(again.as_ref(), Ok(&first));
}

#[test]
fn records_are_rejected_or_round_trip() {
    bolero::check!().for_each(|bytes| {
        let Some((choice, rest)) = split_selector(bytes) else { return };
        match choice % 5 {
            0 => assert_round_trip(
                rest,
                |bytes| decode_audited(bytes).map(|(at, command, _)| (at, command)),
                |(at, command)| stamp(*at, &encode_command(command)).to_vec(),
            ),
            1 => assert_round_trip(rest, decode_job, encode_job),
            2 => assert_round_trip(rest, decode_lines, |lines| encode_lines(lines)),
            3 => assert_round_trip(rest, decode_answer, encode_answer),
            _ => assert_round_trip(rest, |bytes| decode_audit(7, bytes), encode_audit),
        }
    });
}

/// Splits bytes into pieces that each have a two-byte length prefix.
fn pieces(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut pieces = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<2>() {
        let length = usize::from(u16::from_le_bytes(*length)).min(rest.len());
        let (piece, after) = rest.split_at(length);
        pieces.push(piece);
        bytes = after;
    }
    pieces
}

/// The inverse of [`pieces`].
fn joined(pieces: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let with_length = |piece: Vec<u8>| {
        let length = u16::try_from(piece.len()).expect("samples are small");
        [length.to_le_bytes().to_vec(), piece].concat()
    };
    pieces.into_iter().flat_map(with_length).collect()
}

#[test]
fn snapshots_are_rejected_or_round_trip() {
    bolero::check!().for_each(|bytes| drop(restore(bytes)));
}

fn restore(bytes: &[u8]) -> Option<State> {
    let pieces = pieces(bytes);
    let (header, chunks) = pieces.split_first()?;
    let (mut restored, applied, membership) = decode_header(header).ok()?;
    for chunk in chunks {
        restored.add(chunk).ok()?;
    }
    let state = restored.finish().ok()?;
    let parts = state.parts();
    let header = encode_header(&parts, applied, membership);
    let (mut again, ..) = decode_header(&header).expect("our own encoding decodes");
    for chunk in encode_chunks(parts.clone()) {
        again.add(&chunk).expect("our own encoding decodes");
    }
    assert_eq!(again.finish().expect("the state was valid before").parts(), parts);
    Some(state)
}

static SAMPLE_STATE: LazyLock<State> = LazyLock::new(|| sample_state().0);

/// Returns the sample commands of the first feature level and of newer ones.
fn all_samples() -> Vec<Command> {
    let newest = [samples::offer_with_declared(), samples::declarations()];
    let fifth = samples::machines::commands().into_iter().map(|(_, command)| command);
    samples::commands().into_iter().chain(newest).chain(fifth).collect()
}

/// Applies all sample commands to an empty state, and raises it to the newest level. Returns the state and the number accepted.
fn sample_state() -> (State, usize) {
    let mut state = State::default();
    let mut changed = 0;
    for (second, command) in (0_u64..).zip(all_samples()) {
        let at = Timestamp::from_ms(1_700_000_000_000 + second * 1_000);
        changed += usize::from(state.apply(at, command).reply.is_ok());
    }
    state.apply(state.now(), Command::RaiseLevel { to: stint_core::Level::NEWEST });
    (state, changed)
}

#[test]
fn decodable_commands_keep_the_invariants() {
    bolero::check!().for_each(|bytes| {
        let mut state = SAMPLE_STATE.clone();
        let mut now = state.now();
        for piece in pieces(bytes).into_iter().take(16) {
            let Some((step, command)) = split_selector(piece) else { continue };
            let Ok(command) = check_unstamped(command) else { continue };
            now = Timestamp::from_ms(now.as_ms().saturating_add(u64::from(step) * 1_000));
            let _outcome = state.apply(now, command);
            stint_core::invariant::check(&state).expect("no invariant is broken");
        }
    });
}

const SNAPSHOTS: &str = "snapshots_are_rejected_or_round_trip";
const COMMANDS: &str = "decodable_commands_keep_the_invariants";
const RECORDS: &str = "records_are_rejected_or_round_trip";

/// The environment variable that names a directory to write the seed corpus to.
const CORPUS: &str = "STINT_CORPUS";

#[test]
fn the_samples_make_a_valid_seed_corpus() {
    let (state, changed) = sample_state();
    assert!(changed >= 15, "only {changed} samples are accepted by an empty state");
    let snapshot = {
        let parts = state.parts();
        let header = encode_header(&parts, None, stint_proto::log::v1::StoredMembership::default());
        joined(std::iter::once(header).chain(encode_chunks(parts)))
    };
    assert!(restore(&snapshot).is_some(), "the sample snapshot is valid");
    let Some(corpus) = std::env::var_os(CORPUS) else { return };
    let put = |target: &str, name: &str, bytes: &[u8]| {
        let dir = std::path::Path::new(&corpus).join(format!("fuzz::{target}"));
        std::fs::create_dir_all(&dir).expect("a directory");
        std::fs::write(dir.join(name), bytes).expect("a file");
    };
    put(SNAPSHOTS, "lived", &snapshot);
    for (number, command) in all_samples().into_iter().enumerate() {
        let name = format!("{number}-{}", samples::command_name(&command));
        let encoded = encode_command(&command).to_vec();
        let step = [vec![1], encoded.clone()].concat();
        put(COMMANDS, &name, &joined([step]));
        put(RECORDS, &name, &[vec![0], encoded].concat());
    }
    put(RECORDS, "job", &[vec![1], encode_job(&samples::job())].concat());
}
