//! Parses the resource counters of a cgroup. Those of missing controllers are zero.

use crate::wire::Usage;

/// Parses the counters in a cgroup's files. `read` returns an empty string for a missing file.
pub(super) fn parse(is_unified: bool, read: impl Fn(&str) -> String) -> Usage {
    let number = |file: &str| read(file).trim().parse::<u64>().unwrap_or(0);
    if !is_unified {
        return Usage {
            peak_memory_bytes: number("memory.max_usage_in_bytes"),
            ..Usage::default()
        };
    }
    let io = read("io.stat");
    Usage {
        cpu_us: value(&read("cpu.stat"), "usage_usec"),
        peak_memory_bytes: number("memory.peak"),
        read_bytes: busiest_device(&io, "rbytes="),
        written_bytes: busiest_device(&io, "wbytes="),
    }
}

/// Returns the number after `name` at the start of a line, or 0.
pub(crate) fn value(text: &str, name: &str) -> u64 {
    let rest = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    rest.split_ascii_whitespace().next().and_then(|word| word.parse().ok()).unwrap_or(0)
}

/// Returns the largest counter of any device in `io.stat`. A sum would count the bytes of a logical volume again for
/// the disk below it.
fn busiest_device(text: &str, key: &str) -> u64 {
    let counters = text.split_ascii_whitespace().filter_map(|word| word.strip_prefix(key));
    counters.filter_map(|counter| counter.parse().ok()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_found_by_name() {
        let io = "rchar: 9\nread_bytes: 4096\nwrite_bytes: 512\ncancelled_write_bytes: 7\n";
        assert_eq!([value(io, "write_bytes:"), value(io, "VmHWM:")], [512, 0]);
        assert_eq!(value("VmHWM:\t    1764 kB\n", "VmHWM:"), 1_764);
        let devices = "253:0 rbytes=10 wbytes=30 dbytes=99\n8:0 rbytes=12 wbytes=30 dbytes=99\n";
        assert_eq!(["rbytes=", "wbytes="].map(|key| busiest_device(devices, key)), [12, 30]);
    }

    /// A `cpu.stat` as it is without the `cpu` controller.
    const CPU: (&str, &str) =
        ("cpu.stat", "usage_usec 2500123\nuser_usec 2000100\nsystem_usec 500023\n");

    fn parse_files(is_unified: bool, files: &[(&str, &str)]) -> Usage {
        parse(is_unified, |name| {
            let file = files.iter().find(|(known, _)| *known == name);
            file.map_or("", |(_, text)| text).to_owned()
        })
    }

    #[test]
    fn cgroup_v2_counters_are_read() {
        let cpu =
            format!("{}nr_periods 9\nnr_throttled 8\nthrottled_usec 7\nburst_usec 6\n", CPU.1);
        // Devices are in no order, one without traffic has no counters, and I/O policies append their own.
        let io = "7:1 \n\
            259:0 rbytes=8192 wbytes=6000000000 rios=2 wios=70 dbytes=9000000000 dios=1 cost.usage=5\n\
            8:32 rbytes=65536 wbytes=512 rios=16 wios=1 dbytes=0 dios=0\n";
        let files = [
            ("cpu.stat", cpu.as_str()),
            ("memory.current", "4096\n"),
            ("memory.peak", "5368709120\n"),
            ("io.stat", io),
        ];
        let expected = Usage {
            cpu_us: 2_500_123,
            peak_memory_bytes: 5 << 30,
            read_bytes: 65_536,
            written_bytes: 6_000_000_000,
        };
        assert_eq!(parse_files(true, &files), expected);
    }

    #[test]
    fn a_cgroup_without_controllers_has_only_cpu_time() {
        assert_eq!(parse_files(true, &[CPU]), Usage { cpu_us: 2_500_123, ..Usage::default() });
    }

    #[test]
    fn a_cgroup_v1_has_only_peak_memory() {
        let files = [("memory.max_usage_in_bytes", "8192\n"), ("cpu.stat", "nr_periods 9\n")];
        assert_eq!(
            parse_files(false, &files),
            Usage { peak_memory_bytes: 8_192, ..Usage::default() }
        );
    }
}
