//! Output of workflow runs.

use std::io;
use std::time::SystemTime;

use serde_json::{Value, json};
use stint_client::{Written, v0};
use stint_console::args::Output;
use stint_top::StepRow;

use super::{Error, Printer, line, plain, table, table_of, write};

/// Prints the steps of a run as a tree.
pub(crate) fn step_tree(rows: &[StepRow]) -> Result<(), Error> {
    let now = SystemTime::now();
    let cells = |row: &StepRow| {
        let took = row.took(now).map_or_else(|| "-".to_owned(), table::format_duration);
        [
            row.label.clone(),
            plain(&row.step.state),
            took,
            plain(&row.step.job_id),
            row.detail.clone(),
        ]
    };
    line(&table_of(&["step", "state", "took", "job", "detail"], rows.iter().map(cells)))
}

impl Printer {
    /// Prints an output line with the name of its step. It always ends the line, because another step may be next.
    pub(crate) fn step_line(self, step: &str, job: &str, log: &v0::LogLine) -> Result<(), Error> {
        self.labeled_line(step, json!({"step": step, "jobID": job}), log)
    }

    /// Prints an output line that a search has found, with the ID and the action of its job.
    pub(crate) fn found_line(self, job: &v0::Job, log: &v0::LogLine) -> Result<(), Error> {
        let label = format!("{} {}", job.id, job.action);
        self.labeled_line(&label, json!({"action": job.action, "jobID": job.id}), log)
    }

    fn labeled_line(self, label: &str, mut fields: Value, log: &v0::LogLine) -> Result<(), Error> {
        if self.0 == Output::Json {
            if let (Value::Object(all), Value::Object(own)) = (&mut fields, json!(log)) {
                all.extend(own);
            }
            return super::json(&fields);
        }
        let prefix = format!("{}{} | ", super::time_prefix(log), plain(label));
        let bytes = [prefix.as_bytes(), &Written::of(log).bytes, b"\n"].concat();
        Ok(write(io::stdout().lock(), &bytes)?)
    }
}

/// Prints the tries of a piece of work below another table, if it has several.
pub(crate) fn tries(tries: &[v0::JobTry]) -> Result<(), Error> {
    if tries.is_empty() { Ok(()) } else { line(&format!("\n{}", table::tries(tries))) }
}
