//! Builds the request that creates a job's container.

use std::mem::take;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::{Value, json};
use stint_declare::{Confinement, Container, Volume};
use stint_guardian::engine::ContainerRef;

use super::api::Api;
use super::launcher::Launcher;
use crate::run::RunInputs;
use crate::run::invocation::Invocation;
use crate::run::result::{self, ResultFile};

/// The path of the result file inside a container.
const RESULT: &str = "/run/stint/result";

/// The path of the cluster's CA certificate inside a container.
const CA: &str = "/run/stint/ca.pem";

/// The variable that makes Docker's init send SIGTERM to the whole process group, as a guardian does.
pub(super) const SIGNAL_GROUP: &str = "TINI_KILL_PROCESS_GROUP=1";

/// Shell code that handles SIGTERM by waiting until only the shell and the container's init are left.
const WAIT_ON_SIGTERM: &str =
    "trap 'while kill -0 -1 2>/dev/null; do sleep 1 || break; done; exit 143' TERM; ";

/// A fully resolved container specification.
pub(super) struct Plan {
    pub(super) api: Api,
    pub(super) container_ref: ContainerRef,
    /// The creation request. With a launcher, it has no command or environment.
    pub(super) body: Value,
    /// Set if the command or the environment contains a stored secret, or if the job must wait to be fenced.
    pub(super) launcher: Option<Launcher>,
    /// The registry credentials, encoded for the engine.
    pub(super) credentials: Option<String>,
    pub(super) result_file: ResultFile,
}

impl Plan {
    /// Resolves the container of a run. Reads the disk.
    pub(super) fn new(
        run: &RunInputs,
        spec: &Container,
        inputs: Vec<Volume>,
    ) -> Result<Self, String> {
        let RunInputs { context, job, attempt, action, .. } = run;
        let (socket, mut volumes) = context.containers.admit(spec)?;
        let Invocation { name, arguments, mut environment, confinement, .. } = run.invocation()?;
        let result_file =
            ResultFile::for_container(&context.records.dir, attempt.lease)?.with_rules_of(run);
        volumes.extend(inputs);
        volumes.push(Volume {
            source: result_file.path(),
            target: RESULT.to_owned(),
            is_read_only: false,
        });
        environment.insert(result::VARIABLE.to_owned(), RESULT.to_owned());
        // Mount only the worker's own CA file or its copy. An action could set the variable to any host path.
        if let Some((_, ca)) = run.access.iter().find(|(name, _)| name == "STINT_CA")
            && let Ok(ca) = std::fs::canonicalize(ca)
            && !action.environment.contains_key("STINT_CA")
            && let Some(variable) = environment.get_mut("STINT_CA")
        {
            CA.clone_into(variable);
            let source = ca.to_string_lossy().into_owned();
            volumes.push(Volume { source, target: CA.to_owned(), is_read_only: true });
        }
        let has_command = !action.command.is_image_default();
        let mut command: Vec<_> =
            has_command.then_some(name).into_iter().chain(arguments).collect();
        keep_shell_until_all_exit(&mut command);
        let is_secret =
            |text: &String| context.secrets.fetched.values().any(|value| text.contains(value));
        let needs_launcher = context.containers.fences_before_start()
            || command.iter().chain(environment.values()).any(is_secret);
        let launcher = needs_launcher
            .then(|| Launcher::new(&context.program, take(&mut command), take(&mut environment)))
            .transpose()?;
        let variables = environment.iter().map(|(name, value)| format!("{name}={value}"));
        let environment: Vec<_> = variables.chain([SIGNAL_GROUP.to_owned()]).collect();
        let body = json!({
            "Image": spec.image,
            "Entrypoint": command.get(..1),
            "Cmd": command.get(1..),
            "Env": environment,
            "User": user(run)?,
            "WorkingDir": action.working_dir.as_ref().map(|dir| dir.to_string_lossy()),
            "Labels": {
                "stint.job": job.id.to_string(),
                "stint.lease": attempt.lease.to_string(),
                "stint.action": job.spec.action.as_str(),
                "stint.owner": owner(run),
            },
            "HostConfig": host_config(spec, &volumes, &confinement),
        });
        let credentials = spec
            .credentials
            .as_ref()
            .map(|secret| credentials(run, secret, &spec.image))
            .transpose()?;
        let name = format!("stint-{}-{}", job.id, attempt.lease);
        Ok(Self {
            api: Api(socket.clone()),
            container_ref: ContainerRef { socket, name },
            body,
            launcher,
            credentials,
            result_file,
        })
    }
}

