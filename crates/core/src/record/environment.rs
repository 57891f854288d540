//! Maps job parameters to environment variables, and checks that a process can receive them.

use std::collections::BTreeMap;

use crate::record::bounds::count;
use crate::record::limits::{PARAMETER_BYTES_MAX, VARIABLE_BYTES_MAX};
use crate::record::{InvalidParameter, Mismatch, ParameterProblem, Parameters};

/// Returns the name of the environment variable for a parameter.
pub fn variable_name(parameter: &str) -> String {
    let plain = |c: char| {
        let c = c.to_ascii_uppercase();
        if c.is_ascii_uppercase() || c.is_ascii_digit() { c } else { '_' }
    };
    format!("STINT_PARAM_{}", parameter.chars().map(plain).collect::<String>())
}

/// Checks that all parameters can be passed as environment variables.
///
/// # Errors
/// Returns the first parameter that contains NUL, is too long, or collides with another.
pub fn check_environment(parameters: &Parameters) -> Result<(), Mismatch> {
    unpassable_parameter(parameters, false).map_or(Ok(()), |invalid| Err(invalid.into()))
}

/// Like [`check_environment`], for an action that may have large values.
///
/// # Errors
/// Returns the first parameter that contains NUL or collides with another.
pub fn check_large_environment(parameters: &Parameters) -> Result<(), Mismatch> {
    unpassable_parameter(parameters, true).map_or(Ok(()), |invalid| Err(invalid.into()))
}

/// Checks whether parameters are small enough for environment variables. Large values are otherwise passed in a file.
pub fn fits_environment(parameters: &Parameters) -> bool {
    parameters.bytes() <= count(PARAMETER_BYTES_MAX)
        && unpassable_parameter(parameters, false).is_none()
}

pub(crate) fn unpassable_parameter(
    parameters: &Parameters,
    may_be_large: bool,
) -> Option<InvalidParameter<'_>> {
    if parameters.iter().all(is_plain) {
        return None;
    }
    let mut variables = BTreeMap::new();
    for (name, value) in parameters {
        let variable = variable_name(name);
        // Allow for the `=` and the terminating NUL.
        let most = VARIABLE_BYTES_MAX.saturating_sub(variable.len() + 2);
        let problem = if value.contains('\0') {
            ParameterProblem::HasNul
        } else if value.len() > most && !may_be_large {
            ParameterProblem::TooLongForProcess { bytes: value.len(), most }
        } else if let Some(other) = variables.insert(variable.clone(), name) {
            ParameterProblem::SameVariable { other, variable }
        } else {
            continue;
        };
        return Some(InvalidParameter { name, problem });
    }
    None
}

/// Recognizes the common case without allocating. Two such names never map to the same variable.
fn is_plain((name, value): (&str, &str)) -> bool {
    name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && name.len() + value.len() < VARIABLE_BYTES_MAX / 2
        && !value.contains('\0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpassable_parameters_are_rejected_with_a_reason() {
        let most = VARIABLE_BYTES_MAX - "STINT_PARAM_D=".len() - 1;
        for (parameters, problem) in [
            (vec![("d", "x".repeat(most))], None),
            (vec![("d", "x".repeat(most + 1))], Some(("d", "131058 bytes"))),
            (vec![("a", "1".to_owned()), ("b", "a\0b".to_owned())], Some(("b", "a NUL"))),
            (
                vec![("a-b", String::new()), ("a_b", String::new())],
                Some(("a_b", "and \"a-b\" would both be the variable STINT_PARAM_A_B")),
            ),
        ] {
            let parameters: Parameters =
                parameters.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
            let error = check_environment(&parameters).err();
            let is_right = match (&error, problem) {
                (Some(error), Some((name, part))) => {
                    error.parameter == name && error.problem.contains(part)
                }
                (error, problem) => error.is_none() && problem.is_none(),
            };
            assert!(is_right, "{error:?}");
        }
    }
}
