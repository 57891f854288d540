//! Checks job parameters against their action's regular expressions, using local state.
//!
//! The state machine checks all other parameter rules. It cannot check patterns, because their meaning may
//! differ between builds and all replicas must reach the same result.

use std::collections::BTreeMap;

use regex_lite::{Regex, RegexBuilder};
use stint_consensus::Replica;
use stint_core::JobSpec;

use super::ApiError;
use crate::limits::PATTERN_PROGRAM_BYTES_MAX;

/// A per-request cache of compiled patterns, by action.
#[derive(Default)]
pub(super) struct Patterns(BTreeMap<String, Vec<Pattern>>);

struct Pattern {
    parameter: String,
    text: String,
    whole: Regex,
}

impl Patterns {
    pub(super) fn check(&mut self, replica: &Replica, spec: &JobSpec) -> Result<(), ApiError> {
        let (action, Some(parameters)) = (spec.action.as_str(), &spec.parameters) else {
            return Ok(());
        };
        if !self.0.contains_key(action) {
            self.0.insert(action.to_owned(), compiled(replica, action));
        }
        for Pattern { parameter, text, whole: anchored } in self.0.get(action).into_iter().flatten()
        {
            if parameters.get(parameter).is_some_and(|value| !anchored.is_match(value)) {
                let problem = format!(
                    "it does not match {text}, the pattern that action \"{action}\" declares"
                );
                return Err(ApiError::invalid_value(format!("parameters.{parameter}"), problem));
            }
        }
        Ok(())
    }
}

/// Compiles an action's patterns. One that this build cannot compile is left for the worker to check.
fn compiled(replica: &Replica, action: &str) -> Vec<Pattern> {
    let texts: Vec<_> = replica.with_state(|state| {
        let all = state.offer(action).into_iter().flat_map(|offer| &offer.declarations.parameters);
        all.filter_map(|(name, one)| Some((one.pattern.clone()?, name.clone()))).collect()
    });
    let compile = |(text, parameter)| {
        let mut anchored = RegexBuilder::new(&format!(r"\A(?:{text})\z"));
        let anchored = anchored.size_limit(PATTERN_PROGRAM_BYTES_MAX).build().ok()?;
        Some(Pattern { parameter, text, whole: anchored })
    };
    texts.into_iter().filter_map(compile).collect()
}
