//! The getting-started text that `stint dev` prints.

use std::path::Path;
use std::time::Duration;

use stint_console::print;
use stint_console::usage::ConfigError;
use stint_worker::Action;

use super::plan::Plan;
use super::replica::{Replica, ReplicaExit};

/// Describes the running cluster and suggests commands to try.
pub(super) fn text(
    plan: &Plan,
    replicas: &[Replica],
    leader: &str,
    took: Duration,
) -> Result<String, ConfigError> {
    let rows = plan.layouts.iter().zip(replicas).map(|(layout, replica)| {
        let role = if replica.id() == leader { "leader" } else { "follower" };
        [
            layout.id.clone(),
            role.to_owned(),
            replica.pid(),
            format!("http://{}", layout.client_address()),
            layout.log.display().to_string(),
        ]
    });
    let table = print::table_of(&["replica", "role", "pid", "clients", "log"], rows);
    let kept =
        if plan.is_kept() { "" } else { " (removed on exit; use --data-dir DIR to keep it)" };
    let stint = program(plan);
    let url = plan.addresses().into_iter().next().unwrap_or_default();
    let leader_replica = replicas.iter().find(|replica| replica.id() == leader);
    let pid = leader_replica.map_or_else(|| "PID".to_owned(), Replica::pid);
    let Examples { body, arguments } = examples(plan)?;
    Ok(format!(
        "Started a cluster of {count} replicas in {seconds:.1} s.\n\n{table}\n\n\
         Its data is in {dir}{kept}.\n\n\
         {access_notice}\n\n\
         Open it in a browser: http://{url}/\n\n\
         Try these in another terminal:\n\n  \
         # submit a job over HTTP, to any replica\n  \
         curl -s -X POST http://{url}/api/v0/jobs -H 'Content-Type: application/json' \
         -d '{body}'\n\n  \
         # submit a job and follow its output\n  \
         {stint} job submit {arguments} --follow\n\n  \
         # inspect the cluster\n  \
         {stint} action list\n  {stint} job list\n  {stint} worker list\n  {stint} cluster status\n\n  \
         # kill the leader: no accepted job is lost, and its running jobs restart elsewhere\n  \
         kill -9 {pid}\n\n\
         Press Ctrl-C to stop the cluster.\n",
        count = plan.count(),
        access_notice = access_notice(plan),
        seconds = took.as_secs_f32(),
        dir = plan.dir().display(),
    ))
}

/// Describes who can access the cluster.
fn access_notice(plan: &Plan) -> &'static str {
    if plan.is_exposed {
        "The cluster is open on all addresses: anyone who can reach these ports can run any \
         command without a token."
    } else if ["/.dockerenv", "/run/.containerenv"].iter().any(|marker| Path::new(marker).exists())
    {
        "The cluster is open: any user of this host can call it without a token.\n\
         This is a container. To reach it from outside, run:\n\n  \
         docker run -p 127.0.0.1:7401-7403:7401-7403 stint dev --expose"
    } else {
        "The cluster is open: any user of this host can call it without a token."
    }
}

/// Example jobs that work with the current actions and capacity.
#[derive(Debug, PartialEq, Eq)]
struct Examples {
    /// The JSON request body.
    body: String,
    /// The arguments of `stint job submit`.
    arguments: String,
}

fn examples(plan: &Plan) -> Result<Examples, ConfigError> {
    let has = |name: &str, amount| plan.capacity.get(name).is_some_and(|has| *has >= amount);
    if plan.has_demo_actions() {
        let capacity_field = if has("scan", 1) { r#","capacityMap":{"scan":1}"# } else { "" };
        let body = format!(r#"{{"action":"scan"{capacity_field}}}"#);
        return Ok(Examples { body, arguments: "count -p N=20".to_owned() });
    }
    let actions = plan.actions()?.unwrap_or_default();
    let can_run = |action: &Action| {
        let declared = &action.declarations.parameters;
        let has_default = |name: &str| declared.get(name).is_some_and(|one| one.default.is_some());
        let required =
            declared.iter().filter(|(_, one)| one.is_required).map(|(name, _)| name.as_str());
        let mut needed = action.command.parameters().chain(required);
        let taken = action.defaults.capacity_map.as_ref();
        needed.all(has_default) && taken.is_none_or(|map| map.iter().all(|(name, n)| has(name, n)))
    };
    let is_plain =
        |name: &str| name.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let own = actions.iter().find(|(name, action)| is_plain(name) && can_run(action));
    Ok(Examples {
        body: r#"{"action":"sleep","parameters":{"seconds":"5"}}"#.to_owned(),
        arguments: own.map_or_else(|| "sleep -p seconds=5".to_owned(), |(name, _)| name.clone()),
    })
}

/// Describes how a replica exited and how to restart it.
pub(super) fn exit_notice(plan: &Plan, end: &ReplicaExit) -> String {
    let config =
        plan.layouts.iter().find(|layout| layout.id == end.id).map(|layout| &layout.config);
    let config = config.map_or_default(|path| path.display().to_string());
    format!(
        "Replica {} has exited ({}). Its log ends with:\n{}To restart it, run this in another \
         terminal:\n\n  {} serve --config {config} --stop-on-stdin-eof < {}\n\nIt will stop with \
         the rest of the cluster.\n",
        end.id,
        end.status,
        end.log_tail,
        invoked_as(),
        plan.fifo_path().display(),
    )
}

/// Returns the name that this program was invoked with, so that the commands can be copied.
fn invoked_as() -> String {
    std::env::args().next().unwrap_or_else(|| "stint".to_owned())
}

/// Returns the program name, with `--address` if the ports are not the defaults.
fn program(plan: &Plan) -> String {
    if plan.has_default_ports {
        return invoked_as();
    }
    format!("{} --address {}", invoked_as(), plan.addresses().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::plan::tests::plan;

    #[test]
    fn suggested_jobs_can_run() {
        let dir = tempfile::tempdir().unwrap();
        let mut plan = plan(dir.path());
        let demo = examples(&plan).unwrap();
        assert_eq!(demo.arguments, "count -p N=20");
        assert!(demo.body.ends_with(r#""capacityMap":{"scan":1}}"#), "{demo:?}");
        plan.capacity.clear();
        assert_eq!(examples(&plan).unwrap().body, r#"{"action":"scan"}"#);

        let file = dir.path().join("actions.toml");
        plan.actions_file = Some(file.clone());
        let needs = "[actions.a]\ncommand = [\"echo\", \"{param:x}\"]\n\
                     [actions.b]\ncommand = [\"echo\"]\ncapacity = { gpu = 1 }\n";
        std::fs::write(&file, needs).unwrap();
        assert_eq!(examples(&plan).unwrap().arguments, "sleep -p seconds=5");
        std::fs::write(&file, format!("{needs}[actions.c]\ncommand = [\"echo\"]\n")).unwrap();
        assert_eq!(examples(&plan).unwrap().arguments, "c");
    }
}