/// Returns the owner label. It includes the worker's key, since workers of two clusters can share an ID and
/// an engine.
pub(super) fn owner(run: &RunInputs) -> String {
    format!("{}-{}", run.attempt.worker, run.context.records.key)
}

/// Returns the container's user and group. If the worker restricts users, the image must not choose the group.
fn user(run: &RunInputs) -> Result<String, String> {
    if let Some(rule) = &run.context.rule
        && let Some((user, group)) = rule.container_ids(&run.action)?
    {
        return Ok(format!("{user}:{group}"));
    }
    let Confinement { user, group, .. } = &run.action.confinement;
    Ok(user.iter().chain(group).cloned().collect::<Vec<_>>().join(":"))
}

fn host_config(spec: &Container, volumes: &[Volume], confinement: &Confinement) -> Value {
    let mount = |Volume { source, target, is_read_only }: &Volume| {
        let kind = if source.starts_with('/') { "bind" } else { "volume" };
        json!({ "Type": kind, "Source": source, "Target": target, "ReadOnly": is_read_only })
    };
    let limit =
        |name: &str, soft: u64, hard: u64| json!({ "Name": name, "Soft": soft, "Hard": hard });
    let seconds =
        confinement.cpu_time.map(|time| time.as_secs() + u64::from(time.subsec_nanos() > 0));
    let limits = [
        confinement.open_files.map(|count| limit("nofile", count, count)),
        seconds.map(|seconds| limit("cpu", seconds, seconds + 1)),
    ];
    json!({
        // As PID 1, the job's program would ignore SIGTERM by default.
        "Init": true,
        "NetworkMode": spec.network.as_deref().unwrap_or("none"),
        "Mounts": volumes.iter().map(mount).collect::<Vec<_>>(),
        "Memory": confinement.memory_bytes,
        "MemorySwap": confinement.memory_bytes,
        "PidsLimit": confinement.pids,
        "Ulimits": limits.into_iter().flatten().collect::<Vec<_>>(),
        "OomScoreAdj": 1000,
        // Otherwise a setuid program in the image could make `user` root.
        "SecurityOpt": ["no-new-privileges"],
        // The cluster keeps the output, within the limits of the action.
        "LogConfig": { "Type": "none" },
    })
}

fn credentials(run: &RunInputs, secret: &str, image: &str) -> Result<String, String> {
    let text = run.context.secrets.get(secret)?;
    let (user, password) = text.split_once(':').ok_or_else(|| {
        format!("the secret \"{secret}\" must hold USER:PASSWORD for the registry")
    })?;
    let host = image.split_once('/').map(|(host, _)| host);
    let host = host.filter(|host| host.contains(['.', ':']) || *host == "localhost");
    let json = json!({ "username": user, "password": password, "serveraddress": host });
    Ok(URL_SAFE.encode(json.to_string()))
}

/// Gives the programs of a script the whole stop timeout. The container would end as soon as SIGTERM killed the shell.
fn keep_shell_until_all_exit(command: &mut [String]) {
    if let [shell, flag, script, ..] = command
        && matches!(shell.rsplit('/').next(), Some("sh" | "bash"))
        && flag == "-c"
        && !script.starts_with('-')
    {
        script.insert_str(0, WAIT_ON_SIGTERM);
    }
}
