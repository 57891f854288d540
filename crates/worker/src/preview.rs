//! Previews how a job would be started, for an operator who writes an action.

use std::collections::BTreeMap;
use std::path::PathBuf;

use stint_core::Parameters;
use stint_declare::{Action, Confinement, Container};

use crate::requirements::obstacles;
use crate::run::invocation::Invocation;

/// The process that a job would start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    /// The resolved path of the program.
    pub program: PathBuf,
    /// The program as configured, and its arguments.
    pub arguments: Vec<String>,
    /// The complete environment. Values that differ per run are shown as `<...>`.
    pub environment: BTreeMap<String, String>,
    /// The working directory.
    pub working_dir: PathBuf,
    /// The user and the resource limits.
    pub confinement: Confinement,
    /// The container that it runs in.
    pub container: Option<Container>,
}

impl Preview {
    /// Previews a job of the action `name` on this host.
    ///
    /// # Errors
    /// The reason why the job could not start.
    pub fn new(name: &str, action: &Action, mut parameters: Parameters) -> Result<Self, String> {
        for (parameter, declared) in &action.declarations.parameters {
            if let Some(default) = &declared.default
                && !parameters.contains_key(parameter)
            {
                parameters.insert(
                    parameter.clone(),
                    stint_core::ScheduledTime::EXAMPLE.expand(default).into_owned(),
                );
            }
        }
        let run_variables = vec![
            ("STINT_JOB_ID", "<the job's id>".to_owned()),
            ("STINT_LEASE", "<the lease number>".to_owned()),
            ("STINT_ATTEMPT", "<the attempt number>".to_owned()),
            ("STINT_RETRIES_LEFT", "<the remaining retries>".to_owned()),
            ("STINT_WORKER_ID", "<the worker's id>".to_owned()),
            ("STINT_ACTION", name.to_owned()),
            ("STINT_SCHEDULED_AT", "<the scheduled time>".to_owned()),
            ("STINT_SCHEDULED_DATE", "<the scheduled date>".to_owned()),
        ];
        let secret = |name: &str| Ok(format!("<the secret {name}>"));
        let mut invocation = Invocation::resolve(
            action,
            &parameters,
            run_variables,
            &crate::PassedEnvironment::default(),
            &secret,
        )?;
        invocation
            .environment
            .insert(crate::run::result::VARIABLE.to_owned(), "<the result file>".to_owned());
        if let Some((key, why)) = obstacles(action).into_iter().next() {
            return Err(format!("{key}: {why}"));
        }
        let arguments = std::iter::once(invocation.name).chain(invocation.arguments);
        Ok(Self {
            program: invocation.program,
            arguments: arguments.collect(),
            environment: invocation.environment,
            working_dir: invocation.working_dir,
            confinement: invocation.confinement,
            container: action.container.clone(),
        })
    }
}
