//! Counts the first attempts that failed or were slow, and decides which of them are errors of the cluster.
//!
//! A failover gets a grace period. A busy machine delays all calls, but a sick replica only some, so a slow call is an
//! error only if a later one overtook it. A delay of all calls is an outage, which has its own limit.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::evidence::{Attempt, Outcome, Probe};
use crate::limits::{EPISODE_GAP_MS, GRACE_MS, NOTICE_MS, OUTAGE_MIN_MS, SLOW_MS};
use crate::observer::Fault;

/// The first attempts of one probe.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(crate) struct FirstAttempts {
    pub(crate) count: u32,
    /// Those that got an error or no response.
    pub(crate) failed: u32,
    /// Those that succeeded slowly.
    pub(crate) slow: u32,
    /// Those of both kinds that count towards `--max-errors`.
    pub(crate) errors: u32,
}

/// A first attempt that is an error, unless it has an excuse.
struct Suspect {
    probe: Probe,
    at: i64,
    /// Whether it timed out along with all other calls, which a busy machine can cause.
    is_stall: bool,
}

/// Counts the first attempts of each probe.
pub(crate) fn count(
    attempts: &BTreeMap<Probe, Vec<Attempt>>,
    faults: &[Fault],
) -> BTreeMap<Probe, FirstAttempts> {
    let mut counts = BTreeMap::from(Probe::ALL.map(|probe| (probe, FirstAttempts::default())));
    let mut suspects = Vec::new();
    for (&probe, attempts) in attempts {
        let found = counts.entry(probe).or_default();
        let mut attempts = attempts.clone();
        attempts.sort_by_key(|attempt| attempt.at);
        let mut rest = attempts.as_slice();
        while let Some(attempt) = rest.split_off_first() {
            if !attempt.is_first {
                continue;
            }
            let is_slow = attempt.until - attempt.at >= SLOW_MS;
            found.count += 1;
            found.failed += u32::from(attempt.outcome != Outcome::Success);
            found.slow += u32::from(attempt.outcome == Outcome::Success && is_slow);
            let is_own =
                attempt.outcome == Outcome::Error || is_slow && is_overtaken(attempt, rest);
            if is_own || attempt.outcome == Outcome::Timeout {
                suspects.push(Suspect { probe, at: attempt.at, is_stall: !is_own });
            }
        }
    }
    suspects.sort_by_key(|suspect| suspect.at);
    for episode in suspects.chunk_by(|earlier, later| later.at - earlier.at <= EPISODE_GAP_MS) {
        let ([first, ..], [.., last]) = (episode, episode) else { continue };
        // The drill notices a fault late, so its first symptom marks its start.
        let mut changes = faults.iter().flat_map(|it| [Some(it.at_ms), it.until_ms]).flatten();
        let has_fault = changes.any(|at| (first.at - GRACE_MS..=last.at + NOTICE_MS).contains(&at));
        for Suspect { probe, at, is_stall } in episode {
            let is_excused = if has_fault { at - first.at < GRACE_MS } else { *is_stall };
            counts.entry(*probe).or_default().errors += u32::from(!is_excused);
        }
    }
    counts
}

impl FirstAttempts {
    /// Checks the errors against a percentage of the attempts, which is rounded up to whole calls.
    pub(crate) fn exceeds(self, percent: f64) -> bool {
        f64::from(self.errors) > (f64::from(self.count) * percent / 100.0).ceil()
    }

    /// Formats a part of the attempts, such as `3 (0.4%)`.
    pub(crate) fn share(self, part: u32) -> String {
        match part {
            0 => "0".to_owned(),
            _ => format!("{part} ({:.1}%)", 100.0 * f64::from(part) / f64::from(self.count)),
        }
    }
}

/// Checks whether a later attempt succeeded quickly, and well before this one ended.
fn is_overtaken(slow: &Attempt, later: &[Attempt]) -> bool {
    later.iter().take_while(|other| other.at < slow.until).any(|other| {
        other.outcome == Outcome::Success
            && other.until - other.at < OUTAGE_MIN_MS
            && other.until + OUTAGE_MIN_MS < slow.until
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::Outcome::{Error, Success, Timeout};
    use crate::observer::FaultKind;

    fn election(at_ms: i64) -> Fault {
        let (subject, host) = Default::default();
        Fault { kind: FaultKind::LeaderChanged, subject, host, at_ms, until_ms: Some(at_ms) }
    }

    /// Makes 600 attempts in a minute. Those in `window` get the outcome and the duration that `effect` returns for
    /// their time. Returns the failed, the slow and the errors.
    fn count(
        fault_at: Option<i64>,
        window: std::ops::Range<i64>,
        effect: fn(i64) -> (Outcome, i64),
    ) -> [u32; 3] {
        let attempt = |at| {
            let (outcome, took) = if window.contains(&at) { effect(at) } else { (Success, 5) };
            Attempt { at, until: at + took, outcome, is_first: true }
        };
        let attempts: Vec<_> = (0..60_000).step_by(100).map(attempt).collect();
        let fault = fault_at.map(election);
        let found =
            super::count(&[(Probe::HttpRead, attempts)].into(), fault.as_slice())[&Probe::HttpRead];
        [found.failed, found.slow, found.errors]
    }

    #[test]
    fn failover_has_two_seconds() {
        assert_eq!(count(Some(11_000), 10_000..12_000, |_| (Error, 5)), [20, 0, 0]);
        assert_eq!(count(Some(18_000), 10_000..15_000, |_| (Timeout, 3_000)), [50, 0, 30]);
    }

    #[test]
    fn errors_far_from_a_fault_have_no_grace() {
        assert_eq!(count(Some(40_000), 10_000..11_000, |_| (Error, 5)), [10, 0, 10]);
    }

    #[test]
    fn sick_replica_behind_a_proxy_causes_errors() {
        let refuses = |at| (if at % 300 == 0 { Error } else { Success }, 5);
        assert_eq!(count(Some(13_000), 12_000..33_000, refuses), [70, 0, 63]);
        let delays = |at| (Success, if at % 400 == 0 { 2_000 } else { 5 });
        assert_eq!(count(Some(13_000), 12_000..32_000, delays), [0, 50, 45]);
    }

    #[test]
    fn probes_share_one_grace_period() {
        let refused = |at| Attempt { at, until: at, outcome: Error, is_first: true };
        let reads = (0..5_000).step_by(300).map(refused).collect();
        let attempts = [(Probe::HttpRead, reads), (Probe::HttpWrite, vec![refused(4_000)])];
        assert_eq!(super::count(&attempts.into(), &[election(3_000)])[&Probe::HttpWrite].errors, 1);
    }

    #[test]
    fn busy_machine_causes_no_errors() {
        assert_eq!(
            count(Some(11_000), 10_000..20_000, |at| (Success, 2_000 - at % 2_000)),
            [0, 55, 0]
        );
        let stalls = |at| if at < 11_000 { (Timeout, 3_000) } else { (Success, 14_000 - at) };
        assert_eq!(count(None, 10_000..14_000, stalls), [10, 21, 0]);
    }

    #[test]
    fn limit_is_rounded_up_to_whole_calls() {
        for (count, errors, percent, exceeds) in [
            (600, 6, 1.0, false),
            (600, 7, 1.0, true),
            (10, 1, 1.0, false),
            (600, 1, 0.0, true),
            (600, 600, 100.0, false),
        ] {
            let attempts = FirstAttempts { count, errors, ..FirstAttempts::default() };
            assert_eq!(attempts.exceeds(percent), exceeds, "{attempts:?} {percent}");
        }
    }
}
