//! Engine requests for one container.

use std::os::fd::OwnedFd;

use http::{Request, StatusCode};
use hyper::body::Bytes;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::api::{Api, Error, ResponseBody, number, text, with_timeout};
use super::attached::Attached;
use super::image::Progress;
use super::plan::Plan;
use crate::handover::format;
use crate::host::proc::{self, Stat};

/// A container that exists in the engine.
#[derive(Debug, Clone)]
pub(super) struct CreatedContainer {
    api: Api,
    path: String,
}

/// How a container ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exited {
    pub(super) code: i32,
    pub(super) is_out_of_memory: bool,
}

/// The data that a container with a launcher needs in order to start.
pub(super) struct LauncherData {
    pub(super) archive: Bytes,
    pub(super) input: String,
}

impl CreatedContainer {
    pub(super) async fn new(
        plan: &Plan,
        image: &str,
        progress: &mut Progress,
    ) -> Result<(Self, Option<LauncherData>), String> {
        let (mut body, mut data) = (plan.body.clone(), None);
        if let Some(launcher) = &plan.launcher {
            let found = plan.api.get(format!("/images/{image}/json")).await;
            let found = found.map_err(|error| format!("the image {image}: {error}"))?;
            let input = launcher.wrap(&mut body, &found)?;
            data = Some(LauncherData { archive: launcher.archive(), input });
        }
        let name = &plan.container_ref.name;
        let request = Request::post(format!("/containers/create?name={name}"));
        let response = plan.api.call(request, body.to_string()).await;
        let response = response.map_err(|error| format!("cannot create the container: {error}"))?;
        // For example, a limit that the kernel does not support.
        for warning in response.get("Warnings").and_then(Value::as_array).into_iter().flatten() {
            progress
                .write_note(&format!(
                    "container engine warning: {}",
                    warning.as_str().unwrap_or_default()
                ))
                .await;
        }
        Ok((Self { api: plan.api.clone(), path: format!("/containers/{name}") }, data))
    }

    /// Extracts the launcher's files in the container, before it starts.
    pub(super) async fn install_launcher(&self, archive: Bytes) -> Result<(), String> {
        let uploaded = self.api.upload(format!("{}/archive?path=/", self.path), archive).await;
        uploaded.map_err(|error| format!("cannot copy the launcher into the container: {error}"))
    }

    /// Attaches before the container starts. Its stdout and stderr go to `write_ends`.
    pub(super) async fn attach(
        &self,
        write_ends: [OwnedFd; 2],
        has_input: bool,
    ) -> Result<Attached, String> {
        let attaching = async {
            let attached = Attached::open(&self.api.0, &self.path, write_ends, has_input).await;
            attached.map_err(|error| Error::Broken(error.to_string()))
        };
        with_timeout(attaching)
            .await
            .map_err(|error| format!("cannot attach to the container: {error}"))
    }

    pub(super) fn save(&self, attached: format::Attached) -> format::Container {
        format::Container { engine: self.api.0.clone(), path: self.path.clone(), attached }
    }

    pub(super) fn restore(saved: &format::Container) -> Self {
        Self { api: Api(saved.engine.clone()), path: saved.path.clone() }
    }

    /// Starts the container, and returns its first process if this worker can see it.
    pub(super) async fn start(&self) -> Result<Option<Stat>, String> {
        with_timeout(self.post("start"))
            .await
            .map_err(|error| format!("cannot start the container: {error}"))?;
        Ok(self.inspect().await.ok().as_ref().and_then(first_process))
    }

    pub(super) async fn terminate(self) {
        if self.terminate_podman_group().await.is_some() {
            return;
        }
        // Ignore errors: the container may have exited already, and is killed later anyway.
        with_timeout(self.post("kill?signal=SIGTERM")).await.ok();
    }

    /// Sends SIGTERM to the process group of the container's program, because Podman's init passes it to that
    /// program alone. Returns `None` with Docker, or if this worker may not signal those processes.
    async fn terminate_podman_group(&self) -> Option<()> {
        self.api.get("/libpod/_ping".to_owned()).await.ok()?;
        let init = first_process(&self.inspect().await.ok()?)?;
        let processes = crate::host::wait::blocking(proc::all).await.ok()?;
        // Any later children of init are adopted orphans.
        let children = processes.iter().filter(|process| process.parent == init.number());
        let program = children.min_by_key(|child| (child.started, child.number()))?;
        let leads_group = program.group == program.number();
        leads_group.then(|| kill_process_group(program.pid, Signal::TERM).ok())?
    }

    pub(super) async fn wait(&self) -> Result<Exited, String> {
        let unknown_status =
            |why: &str| format!("the container started, but its exit status is unknown: {why}");
        let response = async { self.post("wait").await?.json().await };
        let response = response.await.map_err(|error| unknown_status(&error.to_string()))?;
        if let Some(why) = text(&response, "/Error/Message").filter(|why| !why.is_empty()) {
            return Err(unknown_status(why));
        }
        let code = number(&response, "/StatusCode")
            .ok_or_else(|| unknown_status("the engine returned no exit code"))?;
        let is_killed =
            |found: Value| found.pointer("/State/OOMKilled") == Some(&Value::Bool(true));
        Ok(Exited {
            code,
            is_out_of_memory: code != 0 && self.inspect().await.is_ok_and(is_killed),
        })
    }

    /// Returns the engine's current figures for the container's resource use.
    pub(super) async fn stats(&self) -> Option<Value> {
        self.api.get(format!("{}/stats?stream=false&one-shot=true", self.path)).await.ok()
    }

    pub(super) async fn is_gone(&self) -> bool {
        matches!(self.inspect().await, Err(Error::Refused(StatusCode::NOT_FOUND, _)))
    }

    async fn inspect(&self) -> Result<Value, Error> {
        self.api.get(format!("{}/json", self.path)).await
    }

    async fn post(&self, what: &str) -> Result<ResponseBody, Error> {
        self.api.open(Request::post(format!("{}/{what}", self.path)), String::new()).await
    }
}

/// Finds the container's first process. The engine may be in another PID namespace, so its PID is verified by
/// cgroup.
fn first_process(container: &Value) -> Option<Stat> {
    let pid = number(container, "/State/Pid").filter(|pid: &i32| *pid > 1)?;
    let found = proc::stat(Pid::from_raw(pid)?)?;
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    cgroups.contains(text(container, "/Id").filter(|id| !id.is_empty())?).then_some(found)
}
