//! The choices that a seed makes once: its features, its feature levels and its budget.
//!
//! A seed enables only some features. A history with all of them rarely gets deep into any one, because the others
//! keep undoing its state (Groce et al., "Swarm testing", 2012).

use std::collections::BTreeSet;
use std::fmt;

use stint_core::{Budget, Level};
use stint_test_rng::Rng;

use crate::parse;

/// A group of commands or of field values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    /// Submissions, claims and exits, which every seed has.
    Jobs,
    /// Stale leases and epochs, unknown names, and numbers that are out of range.
    Faults,
    /// Long jumps of the clock, and outages of all workers.
    Jumps,
    /// Resets of log time.
    TimeResets,
    /// Outages during which much expires.
    BusyOutages,
    /// Periods of schedules, repairs of resumed runs, `none_failed`, date formats, waits and workspaces.
    Repairs,
    /// Holes, trials, ticks that expire or shift, and the keys of workflows that came with them.
    Holes,
    /// Follow-ups, relative delays, `unique_until` and trace contexts.
    SubmitOptions,
    /// Exits that forbid or delay a retry, and snoozes.
    RetryControl,
    /// A start at the lowest feature level at which a cluster serves.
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
    /// Series of prefetched jobs, and shared processes.
    Prefetch,
    /// Backfills and scheduled times.
    Backfills,
    /// Required parameters, ranges and lists of allowed values.
    Constraints,
    /// Strings and lists at their limits.
    Extremes,
    /// Runs whose graph and results are both at their limits.
    LargeRuns,
    /// Declared and offered actions at their limits, with small jobs.
    LargeActions,
    /// Nested workflows that take parameters, or run for each item.
    NestedInputs,
    /// Thousands of jobs, workers or declarations.
    Crowds,
}

/// The features that the naive model describes.
const MODELED: [Feature; 19] = [
    Feature::Faults,
    Feature::Jumps,
    Feature::Families,
    Feature::Policies,
    Feature::Cancels,
    Feature::Retries,
    Feature::Losses,
    Feature::Pauses,
    Feature::Output,
    Feature::Crons,
    Feature::Configs,
    Feature::Retention,
    Feature::Tokens,
    Feature::Members,
    Feature::Declarations,
    Feature::Calendars,
    Feature::Disconnects,
    Feature::RetryControl,
    Feature::Failures,
];

const UNMODELED: [Feature; 26] = [
    Feature::Constraints,
    Feature::Limits,
    Feature::Alerts,
    Feature::ChangingAlerts,
    Feature::Batches,
    Feature::RemoteWorkers,
    Feature::Placement,
    Feature::After,
    Feature::Workflows,
    Feature::Teams,
    Feature::Secrets,
    Feature::Reports,
    Feature::Backfills,
    Feature::TimeResets,
    Feature::BusyOutages,
    Feature::Overruns,
    Feature::Repairs,
    Feature::SubmitOptions,
    Feature::NestedInputs,
    Feature::Prefetch,
    Feature::LargeRuns,
    Feature::LargeActions,
    Feature::Maintenance,
    Feature::Holes,
    Feature::Deployments,
    Feature::Renames,
];

/// The features that have their own odds.
const SPECIAL: [Feature; 4] =
    [Feature::Jobs, Feature::Upgrades, Feature::Extremes, Feature::Crowds];

/// Pairs of a feature and another that it needs, which is chosen earlier.
const NEEDS: [(Feature, Feature); 5] = [
    (Feature::TimeResets, Feature::Jumps),
    (Feature::BusyOutages, Feature::Jumps),
    (Feature::LargeRuns, Feature::Workflows),
    (Feature::LargeRuns, Feature::Extremes),
    (Feature::LargeActions, Feature::Extremes),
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) scale: Scale,
    features: Vec<Feature>,
    pub(crate) first_level: Level,
    pub(crate) last_level: Level,
    /// Whether the list of recently ended jobs starts nearly full, as after a day of work.
    pub(crate) is_aged: bool,
    pub(crate) has_long_names: bool,
    /// Usually tiny, so that most commands leave work to later entries.
    pub(crate) budget: Budget,
}

impl Feature {
    fn all() -> impl Iterator<Item = Self> {
        SPECIAL.into_iter().chain(MODELED).chain(UNMODELED)
    }

    pub(crate) fn parse(name: &str) -> Self {
        let found = Self::all().find(|feature| format!("{feature:?}") == name);
        found.unwrap_or_else(|| panic!("{name} is not a feature in plan.rs"))
    }
}

