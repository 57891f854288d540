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
    /// Holes, trials, ticks that expire or shift, and the keys of workflows that came with them.
    Holes,
    /// Follow-ups, retry control, relative delays, `unique_until` and trace contexts.
    Applications,
    Upgrades,
    Families,
    /// Priorities, unique keys, delays and expiry.
    Policies,
    Cancels,
    Retries,
    /// Error lines, dismissals, and retries that exclude each other.
    Failures,
    Losses,
    Disconnects,
    /// Drained workers and paused queues.
    Pauses,
    /// Maintenance, submitters and `notify.after`.
    Maintenance,
    Output,
    Crons,
    Configs,
    Declarations,
    Calendars,
    /// Renames, revisions and rollbacks.
    Renames,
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
    /// Claims of busy workers and ticks that wait.
    Overruns,
    /// Workers whose code accepts only some parameters, and changes.
    Deployments,
    /// Series of prefetched jobs.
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

/// The features of level 7. They have their own random numbers, so that they do not change histories at level 6.
const LATER: [Feature; 6] = [
    Feature::Overruns,
    Feature::Repairs,
    Feature::Applications,
    Feature::NestedInputs,
    Feature::LargeActions,
    Feature::Prefetch,
];

/// The seeds that tests and injected bugs rely on, each with the features of [`LATER`] that it needs.
const PINNED: &[(u64, &[Feature])] = &[
    (16, &[Feature::Applications]),
    (37, &[Feature::Overruns, Feature::Repairs, Feature::NestedInputs, Feature::LargeActions]),
    (106, &[Feature::Overruns, Feature::Repairs]),
    (137, &[Feature::Overruns, Feature::Repairs, Feature::NestedInputs, Feature::LargeActions]),
    (437, &[Feature::Overruns, Feature::Repairs, Feature::NestedInputs, Feature::LargeActions]),
    (545, &[Feature::Applications, Feature::NestedInputs]),
    (637, &[Feature::Overruns, Feature::Repairs, Feature::NestedInputs, Feature::LargeActions]),
    (753, &[Feature::Prefetch]),
    (8_915, &[Feature::Applications]),
    (1_798_505_660_059, &[]),
    (
        1_798_509_863_196,
        &[Feature::Overruns, Feature::Repairs, Feature::Applications, Feature::Prefetch],
    ),
    (1_798_509_863_269, &[Feature::Overruns, Feature::Repairs, Feature::Applications]),
    (1_798_521_300_316, &[Feature::Applications]),
    (1_798_533_754_087, &[Feature::NestedInputs, Feature::LargeActions]),
    (1_798_783_948_014, &[Feature::Applications]),
];

/// The size of a seed's history, which decides the oracles that can follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scale {
    /// Small, and within the features of the naive model.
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

fn has_deployments(seed: u64) -> bool {
    Scale::of(seed) != Scale::Modeled
        && PINNED.iter().all(|(known, _)| *known != seed)
        && Rng::for_case(seed, u64::MAX - 88).one_in(2)
}

impl Plan {
    /// Draws the plan of a seed for a cluster that never exceeds the level `newest`.
    pub(crate) fn new(seed: u64, newest: Level) -> Self {
        let (mut rng, scale) = (Rng::new(seed), Scale::of(seed));
        let unmodeled = UNMODELED.into_iter().filter(|_| scale != Scale::Modeled);
        let share = rng.between(2, 4);
        let all = MODELED.into_iter().chain(unmodeled);
        let mut features: Vec<_> = all.filter(|_| rng.chance(share, 5)).collect();
        if scale != Scale::Modeled && features.iter().any(|(it, _)| *it == Feature::Jumps) {
            features.extend(
                [Feature::TimeResets, Feature::BusyOutages].map(|one| (one, Level::SEVENTH)),
            );
        }
        let always: &[_] = match seed % 10 {
            7 => &[Feature::Jobs, Feature::Extremes],
            8 => &[Feature::Jobs, Feature::Crowds],
            9 => &[Feature::Jobs, Feature::Extremes, Feature::Crowds],
            _ => &[Feature::Jobs],
        };
        features.extend(always.iter().map(|feature| (*feature, Level::FIRST)));
        let pinned = PINNED.iter().find(|(known, _)| *known == seed);
        let mut later_rng = Rng::for_case(seed, u64::MAX - 2);
        for feature in LATER {
            let is_drawn = pinned.map_or(later_rng.chance(2, 5), |(_, all)| all.contains(&feature));
            let fits = feature != Feature::LargeActions || always.contains(&Feature::Extremes);
            if is_drawn && fits && scale != Scale::Modeled {
                features.push((feature, Level::SEVENTH));
            }
        }
        let has_maintenance = Rng::for_case(seed, u64::MAX - 24).one_in(3);
        if has_maintenance && pinned.is_none() && scale != Scale::Modeled {
            features.push((Feature::Maintenance, Level::EIGHTH));
        }
        if scale != Scale::Modeled
            && pinned.is_none()
            && Rng::for_case(seed, u64::MAX - 20).one_in(2)
        {
            features.push((Feature::Holes, Level::EIGHTH));
        }
        features.extend(has_deployments(seed).then_some((Feature::Deployments, Level::EIGHTH)));
        let mut plan = Self {
            seed,
            scale,
            features,
            first_level: newest,
            last_level: newest,
            is_aged: seed % 200 == 1,
            has_long_names: always.contains(&Feature::Extremes) && rng.one_in(2),
            steps: if scale == Scale::Large { 120 } else { 200 },
            budget: Budget::DEFAULT,
        };
        if plan.has(Feature::Retries) && scale != Scale::Modeled && pinned.is_none() {
            plan.features.push((Feature::Failures, Level::EIGHTH));
        }
        if plan.has(Feature::Workflows) && plan.has(Feature::Extremes) {
            plan.features.push((Feature::LargeRuns, Level::SEVENTH));
        }
        // The low seeds keep the histories that tests and injected bugs rely on.
        if seed % 1_000 >= 800 && pinned.is_none() && scale != Scale::Modeled {
            plan.features.push((Feature::Renames, Level::EIGHTH));
        }
        if plan.has(Feature::Upgrades) && (scale == Scale::Modeled || rng.one_in(2)) {
            plan.first_level = Level::new(*rng.one_of(&[1, 2, 3, 4, 5, 6, 6, 6, 6]));
            if newest > Level::SEVENTH && pinned.is_none() && later_rng.one_in(3) {
                plan.first_level = Level::SEVENTH;
            }
        }
        // The model does all the work of a command in one entry.
        if scale != Scale::Modeled && !rng.one_in(5) {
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

#[test]
fn every_pair_of_features_occurs() {
    let plans: Vec<_> = (0..300).map(|seed| Plan::new(seed, Level::NEWEST)).collect();
    let drawn = MODELED.into_iter().chain(UNMODELED).map(|(feature, _)| feature).chain(LATER);
    let all = drawn.chain([
        Feature::TimeResets,
        Feature::BusyOutages,
        Feature::Extremes,
        Feature::LargeRuns,
        Feature::Holes,
        Feature::Crowds,
    ]);
    for one in all.clone() {
        for other in all.clone() {
            let occurs = plans.iter().any(|plan| plan.has(one) && plan.has(other));
            assert!(occurs, "no seed has both {one:?} and {other:?}");
        }
    }
}
