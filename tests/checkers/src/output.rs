//! Checks job output. Lines in the log are numbered from 0, each run's lines are in order with no gaps, and
//! at the end every member returns the lines in the log. If the log was not observed, all readers of a job
//! must have received the same lines, numbered from 0. The recorder must decompress the lines.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Event, JobId, Stream};

use crate::History;

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let mut logged = logged_lines(history, &mut violations);
    let notes = notes(history);
    for (job, lines) in &logged {
        let mut next: BTreeMap<&str, u64> = BTreeMap::new();
        // A full disk may cost a run the lines before its last ones, and a note then says so.
        let mut gaps = lines.iter().filter(|line| line.ends_with("last lines was dropped")).count();
        for line in lines.iter().filter(|line| !notes.contains(*line)) {
            let Some((lease, number)) = line.split_once(' ') else {
                violations.push(format!("job {job} has a malformed line {line:?}"));
                continue;
            };
            let expected_number = next.entry(lease).or_default();
            if let Some(later) =
                number.parse().ok().filter(|n: &u64| gaps > 0 && *n > *expected_number)
            {
                (*expected_number, gaps) = (later, gaps - 1);
            } else if number.parse() != Ok(*expected_number) {
                violations.push(format!(
                    "job {job} has {line:?}, expected line number {expected_number}"
                ));
            }
            *expected_number += 1;
        }
    }
    for final_job in &history.final_jobs {
        let Some(lines) = &final_job.lines else { continue };
        if history.is_from_watch && !logged.contains_key(&final_job.job) {
            logged.insert(final_job.job, lines.iter().map(|(_, line)| line.as_str()).collect());
        }
        let expected = (0..).zip(logged.get(&final_job.job).into_iter().flatten().copied());
        if !expected.eq(lines.iter().map(|(number, line)| (*number, line.as_str()))) {
            violations.push(format!(
                "{} has different lines for job {}: {lines:?}",
                final_job.host, final_job.job
            ));
        }
    }
    violations
}

/// Returns the lines that stint has added itself, which have no number.
fn notes(history: &History) -> BTreeSet<&str> {
    let batches = history.events().filter_map(|(_, _, event)| {
        if let Event::LinesAppended { lines, .. } = event { lines.as_plain() } else { None }
    });
    let notes = batches.flatten().filter(|line| line.stream == Stream::Note);
    notes.map(|line| line.text.as_str()).collect()
}

fn logged_lines<'a>(
    history: &'a History,
    violations: &mut Vec<String>,
) -> BTreeMap<JobId, Vec<&'a str>> {
    let mut logged: BTreeMap<JobId, Vec<&str>> = BTreeMap::new();
    for (index, _, event) in history.events() {
        let Event::LinesAppended { job, first, lines } = event else { continue };
        let job_lines = logged.entry(job.id).or_default();
        let count = u64::try_from(job_lines.len()).unwrap_or(u64::MAX);
        if *first != count {
            violations
                .push(format!("entry {index}: job {} has {count} lines, then {first}", job.id));
        }
        job_lines.extend(lines.as_plain().into_iter().flatten().map(|line| line.text.as_str()));
        if job.extra().line_count != u64::try_from(job_lines.len()).unwrap_or(u64::MAX) {
            violations.push(format!(
                "entry {index}: job {} has wrong line count {}",
                job.id,
                job.extra().line_count
            ));
        }
    }
    logged
}
