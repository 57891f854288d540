//! Recognizes wrappers that make up for features cron lacks: `flock` against overlapping runs and `timeout`
//! for deadlines.

use std::collections::{BTreeMap, BTreeSet};

use crate::readers::duration;
use crate::shell::{self, Token};

/// A wrapper that was stripped from a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Prefix {
    /// A lock on `file`. If it is held, the run is skipped (`is_nonblocking`) or waits indefinitely.
    Lock {
        file: String,
        is_nonblocking: bool,
    },
    Deadline {
        seconds: u64,
        until_kill: Option<u64>,
    },
}

/// Strips the leading wrapper from a command if stint has an equivalent. Returns it with the inner command.
pub(super) fn take(command: &str) -> Option<(Prefix, String)> {
    let tokens = shell::tokens(command);
    // Other operators would start a command that the wrapper does not cover.
    let has_only = |allowed: &[&str]| {
        tokens.iter().all(|token| {
            !token.is_operator || token.text.contains(['<', '>']) || allowed.contains(&token.text)
        })
    };
    match shell::base_name(tokens.first()?.text) {
        "flock" if has_only(&["|", "&&"]) => lock(command, &tokens),
        "timeout" if has_only(&[]) => deadline(command, &tokens),
        _ => None,
    }
}

/// Returns the lock files that more than one command uses.
pub(super) fn shared_locks<'a>(commands: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for command in commands {
        let inner = match take(command) {
            Some((Prefix::Deadline { .. }, rest)) => take(&rest),
            other => other,
        };
        if let Some((Prefix::Lock { file, .. }, rest)) = inner {
            all.entry(file).or_default().insert(rest);
        }
    }
    all.into_iter().filter(|(_, commands)| commands.len() > 1).map(|(file, _)| file).collect()
}

/// Parses `flock -n FILE COMMAND...` or `flock -n FILE -c 'COMMAND'`.
fn lock(command: &str, tokens: &[Token<'_>]) -> Option<(Prefix, String)> {
    let mut words = tokens.iter().skip(1).peekable();
    let (mut is_nonblocking, mut has_timeout) = (false, false);
    while let Some(option) = words.next_if(|token| token.text.starts_with('-')) {
        match option.text {
            "--nonblock" | "--nb" => is_nonblocking = true,
            "--exclusive" | "--close" | "--no-fork" | "--verbose" => {}
            "-w" | "--wait" | "--timeout" => {
                has_timeout = true;
                is_nonblocking = words.next()?.text == "0";
            }
            "-E" | "--conflict-exit-code" => drop(words.next()?),
            short
                if !short.starts_with("--")
                    && short.chars().skip(1).all(|c| "nxeoFv".contains(c)) =>
            {
                is_nonblocking |= short.contains('n');
            }
            _ => return None,
        }
    }
    let file = shell::plain(words.next()?.text)?;
    let first = words.next().filter(|token| !token.is_operator)?;
    let rest = if matches!(first.text, "-c" | "--command") {
        let script = words.next()?;
        match (
            script.text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')),
            words.next(),
        ) {
            (Some(inner), None) if !inner.contains('\'') => inner.to_owned(),
            _ => format!("sh -c {}", command.get(script.start..)?),
        }
    } else {
        command.get(first.start..)?.to_owned()
    };
    (is_nonblocking || !has_timeout).then_some((Prefix::Lock { file, is_nonblocking }, rest))
}

/// Parses `timeout 5m COMMAND...`.
fn deadline(command: &str, tokens: &[Token<'_>]) -> Option<(Prefix, String)> {
    let mut words = tokens.iter().skip(1).peekable();
    let mut until_kill = None;
    while let Some(option) = words.next_if(|token| token.text.starts_with('-')) {
        let (name, value) =
            option.text.split_once('=').map_or((option.text, None), |(n, v)| (n, Some(v)));
        let mut value = || value.or_else(|| words.next().map(|token| token.text));
        match name {
            "--preserve-status" | "--foreground" | "-v" | "--verbose" => {}
            "-k" | "--kill-after" => until_kill = Some(duration::parse_coreutils(value()?)?),
            "-s" | "--signal" => match value()?.trim_start_matches("SIG") {
                "TERM" | "15" => {}
                "KILL" | "9" => until_kill = Some(0),
                _ => return None,
            },
            _ => return None,
        }
    }
    let seconds = duration::parse_coreutils(words.next()?.text).filter(|seconds| *seconds > 0)?;
    let first = words.next().filter(|token| !token.is_operator)?;
    Some((Prefix::Deadline { seconds, until_kill }, command.get(first.start..)?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_supported_flock_wrappers() {
        for (command, rest) in [
            ("/usr/bin/flock -n /tmp/a.lock /opt/a.sh > /dev/null", Some("/opt/a.sh > /dev/null")),
            ("flock -xn /tmp/a -c 'a; b'", Some("a; b")),
            ("flock -n /tmp/a -c \"a $B\"", Some("sh -c \"a $B\"")),
            ("flock -w 0 /tmp/a a", Some("a")),
            ("flock /tmp/a a", Some("a")),
            ("flock -w 5 /tmp/a a", None),
            ("flock -n /tmp/a a; b", None),
            ("flock -sn /tmp/a a", None),
        ] {
            assert_eq!(take(command).map(|(_, rest)| rest).as_deref(), rest, "{command}");
        }
    }

    #[test]
    fn strips_supported_timeout_wrappers() {
        for (command, expected) in [
            ("timeout 5m a b", Some((300, None))),
            ("timeout -k 10 --foreground 1h a", Some((3_600, Some(10)))),
            ("timeout --signal=KILL 30 a", Some((30, Some(0)))),
            ("timeout 5m a && b", None),
            ("timeout 5m a | gzip", None),
            ("timeout -s INT 5m a", None),
        ] {
            let taken = take(command).map(|(prefix, _)| prefix);
            let expected =
                expected.map(|(seconds, until_kill)| Prefix::Deadline { seconds, until_kill });
            assert_eq!(taken, expected, "{command}");
        }
    }
}
