//! Suggests the key that the author of an unknown one has meant.
//!
//! The `toml` crate keeps only the text of serde's errors, so the accepted keys are read from that text.

/// Keys with the names that other schedulers have for them.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("after", &["depends", "depends_on", "needs", "requires"]),
    ("backoff", &["retry_delay", "retry_backoff"]),
    ("command", &["cmd", "args", "exec"]),
    ("container", &["image", "docker"]),
    ("deadline", &["timeout", "time_limit", "max_runtime"]),
    ("environment", &["env", "envs", "env_vars", "variables"]),
    ("max_running", &["concurrency", "parallelism", "max_concurrency"]),
    ("environment_file", &["env_file", "dotenv"]),
    ("parameters", &["params", "arguments", "inputs"]),
    ("paused", &["disabled", "suspend", "enabled"]),
    ("retries", &["retry", "attempts", "max_retries", "max_attempts"]),
    ("schedule", &["cron", "every", "interval"]),
    ("schedules", &["cron", "every", "interval"]),
    ("shell", &["script", "run"]),
    ("time_zone", &["tz", "zone"]),
    ("working_dir", &["cwd", "dir", "directory", "workdir", "working_directory"]),
    ("actions", &["job", "jobs", "tasks"]),
];

/// Adds a suggestion to the error for an unknown key, and returns any other error unchanged.
pub(crate) fn with_suggestion(message: String) -> String {
    let suggested = || {
        let (key, _) = message.split_once("unknown key \"")?.1.split_once("\"; expected")?;
        let meant = closest(key, &expected_names(&message))?;
        Some(message.replacen(
            "\"; expected",
            &format!("\" (did you mean \"{meant}\"?); expected"),
            1,
        ))
    };
    suggested().unwrap_or(message)
}

/// Returns the names that the error for an unknown key or variant lists.
pub(crate) fn expected_names(message: &str) -> Vec<&str> {
    let list = message.rsplit_once(" expected ").map_or("", |(_, list)| list);
    let list = list.trim_start_matches("one of ").split(" (").next().unwrap_or_default();
    list.split([' ', ',', '"', '`']).filter(|word| !["", "or"].contains(word)).collect()
}

/// Returns the known key that is a synonym of `key`, or has nearly its spelling.
pub(crate) fn closest<'a>(key: &str, known: &[&'a str]) -> Option<&'a str> {
    let key = key.to_lowercase().replace('-', "_");
    let key = key.as_str();
    let is_synonym =
        |name: &&str| SYNONYMS.iter().any(|(ours, theirs)| ours == name && theirs.contains(&key));
    let edits_max = if key.len() < 6 { 1 } else { 2 };
    let similar = known.iter().filter(|name| name.len().abs_diff(key.len()) <= edits_max);
    let nearest = similar.map(|name| (strsim::osa_distance(name, key), *name)).min();
    let nearest = nearest.filter(|(edits, _)| *edits <= edits_max).map(|(_, name)| name);
    known.iter().copied().find(is_synonym).or(nearest)
}
