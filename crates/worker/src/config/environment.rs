//! Selects the variables that a worker passes on to its jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The variables that hold or locate the worker's own settings and credentials, or connect it to its service manager.
const OWN: &str = "STINT_* CREDENTIALS_DIRECTORY DOCKER_CONFIG NOTIFY_SOCKET LISTEN_FDS LISTEN_FDNAMES LISTEN_PID \
    WATCHDOG_PID WATCHDOG_USEC";

/// The variables that `pass_environment` selects. Clones are cheap.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("PassedEnvironment")]
pub struct PassedEnvironment(pub(crate) Arc<BTreeMap<String, String>>);

impl PassedEnvironment {
    /// Selects from `variables` by names, each of which may end in `*`.
    ///
    /// # Errors
    /// Describes a pattern that is malformed, or that names only variables of the worker itself.
    pub fn select(
        patterns: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        for pattern in patterns {
            let start = pattern.strip_suffix('*').unwrap_or(pattern);
            if pattern.is_empty() || start.contains(['*', '?', '=', ',', ' ']) {
                return Err(format!(
                    "{pattern:?} is not a name, or the start of one with a final *"
                ));
            }
            if is_own(pattern) {
                return Err(format!("{pattern} belongs to the worker, and is never passed on"));
            }
        }
        let selected = variables.filter(|(name, value)| {
            // The password for a proxy may be the worker's own, so it needs its full name.
            if name.to_ascii_uppercase().ends_with("_PROXY") && value.contains('@') {
                return patterns.contains(name);
            }
            !is_own(name) && patterns.iter().any(|pattern| matches(pattern, name))
        });
        Ok(Self(Arc::new(selected.collect())))
    }
}

fn is_own(name: &str) -> bool {
    OWN.split_whitespace().any(|pattern| matches(pattern, name))
}

/// Checks a variable's name against a pattern, in which a trailing `*` matches any suffix.
pub(super) fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(pattern: &str) -> Result<String, String> {
        let all = ["DB", "DB_URL", "STINT_TOKEN", "CREDENTIALS_DIRECTORY", "https_proxy"];
        let all = all.into_iter().map(|name| (name.to_owned(), "me:secret@host".to_owned()));
        let passed = PassedEnvironment::select(&[pattern.to_owned()], all)?;
        Ok(passed.0.keys().cloned().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn no_wildcard_selects_the_workers_credentials() {
        for (pattern, expected) in
            [("*", "DB DB_URL"), ("DB", "DB"), ("S*", ""), ("https_proxy", "https_proxy")]
        {
            assert_eq!(select(pattern).unwrap(), expected);
        }
    }

    #[test]
    fn useless_patterns_are_refused() {
        for pattern in ["", "*_URL", "A=b", "STINT_*", "STINT_TOKEN"] {
            assert!(select(pattern).is_err(), "{pattern}");
        }
    }
}
