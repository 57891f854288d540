//! Tables of action configs and cluster settings.

use stint_client::v0;

use super::{Field, details, new, or_dash, pairs, plain, text};

pub(in crate::print) fn action_configs(configs: &[v0::ActionConfig]) -> String {
    let mut table = new(&["action", "parameters"]);
    for config in configs {
        let parameters: Vec<_> =
            config.parameters.iter().flat_map(|map| pairs(&map.entries)).collect();
        table.add_row([plain(&config.action), or_dash(&parameters.join(","))]);
    }
    text(&table)
}

pub(in crate::print) fn action_config(config: &v0::ActionConfig) -> String {
    details([
        ("id", Field::text(&config.id)),
        ("action", Field::text(&config.action)),
        ("parameter", Field::parameters(config.parameters.as_ref())),
    ])
}

pub(in crate::print) fn settings(settings: &v0::ClusterSettings) -> String {
    let mut table = new(&["setting", "value"]);
    let is_enabled = settings.job_history_compaction_enabled;
    table.add_row(["job history compaction".to_owned(), is_enabled.to_string()]);
    let or_no_limit =
        |text: String, is_limited: bool| if is_limited { text } else { "no limit".to_owned() };
    let to_keep = settings.job_history_to_keep;
    table
        .add_row(["job history to keep".to_owned(), or_no_limit(to_keep.to_string(), to_keep > 0)]);
    let max_age = &settings.job_history_max_age;
    let is_limited = !max_age.is_empty();
    table.add_row(["job history max age".to_owned(), or_no_limit(plain(max_age), is_limited)]);
    table.add_row(["forget workers after".to_owned(), or_dash(&settings.forget_workers_after)]);
    text(&table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_is_shown_as_no_limit() {
        let mut shown = settings(&v0::ClusterSettings::default());
        assert_eq!(shown.matches("no limit").count(), 2, "{shown}");
        shown = settings(&v0::ClusterSettings {
            job_history_compaction_enabled: true,
            job_history_to_keep: 7,
            job_history_max_age: "720h".into(),
            ..Default::default()
        });
        for text in ["true", "7", "720h"] {
            assert!(shown.contains(text), "{shown}");
        }
    }
}
