//! The choices that a seed makes once: its features, its feature levels and its budget.
//!
//! A seed enables only some features. A history with all of them rarely gets deep into any one, because the others
//! keep undoing its state (Groce et al., "Swarm testing", 2012).

use stint_core::{Budget, Level};
use stint_test_rng::Rng;

/// A group of commands or of field values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Submissions, claims and exits, which every seed has.
    Jobs,
    /// Stale leases and epochs, unknown names, and numbers that are out of range.
    Faults,
    /// Long jumps of the clock, and outages of all workers.
    Jumps,
    /// Resets of log time, which come with [`Self::Jumps`].
    TimeResets,
    /// Outages during which much expires, which also come with [`Self::Jumps`].
    BusyOutages,
    /// Periods of schedules, repairs of resumed runs, `none_failed`, date formats, waits and workspaces.
    Repairs,
    /// Follow-ups, retry control, relative delays, `unique_until` and trace contexts.
    Applications,
    Upgrades,
    Families,
    /// Priorities, unique keys, delays and expiry.
    Policies,
    Cancels,
    Retries,
    Losses,
    Disconnects,
    /// Drained workers and paused queues.
    Pauses,
    Output,
    Crons,
    Configs,
    Declarations,
    Calendars,
    Retention,
    Tokens,
    Members,
    Batches,
    After,
    Workflows,
    Limits,
    /// Notifiers and alerts of actions, which are declared once.
    Alerts,
    /// All kinds of alerts and checks, which change at any time.
    ChangingAlerts,
    Teams,
    Secrets,
    RemoteWorkers,
    Placement,
    /// Results, usage, progress, saturation and joint renewals.
    Reports,
    /// Claims of busy workers and ticks that wait, in seeds whose tens digit is a multiple of three.
    Overruns,
    /// Series of prefetched jobs, in small seeds whose tens digit is 2, 5 or 9.
    Prefetch,
    /// Backfills and scheduled times.
    Backfills,
    /// Required parameters, ranges and lists of allowed values.
    Constraints,
    /// Strings and lists at their limits.
    Extremes,
    /// Runs whose graph and results are both at their limits, which come with workflows and [`Self::Extremes`].
    LargeRuns,
    /// Declared and offered actions at their limits, with small jobs, which come with [`Self::Extremes`].
    LargeActions,
    /// Nested workflows that take parameters, or run for each item.
    NestedInputs,
    /// Thousands of jobs, workers or declarations.
    Crowds,
}

/// The features that the naive model describes, each with the level that it needs.
const MODELED: [(Feature, Level); 18] = [
    (Feature::Faults, Level::FIRST),
    (Feature::Jumps, Level::FIRST),
    (Feature::Upgrades, Level::FIRST),
    (Feature::Families, Level::FIRST),
    (Feature::Policies, Level::FIRST),
    (Feature::Cancels, Level::FIRST),
    (Feature::Retries, Level::FIRST),
    (Feature::Losses, Level::FIRST),
    (Feature::Disconnects, Level::SIXTH),
    (Feature::Pauses, Level::FIRST),
    (Feature::Output, Level::FIRST),
    (Feature::Crons, Level::FIRST),
    (Feature::Configs, Level::FIRST),
    (Feature::Declarations, Level::THIRD),
    (Feature::Calendars, Level::THIRD),
    (Feature::Retention, Level::FIRST),
    (Feature::Tokens, Level::FIRST),
    (Feature::Members, Level::FIRST),
];

const UNMODELED: [(Feature, Level); 13] = [
    (Feature::Batches, Level::FIFTH),
    (Feature::After, Level::SIXTH),
    (Feature::Workflows, Level::SIXTH),
    (Feature::Limits, Level::FOURTH),
    (Feature::Alerts, Level::FOURTH),
    (Feature::ChangingAlerts, Level::FOURTH),
    (Feature::Teams, Level::SIXTH),
    (Feature::Secrets, Level::SIXTH),
    (Feature::RemoteWorkers, Level::FIFTH),
    (Feature::Placement, Level::FIFTH),
    (Feature::Reports, Level::SIXTH),
    (Feature::Backfills, Level::SIXTH),
    (Feature::Constraints, Level::FIRST),
];

