//! Resource metering: CPU time of each replica and of this process, and bytes written by the replicas.
//! Replicas report their own usage, so they can be on any host.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_client::{Client, Code, v0};
use stint_console::print;
use tokio::time::Instant;

use crate::report::{Measurement, Row};

/// Reads resource usage from the replicas.
pub(crate) struct Meter {
    replicas: Vec<Client>,
}

/// Cumulative resource usage at one instant.
pub(crate) struct Reading {
    at: Instant,
    replicas: BTreeMap<String, ResourceUse>,
    own_cpu: Duration,
}

/// One replica's resource usage since it started.
#[derive(Debug, Clone, Copy, PartialEq)]
struct ResourceUse {
    cpu: Duration,
    /// `None` if the kernel does not report it.
    written: Option<u64>,
    /// Resident memory at the time of the reading.
    memory_bytes: Option<u64>,
}

impl Meter {
    /// Takes one client per replica.
    pub(crate) fn new(replicas: Vec<Client>) -> Self {
        Self { replicas }
    }

    /// Reads the usage of all replicas, omitting it if the caller lacks permission or a replica does not
    /// report it.
    pub(crate) async fn read(&self) -> anyhow::Result<Reading> {
        let mut replicas = BTreeMap::new();
        for client in &self.replicas {
            match client.diagnostics().await {
                Ok(diagnostics) => {
                    if let Some(usage) = ResourceUse::of(&diagnostics) {
                        replicas.insert(diagnostics.replica, usage);
                    }
                }
                Err(error) if matches!(error.code(), Some(Code::NotAuthorized)) => {
                    print::note(&format!("cannot measure the replicas' resource use: {error}"));
                    break;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Reading { at: Instant::now(), replicas, own_cpu: own_cpu() })
    }
}

/// Returns the CPU time of this process.
fn own_cpu() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

impl ResourceUse {
    /// Extracts the usage from a replica's diagnostics, if present.
    fn of(diagnostics: &v0::DiagnosticsResponse) -> Option<Self> {
        let line = |text: &str, name: &str| {
            let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
            Some(rest.trim().to_owned())
        };
        let seconds = line(&diagnostics.metrics, "process_cpu_seconds_total ")?.parse().ok()?;
        let written = diagnostics.machine.get("io").and_then(|io| line(io, "write_bytes:"));
        let memory = line(&diagnostics.metrics, "process_resident_memory_bytes ");
        Some(Self {
            memory_bytes: memory.and_then(|bytes| bytes.trim_end_matches(".0").parse().ok()),
            cpu: Duration::try_from_secs_f64(seconds).ok()?,
            written: written.and_then(|bytes| bytes.parse().ok()),
        })
    }

    /// Returns the usage between two readings, or `None` if the replica restarted.
    fn until(&self, after: &Self) -> Option<Self> {
        let cpu = after.cpu.checked_sub(self.cpu)?;
        let written = self.written.zip(after.written);
        let written = written.and_then(|(from, to)| to.checked_sub(from));
        Some(Self { cpu, written, ..*after })
    }
}

impl Reading {
    /// Returns the total resident memory of the replicas that report it.
    pub(crate) fn memory_bytes(&self) -> Option<u64> {
        self.replicas.values().filter_map(|usage| usage.memory_bytes).reduce(u64::saturating_add)
    }

    /// Returns the time between this reading and a later one.
    pub(crate) fn elapsed_until(&self, after: &Self) -> Duration {
        after.at.saturating_duration_since(self.at)
    }

    /// Returns the cost per operation, given `count` operations between this reading and a later one.
    pub(crate) fn cost_rows(&self, after: &Self, count: u64, operation: &str) -> Vec<Row> {
        let count = count.max(1);
        let cpu = |time: Duration| {
            let ns = time.as_nanos() / u128::from(count);
            Measurement::CpuTime(Duration::from_nanos(u64::try_from(ns).unwrap_or(u64::MAX)))
        };
        let mut rows = Vec::new();
        let (mut all, mut written, mut measured_replicas) = (Duration::ZERO, Some(0_u64), 0);
        for (id, before) in &self.replicas {
            let Some(usage) = after.replicas.get(id).and_then(|after| before.until(after)) else {
                continue;
            };
            measured_replicas += 1;
            all += usage.cpu;
            written = written.zip(usage.written).map(|(sum, one)| sum + one);
            let label = format!("CPU time of replica {id} per {operation}");
            rows.push(Row::new(format!("cpuOf{id}"), label, cpu(usage.cpu)));
        }
        if measured_replicas > 0 {
            let label = format!("total CPU time of {measured_replicas} replicas per {operation}");
            rows.push(Row::new("cpuOfReplicas", label, cpu(all)));
        }
        let label = format!("CPU time of the load generator per {operation}");
        let own_cpu = after.own_cpu.saturating_sub(self.own_cpu);
        rows.push(Row::new("cpuOfLoad", label, cpu(own_cpu)));
        if let Some(written) = written.filter(|_| measured_replicas > 0) {
            let label = format!("bytes written by {measured_replicas} replicas per {operation}");
            rows.push(Row::new("written", label, Measurement::Bytes(written / count)));
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fake_diagnostics(seconds: &str, written: &str) -> v0::DiagnosticsResponse {
        let metrics = format!(
            "# TYPE process_cpu_seconds counter\nprocess_cpu_seconds_total {seconds}\nother 3\n"
        );
        let io = format!("rchar: 7\nwchar: 8\nread_bytes: 0\nwrite_bytes: {written}\n");
        let machine = [("io".to_owned(), io)].into();
        v0::DiagnosticsResponse { metrics, machine, ..Default::default() }
    }

    fn reading(seconds: &str, written: &str, own_ms: u64) -> Reading {
        let usage =
            ResourceUse::of(&fake_diagnostics(seconds, written)).expect("complete diagnostics");
        let replicas = [("1".to_owned(), usage), ("2".to_owned(), usage)].into();
        Reading { at: Instant::now(), replicas, own_cpu: Duration::from_millis(own_ms) }
    }

    #[test]
    fn cost_is_divided_by_the_operation_count() {
        let (before, after) = (reading("1.5", "1000", 10), reading("2.5", "5000", 30));
        let rows = before.cost_rows(&after, 1_000, "job");
        let value = |name: &str| rows.iter().find(|row| row.name == name).expect("a row").value;
        assert_eq!(value("cpuOf1"), Measurement::CpuTime(Duration::from_millis(1)));
        assert_eq!(value("cpuOfReplicas"), Measurement::CpuTime(Duration::from_millis(2)));
        assert_eq!(value("cpuOfLoad"), Measurement::CpuTime(Duration::from_micros(20)));
        assert_eq!(value("written"), Measurement::Bytes(8));
    }

    #[test]
    fn restarted_replica_is_left_out() {
        let (before, after) = (reading("2.5", "5000", 0), reading("1.5", "1000", 0));
        let rows = before.cost_rows(&after, 1, "job");
        assert_eq!(rows.len(), 1, "{rows:?}");
        assert_eq!(ResourceUse::of(&v0::DiagnosticsResponse::default()), None);
    }
}
