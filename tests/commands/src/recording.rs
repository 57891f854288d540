//! Histories as files, which keep their meaning when the generator changes.
//!
//! A log is compressed with gzip. Its first line is the [`Plan`], which selects the oracles. The other lines are:
//!
//! - `entry JOBS BYTES LENGTH`: a budget, followed by an encoded log entry of this length
//! - `checkpoint`
//! - `query SEED`: a comparison of queries with the model
//! - `digest HEX`: the expected digest of all results, at the end of a history that has passed

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use stint_core::{Budget, Command, Level, Timestamp};
use zlib_rs::{DeflateConfig, InflateConfig, ReturnCode};

use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::sample;
use crate::{generator, parse};

/// The value with which zlib uses its largest window and the gzip format.
const GZIP_WINDOW_BITS: i32 = 31;

pub(crate) struct Recording(Vec<u8>);

impl Recording {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self(format!("{plan}\n").into_bytes())
    }

    pub(crate) fn add_entry(&mut self, budget: Budget, entry: &[u8]) {
        self.add_line(&format!("entry {} {} {}", budget.jobs, budget.bytes, entry.len()));
        self.0.extend_from_slice(entry);
    }

    pub(crate) fn add_line(&mut self, line: &str) {
        self.0.extend_from_slice(line.as_bytes());
        self.0.push(b'\n');
    }

    /// Writes the history to a directory below the target directory, and returns its path.
    pub(crate) fn save(&self, directory: &str, seed: u64) -> PathBuf {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(directory);
        fs::create_dir_all(&directory).expect("I/O error");
        let config = DeflateConfig { window_bits: GZIP_WINDOW_BITS, ..DeflateConfig::new(9) };
        let mut buffer = vec![0; zlib_rs::compress_bound(self.0.len()) + 32];
        let (compressed, code) = zlib_rs::compress_slice(&mut buffer, &self.0, config);
        assert_eq!(code, ReturnCode::Ok);
        let path = directory.join(format!("seed-{seed}.gz"));
        fs::write(&path, compressed).expect("I/O error");
        path
    }
}

#[test]
fn released_logs_replay_to_the_same_state() {
    // The newest level has logs from its release on.
    let newest = Level::NEWEST.get();
    let released = path_of(&format!("level-{newest}")).exists().then_some(newest);
    thread::scope(|scope| {
        // No release had the levels 2 to 4.
        for level in [1].into_iter().chain(5..newest).chain(released) {
            scope.spawn(move || replay_released(level));
        }
    });
}

fn replay_released(level: u32) {
    for path in sample(logs_in(&format!("level-{level}"))) {
        let (plan, mut cluster) = replay_to_digest(&path);
        assert_eq!(plan.last_level.get(), level);
        cluster.finish();
    }
}

/// Replays a log, and panics unless it has its digest.
pub(crate) fn replay_to_digest(path: &Path) -> (Plan, Cluster) {
    let log = read(path);
    let (plan, entries) = split_line(&log);
    let plan = Plan::parse(plan);
    let mut cluster = Cluster::new(&plan);
    let expected = replay(entries, &mut cluster, |cluster, command, budget| {
        cluster.commit(&command, budget);
    });
    assert_eq!(Some(cluster.short_digest()), expected);
    (plan, cluster)
}

#[test]
fn earlier_failures_stay_fixed() {
    let chosen = crate::from_env("STINT_COMMANDS_LOG");
    for path in sample(chosen.map_or_else(|| logs_in("failures"), |path| vec![path])) {
        let log = read(&path);
        let (plan, entries) = split_line(&log);
        let plan = Plan::parse(plan);
        replay_failure(&plan, entries, plan.last_level);
        if plan.last_level < Level::NEWEST {
            replay_failure(&plan, entries, Level::NEWEST);
        }
    }
}

