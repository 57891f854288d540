//! Resolves a job's program, arguments, environment and working directory.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use stint_core::{Attempt, Job, Mismatch, Parameters, variable_name};
use stint_declare::{Action, Confinement};
use stint_guardian::{Account, Isolation};

use crate::config::environment::PassedEnvironment;
use crate::config::secrets;
use crate::host::account::{self, Identity};
use crate::host::path::{find, not_found};
use crate::limits::PATH_DEFAULT;

/// The version of the protocol between a worker and a client library. From 2, a result can have an encoding.
pub(crate) const PROTOCOL: &str = "2";

/// Looks up a secret by name.
pub(crate) type Secret<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// The specification of a job's process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Invocation {
    /// The program as configured, which is also `argv[0]`.
    pub(crate) name: String,
    /// The resolved path, which has a slash so that `exec` does not search again. Unresolved for a container.
    pub(crate) program: PathBuf,
    /// The arguments after `argv[0]`.
    pub(crate) arguments: Vec<String>,
    /// The complete environment.
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) working_dir: PathBuf,
    /// The account to switch to. `None` keeps the worker's user.
    pub(crate) account: Option<Account>,
    /// The resource limits and isolation settings.
    pub(crate) confinement: Confinement,
    /// Set by [`isolate`](super::isolate::isolate).
    pub(crate) isolation: Option<Isolation>,
    pub(crate) release: Release,
}

/// The version of the code that a process starts with. A process gets no job of another version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Release {
    /// The device and inode of the working directory, which change when a symlink in its path is switched.
    directory: Option<(u64, u64)>,
    code_load: u64,
    /// The value of [`Prepared::host_version`](crate::isolation::Prepared::host_version).
    pub(super) host_version: u64,
}

impl Invocation {
    /// Records the version of the code, for a process that may outlast its job. Reads the disk.
    pub(crate) fn note_release(&mut self, code_load: u64) {
        let directory = self.working_dir.metadata().ok().map(|it| (it.dev(), it.ino()));
        self.release = Release { directory, code_load, ..self.release };
    }

    /// Resolves the process for an attempt of `job`, or returns why it cannot start.
    pub(crate) fn new(
        action: &Action,
        job: &Job,
        run: &Attempt,
        passed: &PassedEnvironment,
        secret: Secret<'_>,
    ) -> Result<Self, String> {
        Self::of_job(action, job, run, secret)?.on_host(action, passed)
    }

    /// Like [`new`](Self::new), without anything that depends on the host.
    pub(super) fn of_job(
        action: &Action,
        job: &Job,
        run: &Attempt,
        secret: Secret<'_>,
    ) -> Result<Self, String> {
        let none = Parameters::new();
        let parameters = job.spec.parameters.as_ref().unwrap_or(&none);
        let mut run_variables = job_variables(job, run);
        run_variables.push(("STINT_WORKER_ID", run.worker.to_string()));
        run_variables.push(("STINT_PROTOCOL", PROTOCOL.to_owned()));
        run_variables.extend(test_cluster());
        // Only the `STINT_` variables change between the jobs of a warm or preloaded process.
        if let Some(trace) = &job.extra().trace
            && action.reuse == 0
            && !action.preloads
        {
            for (name, value) in [("TRACEPARENT", &trace.parent), ("TRACESTATE", &trace.state)] {
                if !value.is_empty() && !action.environment.contains_key(name) {
                    run_variables.push((name, value.clone()));
                }
            }
        }
        Self::declared(action, parameters, run_variables, secret)
    }

    /// Resolves the process from a job's parameters and the variables that identify its run.
    pub(crate) fn resolve(
        action: &Action,
        parameters: &Parameters,
        run_variables: Vec<(&str, String)>,
        passed: &PassedEnvironment,
        secret: Secret<'_>,
    ) -> Result<Self, String> {
        Self::declared(action, parameters, run_variables, secret)?.on_host(action, passed)
    }

