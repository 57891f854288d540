//! Connects admission control to the agent: takes samples, and reports saturation to the cluster.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Bottleneck, Command, SATURATION_TTL, Saturation};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Agent;
use super::phase::Phase;
use crate::config::Config;
use crate::host::admission::{Admission, Roots, Sample, Sampler, start_eviction};

/// A worker is saturated if its claims were blocked for most of this period.
const PERIOD: Duration = Duration::from_secs(1);

/// The interval between saturation reports. It is a third of their TTL, to tolerate lost reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(SATURATION_TTL.as_ms() / 3);

/// The machine's load, and the saturation last reported to the cluster.
pub(super) struct Load {
    pub(super) admission: Admission,
    /// `None` in a simulation.
    sampler: Option<Arc<Sampler>>,
    /// At most one sample and one report are in flight.
    pub(super) tasks: JoinSet<LoadEvent>,
    is_sampling: bool,
    is_reporting: bool,
    /// When admission control began to block claims. `None` while they are allowed.
    blocked_since: Option<Instant>,
    /// The current period. It begins when a claim is blocked.
    period: Option<Period>,
    /// The bottleneck of the last period, if the worker was saturated in it.
    bottleneck: Option<Bottleneck>,
    oversized: BTreeSet<String>,
    /// The last report, and when to repeat it.
    reported: Option<(Saturation, Instant)>,
}

struct Period {
    end: Instant,
    blocked: Duration,
    checked_at: Instant,
    bottleneck: Bottleneck,
}

/// The result of one of [`Load::tasks`].
pub(super) enum LoadEvent {
    Sampled(Sample),
    /// The cluster acknowledged a report. Holds the actions that it now skips.
    Reported(BTreeSet<String>),
}

impl Load {
    pub(super) fn new(config: &Config, roots: &Arc<Roots>) -> Self {
        let sampler = config.runner.is_none().then(|| Arc::new(Sampler::new()));
        if let Some(sampler) = &sampler {
            start_eviction(Arc::clone(sampler), Arc::downgrade(roots));
        }
        let cores = sampler.as_ref().and_then(|_| std::thread::available_parallelism().ok());
        Self {
            admission: Admission::new(
                config.cores.or(cores).map_or(1, NonZeroUsize::get),
                Instant::now(),
            ),
            sampler,
            tasks: JoinSet::new(),
            is_sampling: false,
            is_reporting: false,
            blocked_since: None,
            period: None,
            bottleneck: None,
            oversized: BTreeSet::new(),
            reported: None,
        }
    }

    /// Returns when the next sample is due or the current period ends.
    pub(super) fn due(&self) -> Option<Instant> {
        let sample = self.admission.sample_due(self.blocked_since).filter(|_| !self.is_sampling);
        sample.into_iter().chain(self.period.as_ref().map(|period| period.end)).min()
    }

    pub(super) fn handle(&mut self, event: LoadEvent) {
        match event {
            LoadEvent::Sampled(sample) => {
                let now = Instant::now();
                self.is_sampling = false;
                self.admission.sampled(sample, now);
                if !self.oversized.is_empty() {
                    self.set_oversized(now);
                }
            }
            LoadEvent::Reported(mut skipped) => {
                self.is_reporting = false;
                skipped.retain(|action| self.oversized.contains(action));
                self.admission.skip(skipped);
            }
        }
    }

    /// Updates the set of actions that do not fit into memory. On a change, admission control assumes that no
    /// action is skipped until the cluster confirms the new set.
    fn set_oversized(&mut self, now: Instant) {
        let oversized = self.admission.oversized(now);
        if oversized != self.oversized {
            self.admission.skip(BTreeSet::new());
            self.oversized = oversized;
        }
    }

    /// Measures how much of each period claims were blocked.
    fn track(&mut self, now: Instant) {
        let obstacle = self.admission.slots(now).err();
        if let Some(period) = &mut self.period {
            let elapsed = now - std::mem::replace(&mut period.checked_at, now);
            period.blocked += self.blocked_since.map_or(Duration::ZERO, |_| elapsed);
            period.bottleneck = obstacle.unwrap_or(period.bottleneck);
        }
        self.blocked_since = obstacle.and(self.blocked_since.or(Some(now)));
        if let Some(period) = self.period.take_if(|period| period.end <= now) {
            self.bottleneck = (period.blocked >= PERIOD / 2).then_some(period.bottleneck);
            if self.bottleneck == Some(Bottleneck::Memory) {
                self.set_oversized(now);
            }
        }
        if let Some(bottleneck) = obstacle.or(self.bottleneck) {
            let (end, blocked) = (now + PERIOD, Duration::ZERO);
            self.period.get_or_insert(Period { end, blocked, checked_at: now, bottleneck });
        }
    }

    fn saturation(&self) -> Option<Saturation> {
        let for_memory = (!self.oversized.is_empty()).then_some(Bottleneck::Memory);
        let bottleneck = for_memory.or(self.bottleneck)?;
        Some(Saturation { bottleneck, oversized: self.oversized.clone() })
    }
}

impl Agent {
    /// Takes a sample and reports saturation, if either is due.
    pub(super) fn watch_load(&mut self, now: Instant) {
        self.load.track(now);
        self.sample_load(now);
        self.report_load(now);
    }

    fn sample_load(&mut self, now: Instant) {
        let load = &mut self.load;
        let due = load.admission.sample_due(load.blocked_since);
        if load.is_sampling || due.is_none_or(|at| at > now) {
            return;
        }
        load.is_sampling = true;
        let leases = load.admission.due_runs(now);
        if let Some(host) = load.sampler.clone() {
            let roots = Arc::clone(&self.context.roots);
            load.tasks.spawn_blocking(move || LoadEvent::Sampled(host.sample(&roots, leases)));
        } else {
            let is_overloaded =
                self.context.runner.as_ref().is_some_and(|runner| runner.is_overloaded());
            let sample = Sample::simulated(leases, is_overloaded);
            load.tasks.spawn(async { LoadEvent::Sampled(sample) });
        }
    }

    /// Reports saturation if it has changed or the last report needs a refresh. A failure is harmless and is
    /// not retried early, including when the replicas are too old to support the command.
    fn report_load(&mut self, now: Instant) {
        let (Phase::Active(epoch), load) = (self.phase, &mut self.load) else { return };
        let (report, previous) = (load.saturation(), load.reported.as_ref());
        let is_due = previous.map(|(previous, _)| previous) != report.as_ref()
            || previous.is_some_and(|(_, repeat_at)| *repeat_at <= now);
        if !is_due || load.is_reporting {
            return;
        }
        load.is_reporting = true;
        load.reported = report.clone().map(|report| (report, now + REPORT_INTERVAL));
        let (cluster, oversized) = (Arc::clone(&self.context.cluster), load.oversized.clone());
        let command = Command::ReportSaturation { worker: self.me, epoch, report };
        load.tasks.spawn(async move {
            let answer = cluster.propose(command).await;
            tracing::debug!(?answer, "reported saturation");
            LoadEvent::Reported(if matches!(answer, Ok(Ok(_))) {
                oversized
            } else {
                BTreeSet::new()
            })
        });
    }
}
