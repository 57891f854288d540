//! API responses as files for the debug bundle: the JSON of `--output json`, indented.

use serde::Serialize;
use serde_json::Value;
use stint_client::v0;

use super::{table, wrap_list};
use crate::print::ClusterView;

pub(crate) fn cluster_table(view: &ClusterView) -> String {
    table::cluster(view) + "\n"
}

pub(crate) fn list<T: Serialize>(name: &str, items: &[T]) -> String {
    text(&wrap_list(name, items))
}

/// Omits the crons' job parameters, which may be sensitive.
pub(crate) fn crons(crons: &[v0::Cron]) -> String {
    let mut all = serde_json::to_value(wrap_list("crons", crons)).unwrap_or_default();
    let each = all.get_mut("crons").and_then(Value::as_array_mut).into_iter().flatten();
    for cron in each.filter_map(Value::as_object_mut) {
        cron.remove("parameters");
    }
    text(&all)
}

pub(crate) fn text(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).unwrap_or_else(|error| error.to_string()) + "\n"
}
