//! What is asked of the engine about one container.

use std::os::fd::OwnedFd;

use http::{Request, StatusCode};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe::Sender;

use super::api::{Answer, Api, Error, in_time, number, text};
use super::image::Progress;
use super::plan::Plan;
use crate::proc::{self, Stat};
use crate::process::watched;

/// A container that the engine has.
#[derive(Debug, Clone)]
pub(super) struct Created {
    api: Api,
    path: String,
}

/// How a container ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exited {
    pub(super) code: i32,
    pub(super) is_out_of_memory: bool,
}

impl Created {
    pub(super) async fn new(plan: &Plan, progress: &mut Progress) -> Result<Self, String> {
        let name = &plan.named.name;
        let request = Request::post(format!("/containers/create?name={name}"));
        let answer = plan.api.call(request, plan.body.to_string()).await;
        let answer = answer.map_err(|error| format!("cannot create its container: {error}"))?;
        // Such as a limit that the kernel cannot set.
        for warning in answer.get("Warnings").and_then(Value::as_array).into_iter().flatten() {
            progress
                .say(&format!("the engine warns: {}", warning.as_str().unwrap_or_default()))
                .await;
        }
        Ok(Self { api: plan.api.clone(), path: format!("/containers/{name}") })
    }

    /// Listens to it before it starts. Its output and its errors are for these pipes.
    pub(super) async fn attach(&self, ends: [OwnedFd; 2]) -> Result<Attached, String> {
        let answer = in_time(self.post("attach?stream=1&stdout=1&stderr=1")).await;
        let answer = answer.map_err(|error| format!("cannot attach to its container: {error}"))?;
        let [out, err] = ends.map(|end| {
            Sender::from_owned_fd(end).map_err(|error| format!("cannot read its output: {error}"))
        });
        Ok(Attached { answer, pipes: [out?, err?] })
    }

    /// Starts it, and gives its first process, if this worker sees that.
    pub(super) async fn start(&self) -> Result<Option<Stat>, String> {
        in_time(self.post("start"))
            .await
            .map_err(|error| format!("cannot start its container: {error}"))?;
        Ok(self.inspect().await.ok().as_ref().and_then(first_process))
    }

    pub(super) async fn terminate(self) {
        // It may have ended, and is killed in any case.
        in_time(self.post("kill?signal=SIGTERM")).await.ok();
    }

    pub(super) async fn wait(&self) -> Result<Exited, String> {
        let unseen = |why: &str| format!("it was started, but not seen to end: {why}");
        let answer = async { self.post("wait").await?.json().await };
        let answer = answer.await.map_err(|error| unseen(&error.to_string()))?;
        if let Some(why) = text(&answer, "/Error/Message").filter(|why| !why.is_empty()) {
            return Err(unseen(why));
        }
        let code = number(&answer, "/StatusCode")
            .ok_or_else(|| unseen("the engine gives no exit code"))?;
        let is_killed =
            |found: Value| found.pointer("/State/OOMKilled") == Some(&Value::Bool(true));
        Ok(Exited {
            code,
            is_out_of_memory: code != 0 && self.inspect().await.is_ok_and(is_killed),
        })
    }

    pub(super) async fn is_gone(&self) -> bool {
        matches!(self.inspect().await, Err(Error::Refused(StatusCode::NOT_FOUND, _)))
    }

    async fn inspect(&self) -> Result<Value, Error> {
        self.api.get(format!("{}/json", self.path)).await
    }

    async fn post(&self, what: &str) -> Result<Answer, Error> {
        self.api.open(Request::post(format!("{}/{what}", self.path)), String::new()).await
    }
}

/// The number is one of the engine's PID namespace, and may mean another process in ours.
fn first_process(container: &Value) -> Option<Stat> {
    let pid = number(container, "/State/Pid").filter(|pid: &i32| *pid > 1)?;
    let found = proc::stat(Pid::from_raw(pid)?)?;
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    cgroups.contains(text(container, "/Id").filter(|id| !id.is_empty())?).then_some(found)
}

/// The output of a container, and where it goes.
pub(super) struct Attached {
    answer: Answer,
    pipes: [Sender; 2],
}

impl Attached {
    /// Copies no faster than the pipes take it, until the `first` process has ended. Then the rest is read
    /// at once: Docker drops what is not out two seconds later, and tells of the end only after that.
    pub(super) async fn copy(self, first: Option<Stat>) {
        let Self { mut answer, mut pipes } = self;
        let mut ended = std::pin::pin!(end_of(first));
        let (mut bytes, mut rest, mut has_ended) = (Vec::new(), Vec::new(), false);
        while !has_ended && answer.read(&mut bytes).await.unwrap_or(false) {
            let mut writing = std::pin::pin!(write(&mut bytes, &mut pipes));
            tokio::select! {
                () = &mut writing => {}
                () = &mut ended => {
                    has_ended = true;
                    let reading = async { while answer.read(&mut rest).await.unwrap_or(false) {} };
                    tokio::join!(reading, writing);
                }
            }
        }
        bytes.append(&mut rest);
        write(&mut bytes, &mut pipes).await;
    }
}

/// Waits for the end of a process; for ever if there is none to be seen.
async fn end_of(process: Option<Stat>) {
    let held = process.and_then(|process| pidfd_open(process.pid, PidfdFlags::empty()).ok());
    match held.and_then(|held| watched(held).ok()) {
        Some(held) => drop(held.readable().await),
        None => std::future::pending().await,
    }
}

/// Takes the whole frames out of `bytes`: which stream, three zeros, the length, the text.
async fn write(bytes: &mut Vec<u8>, [out, err]: &mut [Sender; 2]) {
    let mut rest = bytes.as_slice();
    while let Some((&[stream, _, _, _, ref length @ ..], after)) = rest.split_first_chunk::<8>()
        && let Ok(length) = usize::try_from(u32::from_be_bytes(*length))
        && let Some((frame, after)) = after.split_at_checked(length)
    {
        let pipe = if stream == 1 { &mut *out } else { &mut *err };
        // Nobody reads it when the lease is lost.
        pipe.write_all(frame).await.ok();
        rest = after;
    }
    bytes.drain(..bytes.len() - rest.len());
}
