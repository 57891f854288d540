//! Validates parameter declarations, and checks a job's parameters against them.
//!
//! The state machine checks every rule except patterns when a job is submitted. All rules are checked again
//! before the job starts, because they may have changed since.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use regex_lite::{Regex, RegexBuilder};
use stint_core::{Declaration, Declarations, Parameters};

use crate::limits::{PATTERN_BYTES_MAX, PATTERN_PROGRAM_BYTES_MAX};

/// Checks that the declarations are valid and consistent.
pub(crate) fn check(declarations: &Declarations) -> Result<(), String> {
    declarations.parameters.iter().try_for_each(|(name, declared)| {
        check_declaration(declared).map_err(|why| format_problem(name, &why))
    })
}

/// Validates a job's parameters against the declarations, including patterns.
///
/// # Errors
/// Returns a message that describes the first invalid parameter.
pub fn validate_parameters(declarations: Declarations, given: &Parameters) -> Result<(), String> {
    Rules::from(declarations).check(given)
}

/// A parameter validator for one action. It caches compiled patterns, because compiling costs far more than
/// matching.
pub(crate) struct Rules {
    declarations: Declarations,
    /// The patterns compiled so far, by source text.
    patterns: BTreeMap<String, Regex>,
}

impl From<Declarations> for Rules {
    fn from(declarations: Declarations) -> Self {
        Self { declarations, patterns: BTreeMap::new() }
    }
}

impl Rules {
    /// Validates one job's parameters.
    pub(crate) fn check(&mut self, given: &Parameters) -> Result<(), String> {
        let Self { declarations, patterns } = self;
        declarations
            .check(given, stint_core::Level::NEWEST)
            .map_err(|err| format_problem(&err.parameter, &err.problem))?;
        for (name, pattern, value) in declarations.patterns(given) {
            let read = match patterns.entry(pattern.to_owned()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(compile_anchored(pattern)?),
            };
            if !read.is_match(value) {
                return Err(format_problem(name, &format!("does not match {pattern}")));
            }
        }
        Ok(())
    }
}

fn format_problem(name: &str, problem: &str) -> String {
    format!("the parameter \"{name}\" {problem}")
}

fn check_declaration(declared: &Declaration) -> Result<(), String> {
    if let (Some(minimum), Some(maximum)) = (declared.minimum, declared.maximum)
        && minimum > maximum
    {
        return Err(format!("has a minimum ({minimum}) above its maximum ({maximum})"));
    }
    let pattern = declared.pattern.as_deref().map(compile_anchored).transpose()?;
    let Some(default) = &declared.default else { return Ok(()) };
    if declared.is_required {
        return Err("is required and has a default: remove one of the two".to_owned());
    }
    let default = &*stint_core::ScheduledTime::EXAMPLE.expand(default);
    declared.check(default).map_err(|why| format!("has a default that {why}"))?;
    match pattern {
        Some(pattern) if !pattern.is_match(default) => {
            Err("has a default that does not match its pattern".to_owned())
        }
        Some(_) | None => Ok(()),
    }
}

/// Compiles `pattern`, anchored so that it must match the entire value.
fn compile_anchored(pattern: &str) -> Result<Regex, String> {
    let err = |why: &dyn std::fmt::Display| {
        let shown: String = pattern.chars().take(64).collect();
        format!("has an invalid pattern {shown}: {why}")
    };
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(err(&format!("it has more than {PATTERN_BYTES_MAX} bytes")));
    }
    // Compile it alone first, because an invalid pattern such as `a)|(b` can become valid inside parentheses.
    Regex::new(pattern).map_err(|error| err(&error))?;
    RegexBuilder::new(&format!(r"\A(?:{pattern})\z"))
        .size_limit(PATTERN_PROGRAM_BYTES_MAX)
        .build()
        .map_err(|error| err(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn declared(name: &str, declaration: Declaration) -> Declarations {
        Declarations { parameters: [(name.to_owned(), declaration)].into(), is_closed: false }
    }

    fn pattern(text: &str) -> Declaration {
        Declaration { pattern: Some(text.to_owned()), ..Declaration::default() }
    }

    #[test]
    fn a_pattern_matches_the_whole_value() {
        for (text, value, fits) in [
            ("[a-z]+", "abc", true),
            ("[a-z]+", "abc1", false),
            ("[a-z]+", "abc\n", false),
            ("[a-z]+", "-abc", false),
            ("[a-z]+", "", false),
            ("a|b", "b", true),
            ("a|b", "xb", false),
            ("(?i)a", "A", true),
            ("grün", "grün", true),
            (".*", "a\nb", false),
        ] {
            let declarations = declared("v", pattern(text));
            assert_eq!(check(&declarations), Ok(()), "{text}");
            let given = [("v".to_owned(), value.to_owned())].into();
            assert_eq!(validate_parameters(declarations, &given).is_ok(), fits, "{text} {value:?}");
        }
    }

    #[test]
    fn pattern_matching_time_is_bounded() {
        // A backtracking engine would take exponential time on this.
        let declarations = declared("v", pattern("(a*)*b"));
        let given = [("v".to_owned(), "a".repeat(20_000))].into();
        assert!(validate_parameters(declarations, &given).is_err());
    }

    #[test]
    fn invalid_parameter_declarations_are_rejected() {
        let default = |text: &str, rest| Declaration { default: Some(text.to_owned()), ..rest };
        let number = Declaration { maximum: Some(9), ..Declaration::default() };
        let both = Declaration { is_required: true, ..default("1", Declaration::default()) };
        for (declaration, complaint) in [
            (pattern("("), "invalid pattern"),
            (pattern("a)|(b"), "invalid pattern"),
            (pattern("(?:a{1000}){1000}"), "invalid pattern"),
            (pattern(&"a".repeat(PATTERN_BYTES_MAX + 1)), "more than"),
            (
                Declaration { minimum: Some(10), ..number.clone() },
                "minimum (10) above its maximum (9)",
            ),
            (default("10", number), "has a default that is 10, more than 9"),
            (default("B", pattern("[a-z]")), "does not match its pattern"),
            (both, "is required and has a default"),
        ] {
            let error = check(&declared("v", declaration)).unwrap_err();
            assert!(error.contains("the parameter \"v\"") && error.contains(complaint), "{error}");
        }
    }
}
