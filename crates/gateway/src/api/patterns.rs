//! Whether parameters match the patterns that their action has for them, as far as this replica knows.
//!
//! The log decides on all other rules: what a pattern means is a matter of the build of a replica, and in
//! the log all replicas have to come to the same.

use std::collections::BTreeMap;

use regex_lite::{Regex, RegexBuilder};
use stint_consensus::Replica;
use stint_core::JobSpec;

use super::ApiError;
use crate::limits::PATTERN_PROGRAM_BYTES_MAX;

/// The patterns of the actions of one request, each compiled once however many jobs it has.
#[derive(Default)]
pub(super) struct Patterns(BTreeMap<String, Vec<Pattern>>);

struct Pattern {
    parameter: String,
    text: String,
    whole: Regex,
}

impl Patterns {
    pub(super) fn check(&mut self, replica: &Replica, spec: &JobSpec) -> Result<(), ApiError> {
        let (action, Some(parameters)) = (&spec.action, &spec.parameters) else { return Ok(()) };
        if !self.0.contains_key(action) {
            self.0.insert(action.clone(), compiled(replica, action));
        }
        for Pattern { parameter, text, whole } in self.0.get(action).into_iter().flatten() {
            if parameters.get(parameter).is_some_and(|value| !whole.is_match(value)) {
                let problem = format!(
                    "it does not match {text}, the pattern that action \"{action}\" declares"
                );
                return Err(ApiError::meaningless(format!("parameters.{parameter}"), problem));
            }
        }
        Ok(())
    }
}

/// A pattern that this build does not understand is left to the worker that declares it.
fn compiled(replica: &Replica, action: &str) -> Vec<Pattern> {
    let texts: Vec<_> = replica.with_state(|state| {
        let all = state.offer(action).into_iter().flat_map(|offer| &offer.declarations.parameters);
        all.filter_map(|(name, one)| Some((one.pattern.clone()?, name.clone()))).collect()
    });
    let compile = |(text, parameter)| {
        let mut whole = RegexBuilder::new(&format!(r"\A(?:{text})\z"));
        let whole = whole.size_limit(PATTERN_PROGRAM_BYTES_MAX).build().ok()?;
        Some(Pattern { parameter, text, whole })
    };
    texts.into_iter().filter_map(compile).collect()
}
