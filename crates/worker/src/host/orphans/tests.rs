//! Tests of run records, and of finding the processes that they name.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use super::*;

const JOB: JobId = JobId::from_bytes([9; 16]);

fn run_id(lease: u64) -> RunId {
    RunId { lease: LeaseId(lease), job: JOB }
}

fn pid_of(child: &Child) -> Pid {
    Pid::from_child(child)
}

fn kill_all(records: &RunRecords) {
    let deadline = Instant::now() + std::time::Duration::from_secs(10);
    while records.kill_leftovers().unwrap() > 0 {
        assert!(Instant::now() < deadline, "leftover processes are still running");
        std::thread::yield_now();
    }
}

fn count_of(records: &RunRecords) -> usize {
    fs::read_dir(&records.dir).unwrap().count()
}

#[test]
fn a_recorded_process_group_is_killed() {
    let dir = tempfile::tempdir().unwrap();
    let records = RunRecords::open(dir.path()).unwrap();
    records.begin(run_id(1)).unwrap();
    // Neither process has the run ID, so only the group identifies them.
    let mut leader =
        Command::new("sh").args(["-c", "sleep 600 & wait"]).process_group(0).spawn().unwrap();
    records.record_leader(run_id(1), pid_of(&leader)).unwrap();
    kill_all(&records);
    assert_eq!(leader.wait().unwrap().code(), None);
    let group = pid_of(&leader).as_raw_nonzero().get();
    let alive = proc::all().unwrap().into_iter().filter(|p| p.group == group && !p.is_zombie);
    assert_eq!(alive.count(), 0);
    assert_eq!(count_of(&records), 0);
}

#[test]
fn an_escaped_process_is_found_by_its_run_id() {
    let dir = tempfile::tempdir().unwrap();
    let records = RunRecords::open(dir.path()).unwrap();
    records.begin(run_id(71)).unwrap();
    let file = dir.path().join("pid");
    let script = format!(
        "setsid sh -c 'echo $$ > {0}.new; mv {0}.new {0}; exec sleep 600' &",
        file.display()
    );
    let mut leader = Command::new("sh")
        .args(["-c", &script])
        .env("STINT_LEASE", "71")
        .env("STINT_JOB_ID", JOB.to_string())
        .process_group(0)
        .spawn()
        .unwrap();
    leader.wait().unwrap();
    while !file.exists() {
        std::thread::yield_now();
    }
    let escaped: i32 = fs::read_to_string(&file).unwrap().trim().parse().unwrap();
    kill_all(&records);
    let left = proc::stat(Pid::from_raw(escaped).unwrap()).filter(|stat| !stat.is_zombie);
    assert_eq!(left, None);
}

#[test]
fn a_reused_pid_is_not_killed() {
    let dir = tempfile::tempdir().unwrap();
    let records = RunRecords::open(dir.path()).unwrap();
    let mut other = Command::new("sleep").arg("600").process_group(0).spawn().unwrap();
    let pid = pid_of(&other).as_raw_nonzero();
    let started = proc::stat(pid_of(&other)).unwrap().started;
    for (lease, boot_id, started) in
        [(1, records.boot_id.as_str(), started - 1), (2, "an earlier boot", started)]
    {
        let text = format!("job {JOB}\nboot {boot_id}\nleader {pid} {started}\n");
        fs::write(records.path(LeaseId(lease)), text).unwrap();
    }
    assert_eq!(records.kill_leftovers().unwrap(), 0);
    assert_eq!(other.try_wait().unwrap(), None);
    assert_eq!(count_of(&records), 0);
    other.kill().unwrap();
    other.wait().unwrap();
}

#[test]
fn a_truncated_record_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let records = RunRecords::open(dir.path()).unwrap();
    fs::write(records.path(LeaseId(5)), "job 0909").unwrap();
    assert_eq!(records.kill_leftovers().unwrap(), 0);
    assert_eq!(count_of(&records), 0);
}
