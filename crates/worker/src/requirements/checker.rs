//! Checks whether this worker has the privileges, users and secrets that an action needs.
//!
//! A worker refuses a declared action that it cannot run, so that the jobs go to a worker that can.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use rustix::thread::CapabilitySet;
use stint_declare::{Action, Confinement};

use crate::config::Config;
use crate::config::secrets::{self, Scope, Secrets};
use crate::host::guardian::Program;
use crate::host::{account, service};
use crate::isolation::Isolator;

/// A checker that caches lookups, so that each user and secret is read once per round of checks.
#[derive(Debug)]
pub(crate) struct RequirementChecker {
    /// Whether runs are simulated, in which case they have no requirements.
    is_simulated: bool,
    can_switch_user: bool,
    /// The step at which creating a PID namespace fails, if any.
    pid_namespace_error: Option<String>,
    /// The failure of the fencing test, if the configuration requires fencing.
    fencing_error: Option<String>,
    /// Set if the configuration requires isolation.
    isolator: Option<Arc<Isolator>>,
    secrets: Secrets,
    /// The `PATH` that the worker passes on, if any.
    pub(crate) passed_path: Option<String>,
    /// The problem with each secret, by team and name.
    known_secrets: BTreeMap<(Option<String>, String), Option<String>>,
    known_accounts: BTreeMap<(Option<String>, Option<String>), Verdict>,
}

/// The result of checking one action.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// Why this worker cannot run the action; `None` if it can.
    pub(crate) obstacle: Option<String>,
    /// The secret's name, if the obstacle is a secret.
    pub(crate) missing_secret: Option<String>,
    /// Whether a later check can differ without a reload, as when a secret's file is added.
    pub(crate) may_change: bool,
}

impl RequirementChecker {
    pub(crate) fn new(config: &Config, program: &Program, isolator: &Arc<Isolator>) -> Self {
        Self {
            is_simulated: config.runner.is_some(),
            can_switch_user: service::is_capable(CapabilitySet::SETUID | CapabilitySet::SETGID),
            pid_namespace_error: program.pid_namespace_error().map(str::to_owned),
            fencing_error: if config.requires_fencing {
                program.fencing_error().map(str::to_owned)
            } else {
                None
            },
            isolator: config.requires_isolation.then(|| Arc::clone(isolator)),
            secrets: config.secrets(),
            passed_path: config.passed.0.get("PATH").cloned(),
            known_secrets: BTreeMap::new(),
            known_accounts: BTreeMap::new(),
        }
    }

    /// Checks a declared action. Unlike the host's own actions, it must not run without the isolation that it needs.
    pub(crate) fn check_declared(&mut self, action: &Action, scope: Scope) -> Verdict {
        let verdict = self.check(action, scope);
        if !self.is_simulated
            && verdict.obstacle.is_none()
            && action.container.is_none()
            && let Some(isolator) = &self.isolator
            && let Some(obstacle) = isolator.obstacle()
            && let Ok(identity) = account::resolve(&action.confinement)
            && isolator.is_needed(&action.confinement, identity.account.as_ref())
        {
            return Verdict { obstacle: Some(obstacle), ..Verdict::default() };
        }
        verdict
    }

    /// Checks one action. Reads files and the user database.
    pub(crate) fn check(&mut self, action: &Action, scope: Scope) -> Verdict {
        if self.is_simulated {
            return Verdict::default();
        }
        if let Some(error) = &self.fencing_error {
            let obstacle = format!(
                "the fencing test failed: {error}; runs of a job could overlap, so fix that and \
                 restart, or set worker.require_fencing = false"
            );
            return Verdict { obstacle: Some(obstacle), ..Verdict::default() };
        }
        // A container gets its users and namespaces from the engine.
        if action.container.is_none() {
            let verdict = self.check_process(&action.confinement);
            if verdict.obstacle.is_some() {
                return verdict;
            }
        }
        let names = secret_names(action);
        let may_change = !names.is_empty();
        let secrets = self.secrets.within(scope);
        let missing = names.into_iter().filter(|name| !secrets.is_stored(name)).find_map(|name| {
            let known = self.known_secrets.entry((secrets.scope.team.clone(), name.clone()));
            let problem = known.or_insert_with(|| secrets.get(&name).err()).clone()?;
            Some((name, problem))
        });
        let (missing_secret, obstacle) = missing.unzip();
        Verdict { obstacle, missing_secret, may_change }
    }

    fn check_process(&mut self, confinement: &Confinement) -> Verdict {
        if let (Some(true), Some(step)) = (confinement.private_pids, &self.pid_namespace_error) {
            return unprivileged(&format!(
                "the action sets private_pids = true, but this worker cannot {step}"
            ));
        }
        let key = (confinement.user.clone(), confinement.group.clone());
        let check = || match account::resolve(confinement).map(|identity| identity.account) {
            Ok(Some(account)) if !self.can_switch_user => unprivileged(&format!(
                "the action runs as {}, but this worker cannot switch users",
                account.label
            )),
            Ok(_) => Verdict::default(),
            Err(reason) => {
                Verdict { obstacle: Some(reason), missing_secret: None, may_change: true }
            }
        };
        self.known_accounts.entry(key).or_insert_with(check).clone()
    }
}

fn unprivileged(problem: &str) -> Verdict {
    let problem = service::with_sandbox(problem.to_owned());
    let obstacle = format!("{problem}; use a worker that runs as root, such as stint-host-worker");
    Verdict { obstacle: Some(obstacle), ..Verdict::default() }
}

/// Returns the names of the secrets that an action uses.
pub(crate) fn secret_names(action: &Action) -> Vec<String> {
    // With an empty value, an argument could look like an option, which would end the expansion early.
    let filler = || "x".to_owned();
    let names = RefCell::new(Vec::new());
    let record = |name: &str| {
        names.borrow_mut().push(name.to_owned());
        Ok(filler())
    };
    let parameters = action.command.parameters().map(|name| (name.to_owned(), filler()));
    action.command.arguments(&parameters.collect(), &record).ok();
    for value in action.environment.values() {
        secrets::fill(value, &record).ok();
    }
    let mut names = names.into_inner();
    names.extend(action.container.as_ref().and_then(|container| container.credentials.clone()));
    names
}

#[cfg(test)]
mod tests {
    use stint_declare::CommandLine;

    use super::*;

    #[test]
    fn a_verdict_names_the_secret_that_is_missing() {
        let mut checker = RequirementChecker {
            is_simulated: false,
            can_switch_user: false,
            pid_namespace_error: None,
            fencing_error: None,
            isolator: None,
            secrets: Secrets::default(),
            passed_path: None,
            known_secrets: BTreeMap::new(),
            known_accounts: BTreeMap::new(),
        };
        let command = ["/bin/true", "{secret:db}", "{secret:smtp}"].map(str::to_owned);
        let action = Action::new(CommandLine::parse(&command).unwrap());
        let verdict = checker.check(&action, Scope { team: None, stored: vec!["db".to_owned()] });
        assert_eq!(verdict.missing_secret.as_deref(), Some("smtp"), "{verdict:?}");
    }
}
