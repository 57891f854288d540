//! Determines this process's memory limit and usage.

use std::fs;

use stint_consensus::Memory;

/// Uses the smallest of the host's memory, the cgroup limit and the configured limit.
pub(crate) fn of_this_process(configured_bytes: Option<u64>) -> Memory {
    let host = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let host = kib_of(&host, "MemTotal:").filter(|kib| *kib > 0);
    let all = [host.map(|kib| kib * 1024), stint_worker::memory_limit(), configured_bytes];
    let Some(limit_bytes) = all.into_iter().flatten().min() else { return Memory::default() };
    tracing::info!(limit_mib = limit_bytes >> 20, "memory limit");
    Memory::new(limit_bytes, used_bytes)
}

/// Returns anonymous and swapped memory. File-backed pages are excluded, because the kernel can reclaim them.
fn used_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = ["RssAnon:", "VmSwap:"].into_iter().filter_map(|name| kib_of(&status, name));
    kib.sum::<u64>() * 1024
}

fn kib_of(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.trim().strip_suffix("kB")?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_use_is_read_from_proc() {
        assert_eq!(kib_of("MemFree: 1 kB\nMemTotal:       16 kB\n", "MemTotal:"), Some(16));
        assert_eq!(kib_of("MemTotal: much\n", "MemTotal:"), None);
        // Other tests in this process allocate and free concurrently, so only check a lower bound.
        let own = vec![7_u8; 64 << 20];
        assert!(used_bytes() >= 64 << 20, "{} bytes are allocated", own.len());
    }
}
