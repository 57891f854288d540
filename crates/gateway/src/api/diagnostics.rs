//! Collects a replica's diagnostics for troubleshooting.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::path::Path;

use stint_proto::v0;
use tokio::runtime::Handle;

use super::{Api, ApiError, Caller};
use crate::VERSION;
use crate::config::process_info::truncate;
use crate::limits::{HOST_FILE_BYTES_MAX, PAGE_TEXT_BYTES_MAX, THREADS_SHOWN};
use crate::parse::timestamp;

/// The kernel files to include. None of them contains process arguments or environment variables.
const FILES: &[(&str, &str)] = &[
    ("cgroup", "/proc/self/cgroup"),
    ("io", "/proc/self/io"),
    ("kernel", "/proc/version"),
    ("limits", "/proc/self/limits"),
    ("load", "/proc/loadavg"),
    ("memory", "/proc/meminfo"),
    ("pressure-cpu", "/proc/pressure/cpu"),
    ("pressure-io", "/proc/pressure/io"),
    ("pressure-memory", "/proc/pressure/memory"),
    ("process", "/proc/self/status"),
    ("uptime", "/proc/uptime"),
];

impl Api {
    /// Collects whatever is readable. Only the readiness check depends on other replicas. The result has no
    /// secrets and no job parameters.
    pub(crate) async fn diagnostics(
        &self,
        caller: &Caller,
    ) -> Result<v0::DiagnosticsResponse, ApiError> {
        let _slot = self.acquire_page_slot(caller).await?;
        let readiness = match self.readiness().await {
            Ok(()) => "ready".to_owned(),
            Err(reason) => reason,
        };
        // Reading /proc needs no disk, but there is one file for each of many threads.
        let reading = tokio::task::spawn_blocking(host_info).await;
        let mut machine = reading.unwrap_or_default();
        let runtime = Handle::current().metrics();
        machine.insert(
            "runtime".to_owned(),
            format!(
                "{} threads, {} live tasks, {} queued tasks\n",
                runtime.num_workers(),
                runtime.num_alive_tasks(),
                runtime.global_queue_depth()
            ),
        );
        let (log, log_lines_before) = self.process_info.lines();
        Ok(v0::DiagnosticsResponse {
            replica: self.replica.id().to_string(),
            version: VERSION.to_owned(),
            at: Some(timestamp(self.replica.now())),
            readiness,
            configuration: truncate(&self.process_info.configuration(), PAGE_TEXT_BYTES_MAX)
                .to_owned(),
            log,
            log_lines_before,
            metrics: truncate(&self.metrics_text().await, PAGE_TEXT_BYTES_MAX).to_owned(),
            machine,
        })
    }
}

fn host_info() -> BTreeMap<String, String> {
    let read =
        |(name, path): &(&str, &str)| Some(((*name).to_owned(), read_start(Path::new(path))?));
    let mut all: BTreeMap<_, _> = FILES.iter().filter_map(read).collect();
    all.insert("threads".to_owned(), threads());
    all
}

/// Reads the start of a file. Returns `None` if it is missing or unreadable.
fn read_start(path: &Path) -> Option<String> {
    let mut text = String::new();
    let file = fs::File::open(path).ok()?;
    file.take(HOST_FILE_BYTES_MAX).read_to_string(&mut text).ok()?;
    Some(text)
}

/// Lists this process's threads with name, state, and clock ticks in user and kernel mode.
fn threads() -> String {
    let tasks = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let mut all: Vec<_> = tasks
        .take(THREADS_SHOWN)
        .filter_map(|task| {
            let stat = read_start(&task.path().join("stat"))?;
            // The name is in parentheses and may contain spaces.
            let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
            let fields: Vec<_> = rest.split_whitespace().collect();
            let (state, user, system) = (fields.first()?, fields.get(11)?, fields.get(12)?);
            Some(format!("{name} {state} {user} {system}\n"))
        })
        .collect();
    all.sort();
    all.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_info_omits_arguments_and_environment() {
        let machine = host_info();
        assert!(machine["process"].contains("VmRSS"), "{machine:?}");
        assert!(machine["threads"].lines().count() >= 2, "{machine:?}");
        let path = std::env::var("PATH").unwrap_or_else(|_| "no such variable".to_owned());
        for (name, text) in &machine {
            assert!(!text.contains(&path), "{name}: {text}");
        }
        let bytes: usize = machine.values().map(String::len).sum();
        assert!(bytes < 512 * 1024, "{bytes} bytes");
    }
}
