//! The current configuration and recent log lines of this process, for the diagnostics that administrators
//! can request.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::limits::{LOG_BYTES_KEPT, LOG_LINE_BYTES_MAX, LOG_LINES_KEPT};

/// A bounded buffer of recent log lines, and the configuration as text.
#[derive(Debug, Default)]
pub struct ProcessInfo {
    lines: Mutex<Lines>,
    configuration: Mutex<String>,
}

#[derive(Debug, Default)]
struct Lines {
    latest: VecDeque<Box<str>>,
    bytes: usize,
    forgotten: u64,
}

impl ProcessInfo {
    /// Appends log output, and drops the oldest lines beyond the limits.
    pub fn logged(&self, text: &str) {
        let mut lines = self.lines.lock();
        for line in text.lines() {
            let line = truncate(line, LOG_LINE_BYTES_MAX);
            lines.bytes += line.len();
            lines.latest.push_back(line.into());
        }
        while lines.latest.len() > LOG_LINES_KEPT || lines.bytes > LOG_BYTES_KEPT {
            let Some(line) = lines.latest.pop_front() else { break };
            lines.bytes -= line.len();
            lines.forgotten += 1;
        }
    }

    /// Stores the current configuration, which must not contain secrets.
    pub fn configured(&self, text: String) {
        *self.configuration.lock() = text;
    }

    /// Returns the buffered lines, oldest first, and the number of dropped ones.
    pub(crate) fn lines(&self) -> (Vec<String>, u64) {
        let lines = self.lines.lock();
        (lines.latest.iter().map(ToString::to_string).collect(), lines.forgotten)
    }

    pub(crate) fn configuration(&self) -> String {
        self.configuration.lock().clone()
    }
}

/// Truncates a string to at most `bytes_max` bytes, at a character boundary.
pub(crate) fn truncate(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_recent_log_lines_and_counts_dropped_ones() {
        let process_info = ProcessInfo::default();
        for number in 0..LOG_LINES_KEPT + 10 {
            process_info.logged(&format!("line {number}\n"));
        }
        let (lines, forgotten) = process_info.lines();
        assert_eq!((lines.len(), forgotten), (LOG_LINES_KEPT, 10));
        assert_eq!(lines.first().map(String::as_str), Some("line 10"));

        let long = "é".repeat(LOG_LINE_BYTES_MAX);
        for _ in 0..LOG_LINES_KEPT {
            process_info.logged(&long);
        }
        let (lines, _) = process_info.lines();
        assert!(lines.iter().all(|line| line.len() <= LOG_LINE_BYTES_MAX));
        let bytes: usize = lines.iter().map(String::len).sum();
        assert!(bytes <= LOG_BYTES_KEPT && bytes + LOG_LINE_BYTES_MAX > LOG_BYTES_KEPT, "{bytes}");
    }
}