    fn declared(
        action: &Action,
        parameters: &Parameters,
        run_variables: Vec<(&str, String)>,
        secret: Secret<'_>,
    ) -> Result<Self, String> {
        validate(action, parameters)?;
        Ok(Self {
            name: action.command.program().to_owned(),
            program: action.command.program().into(),
            arguments: action.command.arguments(parameters, secret)?,
            environment: environment(action, run_variables, parameters, secret)?,
            working_dir: action.working_dir.clone().unwrap_or_else(|| PathBuf::from("/")),
            account: None,
            confinement: action.confinement.clone(),
            isolation: None,
            release: Release::default(),
        })
    }

    /// Looks up the user and the program. Those of a container belong to its image.
    fn on_host(mut self, action: &Action, passed: &PassedEnvironment) -> Result<Self, String> {
        if action.container.is_some() {
            return Ok(self);
        }
        let Self { name, environment, .. } = &mut self;
        let Identity { account, variables } = account::resolve(&action.confinement)
            .map_err(|reason| format!("cannot start \"{name}\": {reason}"))?;
        for (name, value) in variables {
            environment.entry(name.to_owned()).or_insert(value);
        }
        for (name, value) in passed.0.iter() {
            environment.entry(name.clone()).or_insert_with(|| value.clone());
        }
        let path: &String =
            environment.entry("PATH".to_owned()).or_insert_with(|| PATH_DEFAULT.to_owned());
        // The error shows the names of secrets in `PATH`, not their values.
        let shown = action.environment.get("PATH").unwrap_or(path);
        let program = find(name, path).map_err(|_| not_found(name, shown))?;
        Ok(Self { program, account, ..self })
    }
}

/// Returns the variables that describe an attempt of a job, without its parameters.
pub(crate) fn job_variables(job: &Job, run: &Attempt) -> Vec<(&'static str, String)> {
    let time = job.scheduled_time();
    let mut all = vec![
        ("STINT_JOB_ID", job.id.to_string()),
        ("STINT_LEASE", run.lease.to_string()),
        ("STINT_ATTEMPT", job.attempt_in_chain(run).to_string()),
        ("STINT_RETRIES_LEFT", job.retries_left.to_string()),
        ("STINT_ACTION", job.spec.action.to_string()),
        ("STINT_SCHEDULED_AT", time.time()),
        ("STINT_SCHEDULED_DATE", time.date()),
    ];
    all.extend(time.previous_time().map(|at| ("STINT_PREVIOUS_SCHEDULED_AT", at)));
    if let Some(trace) = &job.extra().trace {
        let both = [("STINT_TRACEPARENT", &trace.parent), ("STINT_TRACESTATE", &trace.state)];
        let set = both.into_iter().filter(|(_, value)| !value.is_empty());
        all.extend(set.map(|(name, value)| (name, value.clone())));
    }
    if let Some(step) = job.step() {
        all.extend([
            ("STINT_RUN_ID", step.run.to_string()),
            ("STINT_FIRST_RUN_ID", step.context.first_run.unwrap_or(step.run).to_string()),
            ("STINT_FAILED_STEPS", step.context.failed_steps.as_deref().unwrap_or("[]").to_owned()),
            ("STINT_STEP", step.name.clone()),
        ]);
        all.extend(step.item.map(|index| ("STINT_ITEM_INDEX", index.to_string())));
    }
    // The worker's own timer starts a moment earlier or later, with the image pull or the process.
    if let Some(deadline) = super::deadline(job)
        && let Ok(now) = SystemTime::now().duration_since(UNIX_EPOCH)
    {
        all.push(("STINT_DEADLINE_MS", now.saturating_add(deadline).as_millis().to_string()));
    }
    all
}

/// Returns the variable that keeps the jobs of a test cluster away from the developer's login and the default addresses.
pub(super) fn test_cluster() -> Option<(&'static str, String)> {
    std::env::var("STINT_TEST_CLUSTER").ok().map(|own| ("STINT_ADDRESS", own))
}