impl Plan {
    /// Draws the plan of a seed for a cluster that never exceeds the level `newest`.
    pub(crate) fn new(seed: u64, newest: Level) -> Self {
        let mut rng = Rng::new(seed);
        let scale = rng.weighted(&[(3, Scale::Modeled), (4, Scale::Small), (3, Scale::Large)]);
        let mut plan = Self {
            seed,
            scale,
            features: draw_features(&mut rng, scale),
            first_level: newest,
            last_level: newest,
            is_aged: scale == Scale::Modeled && rng.one_in(30),
            has_long_names: false,
            budget: Budget::DEFAULT,
        };
        plan.has_long_names = plan.has(Feature::Extremes) && rng.one_in(2);
        if plan.has(Feature::Upgrades) {
            plan.first_level = crate::previous_level::PREVIOUS.min(newest);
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

    /// Reverses `Display`.
    pub(crate) fn parse(line: &str) -> Self {
        let words: Vec<_> = line.split(' ').collect();
        let mut scales = [Scale::Modeled, Scale::Small, Scale::Large].into_iter();
        Self {
            seed: parse(words[0]),
            scale: scales.find(|scale| format!("{scale:?}") == words[1]).expect("a scale"),
            first_level: Level::new(parse(words[2])),
            last_level: Level::new(parse(words[3])),
            is_aged: parse(words[4]),
            has_long_names: parse(words[5]),
            budget: Budget { jobs: parse(words[6]), bytes: parse(words[7]) },
            features: words[8..].iter().map(|name| Feature::parse(name)).collect(),
        }
    }

    pub(crate) fn steps(&self) -> u64 {
        if self.scale == Scale::Large { 120 } else { 200 }
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Returns its pairs of features. After an upgrade, a history may be too short for two others to meet.
    fn pairs(&self) -> BTreeSet<(Feature, Feature)> {
        let all = || self.features.iter().copied();
        let firsts = all().filter(|one| *one == Feature::Upgrades || !self.has(Feature::Upgrades));
        firsts.flat_map(|one| all().map(move |other| (one.min(other), one.max(other)))).collect()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, scale, first_level, last_level, is_aged, has_long_names, .. } = self;
        write!(f, "{seed} {scale:?} {first_level} {last_level} {is_aged} {has_long_names}")?;
        write!(f, " {} {}", self.budget.jobs, self.budget.bytes)?;
        self.features.iter().try_for_each(|feature| write!(f, " {feature:?}"))
    }
}

fn draw_features(rng: &mut Rng, scale: Scale) -> Vec<Feature> {
    let mut chosen = vec![Feature::Jobs];
    if rng.one_in(4) {
        chosen.push(Feature::Upgrades);
    }
    if scale == Scale::Large {
        let sizes: [&[Feature]; 3] =
            [&[Feature::Extremes], &[Feature::Crowds], &[Feature::Extremes, Feature::Crowds]];
        chosen.extend_from_slice(sizes[rng.index(sizes.len())]);
    }
    let share = rng.between(2, 4);
    let unmodeled = if scale == Scale::Modeled { &[][..] } else { &UNMODELED };
    for feature in MODELED.iter().chain(unmodeled) {
        let is_possible = NEEDS.iter().all(|(of, needed)| of != feature || chosen.contains(needed));
        if rng.chance(share, 5) && is_possible {
            chosen.push(*feature);
        }
    }
    Feature::all().filter(|feature| chosen.contains(feature)).collect()
}

/// Returns the plans that `.ci/run` plays.
pub(crate) fn usual_plans(scale: Scale) -> Vec<Plan> {
    let all = (0..).map(|seed| Plan::new(seed, Level::NEWEST)).filter(|plan| plan.scale == scale);
    match scale {
        Scale::Modeled => all.take(100).collect(),
        Scale::Small => all.take(70).collect(),
        Scale::Large => most_varied(all.take(100).collect(), 4),
    }
}

/// Selects large plans one at a time, each with the most pairs of features that no other has. Each takes seconds.
fn most_varied(mut candidates: Vec<Plan>, count: usize) -> Vec<Plan> {
    let mut seen: BTreeSet<_> = usual_plans(Scale::Small).iter().flat_map(Plan::pairs).collect();
    let mut chosen = Vec::new();
    for _ in 0..count {
        candidates.sort_by_cached_key(|plan| plan.pairs().difference(&seen).count());
        let best = candidates.pop().expect("there are enough candidates");
        seen.extend(best.pairs());
        chosen.push(best);
    }
    chosen
}

#[test]
fn every_pair_of_features_occurs() {
    let plans = [Scale::Small, Scale::Large].into_iter().flat_map(usual_plans);
    let seen: BTreeSet<_> = plans.flat_map(|plan| plan.pairs()).collect();
    let all = Feature::all;
    let pairs = all().flat_map(|one| all().map(move |other| (one, other)));
    let missing: Vec<_> = pairs.filter(|pair| pair.0 < pair.1 && !seen.contains(pair)).collect();
    assert_eq!(missing, [], "no seed has both features");
}

#[test]
fn a_plan_is_read_as_it_was_written() {
    for plan in (0..200).map(|seed| Plan::new(seed, Level::NEWEST)) {
        assert_eq!(Plan::parse(&plan.to_string()), plan);
    }
}
