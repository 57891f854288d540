//! Runs a scenario: applies its commands to a state and records the output.

use std::fmt::Write as _;

use stint_core::{Level, Parts, State, Timestamp, invariant};

use super::parse::{self, Step};
use super::print::{Names, parameters, spec};

/// Returns the scenario with its actual output. An error names the invalid line.
pub(crate) fn actual(written: &str) -> Result<String, String> {
    // A scenario that raises the level itself starts at the first one.
    let has_upgrade = written.lines().any(|line| line == "upgrade");
    let level = if has_upgrade { Level::FIRST } else { Level::NEWEST };
    let state = State::from_parts(Parts { level, ..Parts::default() })
        .map_err(|violation| violation.to_string())?;
    let mut runner = Runner { state, ..Runner::default() };
    let mut text = String::new();
    let mut is_answer = false;
    for (number, line) in (1..).zip(written.lines()) {
        if is_answer && !line.is_empty() {
            continue;
        }
        is_answer = line == "----";
        text.push_str(line);
        text.push('\n');
        if is_answer {
            text.push_str(&std::mem::take(&mut runner.answers));
        } else if !line.is_empty() && !line.starts_with('#') {
            runner.run_line(line).map_err(|error| format!("line {number}: {error}"))?;
        }
    }
    if runner.answers.is_empty() { Ok(text) } else { Err("the last block has no ----".to_owned()) }
}

#[derive(Default)]
struct Runner {
    state: State,
    now_ms: u64,
    names: Names,
    answers: String,
}

impl Runner {
    fn run_line(&mut self, line: &str) -> Result<(), String> {
        match parse::line(line, &self.state, &mut self.names)? {
            Step::After(ms) => self.now_ms += ms,
            Step::Back(ms) => self.now_ms -= ms,
            Step::Show => self.answers.push_str(&self.names.state(&self.state)),
            Step::Entry(command) => {
                let outcome = self.state.apply(Timestamp::from_ms(self.now_ms), command);
                invariant::check(&self.state).map_err(|violation| violation.to_string())?;
                self.answers.push_str(&self.names.outcome(&outcome));
            }
            Step::Why(job) => {
                let job = self.state.job(job).ok_or("no such job is live")?;
                let reason = self.state.why_waiting(job);
                let reason = reason.map_or("it does not".to_owned(), |reason| reason.to_string());
                writeln!(self.answers, "{reason}").map_err(|error| error.to_string())?;
            }
            Step::Spec(job) => {
                let job = self.state.job(job).ok_or("no such job is live")?;
                writeln!(self.answers, "{}", spec(job)).map_err(|error| error.to_string())?;
            }
            Step::Parameters(job) => {
                let job = self.state.job(job).ok_or("no such job is live")?;
                let parameters = parameters(job.spec.parameters.as_ref());
                writeln!(self.answers, "{parameters}").map_err(|error| error.to_string())?;
            }
            Step::Deadline => {
                let at = self.state.next_deadline().map_or("none".to_owned(), Names::time);
                writeln!(self.answers, "{at}").map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }
}
