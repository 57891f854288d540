//! Reads the text of offers that have no `missing_secrets`: those of the releases up to ba76e9cd, and those made
//! below feature level 7. The result only selects an explanation, and never changes the state.

/// Returns the secret that a worker's reason to refuse an action is about, if any.
pub(super) fn missing_secret(reason: &str) -> Option<&str> {
    Some(reason.strip_prefix("the secret \"")?.split_once('"')?.0)
}
