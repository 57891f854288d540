//! Encodes metric families in the Prometheus text format.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use stint_consensus::Distribution;

pub(crate) const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// The name, type and help text of every family, one per line.
const FAMILIES: &str = include_str!("families.txt");

/// A metric family. It is listed even without samples, so that its name can be discovered.
#[derive(Debug)]
struct Family {
    name: &'static str,
    numbers: Values,
}

pub(crate) type Labels = Vec<(&'static str, String)>;

#[derive(Debug)]
enum Values {
    Plain(Vec<(Labels, f64)>),
    /// Histograms.
    Histogram(Vec<(Labels, Distribution)>),
}

/// The families of one scrape.
#[derive(Debug, Default)]
pub(super) struct Page(Vec<Family>);

impl Page {
    /// Adds a family with one unlabeled sample, or with none if the value is unknown.
    pub(super) fn one(&mut self, name: &'static str, value: impl Into<Option<f64>>) {
        self.each(name, value.into().map(|value| (Labels::new(), value)));
    }

    /// Adds a family with one label.
    pub(super) fn by(
        &mut self,
        name: &'static str,
        label: &'static str,
        numbers: impl IntoIterator<Item = (String, f64)>,
    ) {
        let numbers = numbers.into_iter().map(|(value, number)| (vec![(label, value)], number));
        self.each(name, numbers);
    }

    /// Adds a family with arbitrary labels.
    pub(super) fn each(
        &mut self,
        name: &'static str,
        numbers: impl IntoIterator<Item = (Labels, f64)>,
    ) {
        self.0.push(Family { name, numbers: Values::Plain(numbers.into_iter().collect()) });
    }

    /// Adds a histogram of durations.
    pub(super) fn times(
        &mut self,
        name: &'static str,
        times: impl IntoIterator<Item = (Labels, Distribution)>,
    ) {
        self.0.push(Family { name, numbers: Values::Histogram(times.into_iter().collect()) });
    }

    pub(super) fn text(self) -> String {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).expect("writing to a String cannot fail");
        text
    }
}

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|family| family.encode(&mut encoder))
    }
}

impl Family {
    fn encode(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let mut lines = FAMILIES.lines().filter_map(|line| line.strip_prefix(self.name));
        let about = lines.find_map(|rest| rest.strip_prefix(' ')?.split_once(' '));
        let (kind, help) = about.expect("every family is listed in families.txt");
        let is_counter = kind == "counter";
        let kind = match &self.numbers {
            Values::Plain(_) if is_counter => MetricType::Counter,
            Values::Plain(_) => MetricType::Gauge,
            Values::Histogram(_) => MetricType::Histogram,
        };
        let mut family = encoder.encode_descriptor(self.name, help, None, kind)?;
        match &self.numbers {
            Values::Plain(numbers) => {
                for (labels, number) in numbers {
                    let mut metric = family.encode_family(labels)?;
                    if is_counter {
                        metric.encode_counter::<NoLabelSet, f64, f64>(number, None)?;
                    } else {
                        metric.encode_gauge(number)?;
                    }
                }
            }
            Values::Histogram(numbers) => {
                for (labels, times) in numbers {
                    let mut metric = family.encode_family(labels)?;
                    let buckets: Vec<_> =
                        times.buckets.iter().map(|(bound, n)| (bound.min(f64::MAX), *n)).collect();
                    let (sum, count) = (times.sum, times.count);
                    metric.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use stint_consensus::LatencyHistogram;

    use super::*;

    #[test]
    fn encodes_the_prometheus_text_format() {
        let times = LatencyHistogram::default();
        times.record(std::time::Duration::from_micros(100));
        let labels = |value: &str| vec![("action", value.to_owned())];
        let mut page = Page::default();
        page.one("stint_raft_term", 1.5);
        page.one("stint_worker_runs", None);
        page.each("stint_claims", [(labels("with \"quotes\"\n"), 2.0)]);
        page.times("stint_run_seconds", [(labels("x"), times.read())]);
        let page = page.text();
        let expected = "# HELP stint_raft_term Current Raft term\n# TYPE stint_raft_term gauge\n\
            stint_raft_term 1.5\n\
            # HELP stint_worker_runs Jobs running on this replica's worker\n\
            # TYPE stint_worker_runs gauge\n\
            # HELP stint_claims_total Jobs claimed by workers\n\
            # TYPE stint_claims_total counter\n\
            stint_claims_total{action=\"with \\\"quotes\\\"\\n\"} 2.0\n\
            # HELP stint_run_seconds Time from the claim to the end of a run\n\
            # TYPE stint_run_seconds histogram\n\
            stint_run_seconds_bucket{action=\"x\",le=\"0.00025\"} 1\n";
        assert!(page.starts_with(expected), "{page}");
        let end = "stint_run_seconds_bucket{action=\"x\",le=\"+Inf\"} 1\n\
            stint_run_seconds_sum{action=\"x\"} 0.0001\n\
            stint_run_seconds_count{action=\"x\"} 1\n";
        assert!(page.ends_with(end), "{page}");
    }
}
