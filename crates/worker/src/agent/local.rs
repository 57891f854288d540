//! Finds the local actions that this worker cannot run, so that the cluster does not assign it their jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::limits::REFUSED_ACTIONS_BYTES_MAX;
use stint_declare::Action;

use crate::config::containers::Containers;
use crate::config::secrets::Scope;
use crate::requirements::RequirementChecker;

/// The maximum number of action names in one warning.
const NAMES_MAX: usize = 8;

/// The result of checking the worker's local actions.
#[derive(Debug, Default)]
pub(super) struct LocalVerdicts {
    /// The actions that this worker cannot run, with the reasons. Actions beyond the size limit are omitted,
    /// so their jobs are claimed and fail.
    pub(super) unable: BTreeMap<String, String>,
    /// Whether a later check can differ without a reload.
    pub(super) may_change: bool,
}

impl LocalVerdicts {
    /// Checks the actions. Reads files and the user database.
    pub(super) fn check(
        actions: &BTreeMap<String, Arc<Action>>,
        checker: &mut RequirementChecker,
        containers: &Containers,
    ) -> Self {
        let (mut found, mut free_bytes) = (Self::default(), REFUSED_ACTIONS_BYTES_MAX);
        for (name, action) in actions {
            let verdict = checker.check(action, Scope::default());
            found.may_change |= verdict.may_change;
            // A container action without an engine is a configuration error, so let its jobs fail with a
            // hint.
            let container_obstacle =
                containers.socket.as_ref().and_then(|_| containers.check_available(action).err());
            if let Some(reason) = container_obstacle.or(verdict.obstacle)
                && let Some(rest) = free_bytes.checked_sub(name.len() + reason.len())
            {
                free_bytes = rest;
                found.unable.insert(name.clone(), reason);
            }
        }
        found
    }
}

/// Returns a warning if local actions shadow declared ones.
pub(super) fn warning(shadowed: &[String], owner: &str) -> Option<String> {
    let names: Vec<_> = shadowed.iter().take(NAMES_MAX).map(|name| format!("\"{name}\"")).collect();
    let others = match shadowed.len().saturating_sub(NAMES_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!shadowed.is_empty()).then(|| {
        format!(
            "the cluster declares {}{others}, but this {owner}'s configuration has actions with the same \
             names, which take precedence here; remove or rename the local ones",
            names.join(", ")
        )
    })
}
