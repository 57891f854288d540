//! The problems as Prometheus gauges. A scrape only counts them, and describes none.

use std::collections::BTreeMap;

use super::Api;
use super::problems::{About, Gauge, KINDS, Kind, Problem, Reads, Scope, Search};
use crate::limits::METRICS_ACTIONS_MAX;
use crate::metrics::{self, Gauges, Labels};

impl Api {
    /// Renders all metrics.
    pub(crate) async fn metrics_text(&self) -> String {
        let (status, now, reads) = (self.replica.status(), self.replica.now(), Reads::default());
        let problems = self.replica.scan_state(|state| {
            gauges(&Search::new(state, &status, now, &self.offers, &reads, Scope::Cluster), KINDS)
        });
        self.metrics.text(&status, problems).await
    }
}

pub(super) fn gauges(search: &Search<'_>, kinds: &[Kind]) -> Gauges {
    let mut all: Gauges = BTreeMap::new();
    for (kind, gauge) in kinds.iter().filter_map(|kind| Some((kind, kind.gauge?))) {
        let (family, samples_max) = match gauge {
            Gauge::ByAction(family) => (family, METRICS_ACTIONS_MAX),
            Gauge::BySubject(family) => (family, usize::MAX),
        };
        let found = search.find(kind).into_iter().take(samples_max);
        all.entry(family).or_default().extend(found.filter_map(|it| sample(gauge, &it)));
    }
    all
}

fn sample(gauge: Gauge, problem: &Problem<'_>) -> Option<(Labels, usize)> {
    let labels = match (&problem.about, gauge) {
        (About::Work(subject), Gauge::ByAction(_)) => {
            vec![("action", subject.action()?.to_owned())]
        }
        (About::Work(subject), Gauge::BySubject(_)) => metrics::labels(subject),
        (About::Cluster | About::Replica(..), _) => return None,
    };
    Some((labels, problem.count))
}
