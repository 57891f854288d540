//! Alerts, the dashboard and the docs use only metrics that exist, and the docs cover every metric.

#![cfg(all_tests)]

use std::collections::BTreeSet;

use super::metrics::text;
use crate::support::{Cluster, Options, read_repository_file};

/// Returns the metric names in a text.
fn names_in(text: &str) -> BTreeSet<String> {
    let tokens = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let is_name = |word: &&str| word.starts_with("stint_") || word.starts_with("process_");
    tokens.filter(is_name).map(str::to_owned).collect()
}

/// Returns the metric families on a page, and all names that a query can use.
fn names_on_page(page: &str) -> (BTreeSet<String>, BTreeSet<String>) {
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let families: BTreeSet<_> = types.clone().map(|(name, _)| name.to_owned()).collect();
    let histograms = types.filter(|(_, kind)| *kind == "histogram");
    let parts = histograms
        .flat_map(|(name, _)| ["bucket", "sum", "count"].map(|part| format!("{name}_{part}")));
    (families.clone(), parts.chain(families).collect())
}

#[test]
fn alerts_dashboard_and_docs_use_existing_metrics() {
    let cluster = Cluster::start(&Options::one_replica());
    let (families, queryable) = names_on_page(&text(&cluster, 0));
    let documentation = read_repository_file("docs/reference/metrics.md");
    let documented = names_in(&documentation);
    for (file, at_least) in [
        ("deploy/prometheus/alerts.yml", 10),
        ("deploy/grafana/stint.json", 20),
        ("docs/reference/metrics.md", families.len()),
    ] {
        let named = names_in(&read_repository_file(file));
        let unknown: Vec<_> = named.difference(&queryable).collect();
        assert!(unknown.is_empty(), "{file} uses unknown metrics: {unknown:?}");
        assert!(named.len() >= at_least, "{file} names only {named:?}");
    }
    let undocumented: Vec<_> = families.difference(&documented).collect();
    assert!(
        undocumented.is_empty(),
        "docs/reference/metrics.md does not document {undocumented:?}"
    );
}

#[test]
fn dashboard_is_well_formed() {
    let dashboard: serde_json::Value =
        serde_json::from_str(&read_repository_file("deploy/grafana/stint.json"))
            .expect("invalid JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let graphs: Vec<_> = panels.iter().filter(|panel| panel["type"] == "timeseries").collect();
    assert!(graphs.len() > 15, "{} graphs", graphs.len());
    for panel in graphs {
        let targets = panel["targets"].as_array().expect("targets");
        assert!(!targets.is_empty() && panel["title"].is_string(), "{panel}");
        for target in targets {
            let names = names_in(target["expr"].as_str().expect("no query"));
            assert!(!names.is_empty(), "{panel}: a query without a metric");
        }
    }
    let ids: BTreeSet<_> = panels.iter().map(|panel| panel["id"].to_string()).collect();
    assert_eq!(ids.len(), panels.len(), "duplicate panel IDs");
}
