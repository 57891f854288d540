//! The guardian process of a real replica's runs.

#![cfg(all_tests)]

use std::fs;

use super::output_lines;
use crate::support::guardians::guardians;
use crate::support::program::under_test;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.look]
command = ["sh", "-c", "grep -E 'VmHWM|RssAnon' /proc/$PPID/status"]

[actions.stay]
command = ["sleep", "600"]
"#;

/// Limit in KiB on a guardian's peak resident memory. It includes the mapped files that guardians lock in
/// memory and share, which are largest in debug builds.
const PEAK_KIB_MAX: u64 = 5 * 1024;
/// Limit in KiB on a guardian's anonymous memory.
const ANONYMOUS_KIB_MAX: u64 = 512;

#[test]
fn guardian_uses_under_half_a_mebibyte_of_private_memory() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    for _ in 0..5 {
        let id = cluster.run_job(0, r#"{"action":"look"}"#);
        let output = output_lines(&cluster, 0, &id);
        for (line, name, limit) in
            [(&output[0], "VmHWM:", PEAK_KIB_MAX), (&output[1], "RssAnon:", ANONYMOUS_KIB_MAX)]
        {
            let mut fields = line.split_ascii_whitespace();
            assert_eq!(fields.next(), Some(name), "{output:?}");
            let size = fields.next().and_then(|size| size.parse().ok());
            assert!(size.is_some_and(|size: u64| size < limit), "{output:?}");
        }
    }
    cluster.submit(0, r#"{"action":"stay"}"#);
    let guardian = wait_for("a guardian", || {
        let mut all = (0..3).flat_map(|i| guardians(cluster.pid(i)));
        all.find_map(|pid| fs::read_link(format!("/proc/{pid}/exe")).ok()).ok_or("none")
    });
    assert_eq!(guardian.display().to_string(), format!("{}-guardian", under_test().display()));
    for i in 0..cluster.replicas.len() {
        assert!(
            !cluster.log(i).contains("cannot use the guardian executable"),
            "{}",
            cluster.log_tail(i)
        );
    }
}