/// Checks a job's parameters against the rules of its action.
pub(super) fn validate(action: &Action, parameters: &Parameters) -> Result<(), String> {
    let mut declared = action.all_declarations();
    if action.application.describes {
        // This worker's code decides about the names, and it may be older than the declaration.
        declared.is_closed = false;
        declared.parameters.values_mut().for_each(|it| it.is_required = false);
    }
    stint_declare::validate_parameters(declared, parameters)
}

/// Returns whether a job's parameters follow the rules of its action, and each has a variable of its own.
pub(crate) fn is_valid(action: &Action, job: &Job) -> bool {
    let none = Parameters::new();
    let parameters = job.spec.parameters.as_ref().unwrap_or(&none);
    validate(action, parameters).is_ok() && stint_core::check_large_environment(parameters).is_ok()
}

/// Returns the variables of the parameters and their encodings.
pub(crate) fn parameter_variables(parameters: &Parameters) -> impl Iterator<Item = (String, &str)> {
    let values = parameters.iter().map(|(name, value)| (variable_name(name), value));
    let encodings = parameters.encodings();
    values.chain(
        encodings.map(|(name, it)| (variable_name(name).replacen("PARAM", "ENCODING", 1), it)),
    )
}

/// Builds the environment. A client can set only the variables of parameters, and the trace context.
fn environment(
    action: &Action,
    run_variables: Vec<(&str, String)>,
    parameters: &Parameters,
    secret: Secret<'_>,
) -> Result<BTreeMap<String, String>, String> {
    let owned = |(name, value): (&str, String)| (name.to_owned(), value);
    let mut variables = BTreeMap::new();
    for (name, value) in &action.environment {
        let value = secrets::fill(value, secret).map_err(|why| format!("{name}: {why}"))?;
        variables.insert(name.clone(), value);
    }
    variables.extend(run_variables.into_iter().map(owned));
    // The state machine checks this at submission, but the job may predate that check.
    stint_core::check_environment(parameters).map_err(|Mismatch { parameter, problem }| {
        format!("the parameter {parameter:?} {problem}")
    })?;
    variables.extend(parameter_variables(parameters).map(|(name, it)| (name, it.to_owned())));
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use stint_core::{JobId, RetryChain, TraceContext};

    use super::*;
    use crate::CommandLine;
    use crate::config::secrets::Secrets;
    use crate::testing::job;

    fn action(command: &[&str]) -> Action {
        let elements: Vec<_> = command.iter().map(|&text| text.to_owned()).collect();
        Action::new(CommandLine::parse(&elements).unwrap())
    }

    fn invocation(action: &Action, parameters: &[(&str, &str)]) -> Result<Invocation, String> {
        let job = job("print", parameters);
        Invocation::new(
            action,
            &job,
            job.running_attempt().unwrap(),
            &PassedEnvironment::default(),
            &|name| Secrets::default().get(name),
        )
    }

    #[test]
    fn the_environment_is_clean_and_names_the_run() {
        let mut action = action(&["sh"]);
        action.environment.insert("GREETING".to_owned(), "hello".to_owned());
        let found = invocation(&action, &[("image-name", "a b"), ("PATH", "/evil")]).unwrap();
        let identity = account::resolve(&Confinement::default()).unwrap();
        let expected: BTreeMap<_, _> = [
            ("PATH", PATH_DEFAULT),
            ("GREETING", "hello"),
            ("STINT_JOB_ID", "07070707-0707-0707-0707-070707070707"),
            ("STINT_LEASE", "12"),
            ("STINT_ATTEMPT", "1"),
            ("STINT_RETRIES_LEFT", "0"),
            ("STINT_WORKER_ID", "00000000002a"),
            ("STINT_ACTION", "print"),
            ("STINT_SCHEDULED_AT", "1970-01-01T00:00:00Z"),
            ("STINT_SCHEDULED_DATE", "1970-01-01"),
            ("STINT_PROTOCOL", "2"),
            ("STINT_PARAM_IMAGE_NAME", "a b"),
            ("STINT_PARAM_PATH", "/evil"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into_iter()
        .chain(identity.variables.map(|(name, value)| (name.to_owned(), value)))
        .collect();
        assert_eq!(found.environment, expected);
        action.environment.insert("HOME".to_owned(), "/srv".to_owned());
        let found = invocation(&action, &[]).unwrap();
        assert_eq!(found.environment["HOME"], "/srv", "the action's value wins");
        assert!(found.program.is_absolute(), "{:?}", found.program);
        assert_eq!(found.working_dir, Path::new("/"));
    }

    #[test]
    fn a_preloaded_process_keeps_no_trace_of_one_job() {
        let mut job = Job::clone(&job("print", &[]));
        job.extra_mut().trace =
            Some(TraceContext { parent: "00-1".to_owned(), state: String::new() }.into());
        let mut action = action(&["sh"]);
        for preloads in [false, true] {
            action.preloads = preloads;
            let found = Invocation::new(
                &action,
                &job,
                job.running_attempt().unwrap(),
                &PassedEnvironment::default(),
                &|name| Secrets::default().get(name),
            );
            let environment = found.unwrap().environment;
            assert_eq!(environment["STINT_TRACEPARENT"], "00-1");
            assert_eq!(environment.contains_key("TRACEPARENT"), !preloads);
        }
    }

    #[test]
    fn the_attempt_number_counts_earlier_retries() {
        let mut job = Job::clone(&job("print", &[]));
        job.extra_mut().retry_chain =
            Some(RetryChain { first: JobId::from_bytes([1; 16]), attempts: 4 });
        let found = Invocation::new(
            &action(&["sh"]),
            &job,
            job.running_attempt().unwrap(),
            &PassedEnvironment::default(),
            &|name| Secrets::default().get(name),
        );
        let found = found.unwrap();
        assert_eq!(found.environment["STINT_ATTEMPT"], "5");
    }

    #[test]
    fn secrets_reach_the_process_but_not_the_preview() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("smtp"), "hunter2\n").unwrap();
        let secrets = Secrets { directory: Some(dir.path().to_owned()), ..Secrets::default() };
        let mut action = action(&["sh", "--password={secret:smtp}"]);
        action.environment.insert("URL".to_owned(), "smtp://me:{secret:smtp}@host".to_owned());
        let job = job("print", &[]);
        let found = Invocation::new(
            &action,
            &job,
            job.running_attempt().unwrap(),
            &PassedEnvironment::default(),
            &|name| secrets.get(name),
        )
        .unwrap();
        assert_eq!(found.arguments, ["--password=hunter2"]);
        assert_eq!(found.environment["URL"], "smtp://me:hunter2@host");
        let shown = crate::Preview::new("print", &action, Parameters::new()).unwrap();
        assert_eq!(shown.arguments, ["sh", "--password=<the secret smtp>"]);
        assert_eq!(shown.environment["URL"], "smtp://me:<the secret smtp>@host");
        let missing = Invocation::new(
            &action,
            &job,
            job.running_attempt().unwrap(),
            &PassedEnvironment::default(),
            &|name| Secrets::default().get(name),
        );
        assert!(missing.unwrap_err().contains("the secret \"smtp\""));
    }

    #[test]
    fn colliding_parameter_names_are_refused() {
        let error = invocation(&action(&["sh"]), &[("a-b", "1"), ("a_b", "2")]).unwrap_err();
        assert!(error.contains("\"a_b\" and \"a-b\""), "{error}");
        assert!(invocation(&action(&["sh"]), &[("v", "a\0b")]).is_err());
    }

    #[test]
    fn programs_are_found_in_the_actions_path() {
        let mut action = action(&["sh"]);
        action.environment.insert("PATH".to_owned(), "/nonexistent::.:relative".to_owned());
        let error = invocation(&action, &[]).unwrap_err();
        assert!(error.contains("cannot start \"sh\""), "{error}");
        action.environment.insert("PATH".to_owned(), "/nonexistent:/bin".to_owned());
        assert_eq!(invocation(&action, &[]).unwrap().program, Path::new("/bin/sh"));
    }
}
