//! Tables of action configs and cluster settings.

use stint_client::v0;

use super::{Field, details, or_dash, pairs, plain, table_of};

pub(crate) fn action_configs(configs: &[v0::ActionConfig]) -> String {
    let rows = configs.iter().map(|config| {
        let parameters: Vec<_> =
            config.parameters.iter().flat_map(|map| pairs(&map.entries)).collect();
        [plain(&config.action), or_dash(&parameters.join(","))]
    });
    table_of(&["action", "parameters"], rows)
}

pub(crate) fn action_config(config: &v0::ActionConfig) -> String {
    details([
        ("id", Field::text(&config.id)),
        ("action", Field::text(&config.action)),
        ("parameter", Field::parameters(config.parameters.as_ref())),
    ])
}

pub(crate) fn settings(settings: &v0::ClusterSettings) -> String {
    let or_no_limit =
        |text: String, is_limited: bool| if is_limited { text } else { "no limit".to_owned() };
    let (to_keep, max_age) = (settings.job_history_to_keep, &settings.job_history_max_age);
    let rows = [
        ("job history compaction", settings.job_history_compaction_enabled.to_string()),
        ("job history to keep", or_no_limit(to_keep.to_string(), to_keep > 0)),
        ("job history max age", or_no_limit(plain(max_age), !max_age.is_empty())),
        ("forget workers after", or_dash(&settings.forget_workers_after)),
    ];
    table_of(&["setting", "value"], rows.map(|(name, value)| [name.to_owned(), value]))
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