/// The size of a seed's history, which decides the oracles that can follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scale {
    /// Small, and within the features and levels of the naive model.
    Modeled,
    Small,
    /// With [`Feature::Extremes`], [`Feature::Crowds`] or both.
    Large,
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) scale: Scale,
    /// The enabled features, each with the level from which it is used.
    features: Vec<(Feature, Level)>,
    pub(crate) first_level: Level,
    pub(crate) last_level: Level,
    /// Whether the list of recently ended jobs starts nearly full, as after a day of work.
    pub(crate) is_aged: bool,
    pub(crate) has_long_names: bool,
    pub(crate) steps: u64,
    /// Usually tiny, so that most commands leave work to later entries.
    pub(crate) budget: Budget,
}

impl Scale {
    pub(crate) const fn of(seed: u64) -> Self {
        match seed % 10 {
            0..3 => Self::Modeled,
            3..7 => Self::Small,
            _ => Self::Large,
        }
    }
}

impl Plan {
    /// Draws the plan of a seed for a cluster that never exceeds the level `newest`.
    pub(crate) fn new(seed: u64, newest: Level) -> Self {
        let (mut rng, scale) = (Rng::new(seed), Scale::of(seed));
        let unmodeled = UNMODELED.into_iter().filter(|_| scale != Scale::Modeled);
        let share = rng.between(2, 4);
        let all = MODELED.into_iter().chain(unmodeled);
        let mut features: Vec<_> = all.filter(|_| rng.chance(share, 5)).collect();
        if features.iter().any(|(feature, _)| *feature == Feature::Jumps) {
            features.extend(
                [Feature::TimeResets, Feature::BusyOutages].map(|one| (one, Level::SEVENTH)),
            );
        }
        if (seed / 10 % 10).is_multiple_of(3) {
            features.push((Feature::Overruns, Level::SEVENTH));
        }
        let always: &[_] = match seed % 10 {
            7 => &[Feature::Jobs, Feature::Extremes],
            8 => &[Feature::Jobs, Feature::Crowds],
            9 => &[Feature::Jobs, Feature::Extremes, Feature::Crowds],
            _ => &[Feature::Jobs],
        };
        features.extend(always.iter().map(|feature| (*feature, Level::FIRST)));
        if scale != Scale::Modeled && (seed / 10 % 10).is_multiple_of(3) {
            features.push((Feature::Repairs, Level::SEVENTH));
        }
        if scale != Scale::Modeled && matches!(seed / 10 % 10, 1 | 4 | 6 | 7 | 9) {
            features.push((Feature::Applications, Level::SEVENTH));
        }
        if matches!(seed / 10 % 10, 3 | 4 | 7 | 8) {
            features.push((Feature::NestedInputs, Level::SEVENTH));
            if always.contains(&Feature::Extremes) {
                features.push((Feature::LargeActions, Level::SEVENTH));
            }
        }
        if scale == Scale::Small && matches!(seed / 10 % 10, 2 | 5 | 9) {
            features.push((Feature::Prefetch, Level::SEVENTH));
        }
        let last_level = if scale == Scale::Modeled { Level::SIXTH } else { newest };
        let mut plan = Self {
            seed,
            scale,
            features,
            first_level: last_level,
            last_level,
            is_aged: seed % 200 == 1,
            has_long_names: always.contains(&Feature::Extremes) && rng.one_in(2),
            steps: if scale == Scale::Large { 120 } else { 200 },
            budget: Budget::DEFAULT,
        };
        if plan.has(Feature::Workflows) && plan.has(Feature::Extremes) {
            plan.features.push((Feature::LargeRuns, Level::SEVENTH));
        }
        if plan.has(Feature::Upgrades) && (scale == Scale::Modeled || rng.one_in(2)) {
            plan.first_level = Level::new(*rng.one_of(&[1, 2, 3, 4, 5, 6, 6, 6, 6]));
        }
        if !rng.one_in(5) {
            plan.budget.jobs = *rng.one_of(&[1, 1, 2, 3, 8, 64]);
            if rng.one_in(2) {
                plan.budget.bytes = *rng.one_of(&[1, 64, 1_024, 65_536]);
            }
        }
        plan
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.has_at(feature, self.last_level)
    }

    pub(crate) fn has_at(&self, feature: Feature, level: Level) -> bool {
        self.features.iter().any(|(enabled, from)| *enabled == feature && *from <= level)
    }
}
