//! Whether a process can be told the parameters of a job: each is a variable of its environment.

use std::collections::BTreeMap;

use crate::record::limits::VARIABLE_BYTES_MAX;
use crate::record::{Mismatch, Parameters};

/// The variable that tells a process this parameter.
pub fn variable_of(parameter: &str) -> String {
    let plain = |c: char| {
        let c = c.to_ascii_uppercase();
        if c.is_ascii_uppercase() || c.is_ascii_digit() { c } else { '_' }
    };
    format!("STINT_PARAM_{}", parameter.chars().map(plain).collect::<String>())
}

/// Whether there can be a process that is told these parameters.
///
/// # Errors
/// The parameter for which there cannot.
pub fn can_be_told(parameters: &Parameters) -> Result<(), Mismatch> {
    if parameters.iter().all(is_plain) {
        return Ok(());
    }
    let mut variables = BTreeMap::new();
    for (name, value) in parameters {
        let variable = variable_of(name);
        // The sign between them, and the NUL at the end.
        let most = VARIABLE_BYTES_MAX.saturating_sub(variable.len() + 2);
        let problem = if value.contains('\0') {
            "has a NUL in it, which no process can be told".to_owned()
        } else if value.len() > most {
            format!(
                "has {} bytes, and a process can be told {most}: put it into a file, or somewhere else \
                 from where the process fetches it",
                value.len()
            )
        } else if let Some(other) = variables.insert(variable.clone(), name) {
            format!("and {other:?} would both be the variable {variable}: rename one of them")
        } else {
            continue;
        };
        return Err(Mismatch { parameter: name.to_owned(), problem });
    }
    Ok(())
}

/// Whether it is as nearly all are, which is seen without allocating. No two such names are one variable.
fn is_plain((name, value): (&str, &str)) -> bool {
    name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && name.len() + value.len() < VARIABLE_BYTES_MAX / 2
        && !value.contains('\0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_no_process_can_be_told_is_named_with_the_reason() {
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
            let told = can_be_told(&parameters).err();
            let is_right = match (&told, problem) {
                (Some(told), Some((name, part))) => {
                    told.parameter == name && told.problem.contains(part)
                }
                (told, problem) => told.is_none() && problem.is_none(),
            };
            assert!(is_right, "{told:?}");
        }
    }
}