/// Replays a history with `level` in place of its last level, and then lets all jobs finish.
fn replay_failure(recorded: &Plan, entries: &[u8], level: Level) {
    let mut plan = recorded.clone();
    plan.last_level = level;
    let mut cluster = Cluster::new(&plan);
    replay(entries, &mut cluster, |cluster, mut command, budget| {
        if command == (Command::RaiseLevel { to: recorded.last_level }) {
            command = Command::RaiseLevel { to: level };
        }
        // The fix may be that the leader rejects the command.
        cluster.propose_within(&command, budget);
    });
    plan.last_level = level.max(Level::FLOOR);
    cluster.propose(&Command::RaiseLevel { to: plan.last_level });
    generator::finish(&plan, &mut cluster);
}

/// Passes each entry of a log to `apply`, and returns the digest that the log expects.
fn replay(
    log: &[u8],
    cluster: &mut Cluster,
    apply: impl Fn(&mut Cluster, Command, Budget),
) -> Option<String> {
    for line in lines_of(log) {
        match line {
            Line::Entry(at, command, budget) => {
                cluster.clock = at.as_ms();
                apply(cluster, command, budget);
            }
            Line::Checkpoint => cluster.checkpoint(),
            Line::Query(seed) => cluster.query(seed),
            Line::Digest(digest) => return Some(digest.to_owned()),
        }
    }
    None
}

#[expect(clippy::large_enum_variant, reason = "only one line exists at a time")]
enum Line<'a> {
    Entry(Timestamp, Command, Budget),
    Checkpoint,
    Query(u64),
    Digest(&'a str),
}

/// Returns the entries of a recorded log.
pub(crate) fn entries_of(path: &Path) -> Vec<(Timestamp, Command, Budget)> {
    let entry = |line: Line<'_>| match line {
        Line::Entry(at, command, budget) => Some((at, command, budget)),
        _ => None,
    };
    lines_of(split_line(&read(path)).1).filter_map(entry).collect()
}

fn lines_of(mut log: &[u8]) -> impl Iterator<Item = Line<'_>> {
    std::iter::from_fn(move || {
        let (line, rest) = (!log.is_empty()).then(|| split_line(log))?;
        log = rest;
        Some(match line.split(' ').collect::<Vec<_>>()[..] {
            ["entry", jobs, bytes, length] => {
                let (entry, rest) = log.split_at(parse(length));
                log = rest;
                let (at, command, _) = stint_codec::decode_audited(entry).expect("a valid entry");
                Line::Entry(at, command, Budget { jobs: parse(jobs), bytes: parse(bytes) })
            }
            ["checkpoint"] => Line::Checkpoint,
            ["query", seed] => Line::Query(parse(seed)),
            ["digest", digest] => Line::Digest(digest),
            _ => panic!("unknown line: {line}"),
        })
    })
}

pub(crate) fn path_of(directory: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("logs").join(directory)
}

pub(crate) fn logs_in(directory: &str) -> Vec<PathBuf> {
    let directory = path_of(directory);
    let files = fs::read_dir(&directory).into_iter().flatten();
    let mut paths: Vec<_> = files.map(|file| file.expect("I/O error").path()).collect();
    assert!(paths.len() >= 10, "{} has only {} logs", directory.display(), paths.len());
    // The first logs by name are the largest, and a sample starts with the first.
    paths.sort_by(|one, other| other.cmp(one));
    paths
}

fn read(path: &Path) -> Vec<u8> {
    println!("replaying {}", path.display());
    let compressed = fs::read(path).expect("I/O error");
    // A gzip file ends with the length of its contents.
    let length = u32::from_le_bytes(*compressed.last_chunk().expect("the file is too short"));
    let mut log = vec![0; length.try_into().expect("the length fits")];
    let config = InflateConfig { window_bits: GZIP_WINDOW_BITS };
    assert_eq!(zlib_rs::decompress_slice(&mut log, &compressed, config).1, ReturnCode::Ok);
    log
}

fn split_line(log: &[u8]) -> (&str, &[u8]) {
    let end = log.iter().position(|byte| *byte == b'\n').expect("a line has no end");
    (str::from_utf8(&log[..end]).expect("a line of text"), &log[end + 1..])
}
