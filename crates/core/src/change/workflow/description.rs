//! Describes why the parameters of a step or item are invalid.
//!
//! The description is stored in the job's record and in notifications, so it is part of the stored format, and changing
//! it needs a new feature level. It is therefore never taken from the message of a refusal, which any release may reword.

use crate::record::bounds::count;
use crate::record::{
    BUILT_IN_ACTIONS, InvalidParameter, JobSpec, ParameterProblem, Parameters, limits,
    unpassable_parameter,
};
use crate::state::State;

/// Validates parameters like those of a submission, and describes the first problem.
pub(super) fn of_invalid_parameters(state: &State, spec: &JobSpec) -> Option<String> {
    let none = Parameters::new();
    let parameters = spec.parameters.as_ref().unwrap_or(&none);
    let longest = parameters.keys().map(str::len).max().unwrap_or(0);
    let sizes = [
        ("number of parameters", count(parameters.len()), limits::PARAMETERS_MAX),
        ("bytes of parameters", parameters.bytes(), limits::PARAMETER_BYTES_MAX),
        ("length of a parameter name", count(longest), limits::NAME_BYTES_MAX),
    ];
    if let Some((what, got, limit)) = sizes.into_iter().find(|(_, got, limit)| *got > count(*limit))
    {
        return Some(format!("{what}: {got} exceeds the limit of {limit}"));
    }
    let action = spec.action.as_str();
    let declared =
        state.offer(action).and_then(|offer| offer.declarations.invalid_parameter(parameters));
    let has_process = !BUILT_IN_ACTIONS.contains(&action);
    let InvalidParameter { name, problem } =
        declared.or_else(|| has_process.then(|| unpassable_parameter(parameters)).flatten())?;
    Some(format!("action \"{action}\": the parameter {name:?} {}", phrase(problem)))
}

fn phrase(problem: ParameterProblem<'_>) -> String {
    match problem {
        ParameterProblem::Missing => "is missing".to_owned(),
        ParameterProblem::Undeclared => "is not declared by this action".to_owned(),
        ParameterProblem::TooLong { bytes, most } => format!("has {bytes} bytes, more than {most}"),
        ParameterProblem::NotInteger => "is not an integer".to_owned(),
        ParameterProblem::TooSmall { number, minimum } => {
            format!("is {number}, less than {minimum}")
        }
        ParameterProblem::TooLarge { number, maximum } => {
            format!("is {number}, more than {maximum}")
        }
        ParameterProblem::NotAllowed { values } => format!("must be one of {}", values.join(", ")),
        ParameterProblem::HasNul => {
            "contains a NUL byte, which cannot be passed to a process".to_owned()
        }
        ParameterProblem::TooLongForProcess { bytes, most } => format!(
            "has {bytes} bytes, but at most {most} can be passed to a process: store it in a file or another \
             place that the process can read"
        ),
        ParameterProblem::SameVariable { other, variable } => {
            format!("and {other:?} would both be the variable {variable}: rename one of them")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_phrases_are_those_of_level_6() {
        let (values, variable) = (["a".to_owned(), "b".to_owned()], "V".to_owned());
        for (problem, stored) in [
            (ParameterProblem::Missing, "is missing"),
            (ParameterProblem::Undeclared, "is not declared by this action"),
            (ParameterProblem::TooLong { bytes: 2, most: 1 }, "has 2 bytes, more than 1"),
            (ParameterProblem::NotInteger, "is not an integer"),
            (ParameterProblem::TooSmall { number: 1, minimum: 2 }, "is 1, less than 2"),
            (ParameterProblem::TooLarge { number: 2, maximum: 1 }, "is 2, more than 1"),
            (ParameterProblem::NotAllowed { values: &values }, "must be one of a, b"),
            (ParameterProblem::HasNul, "contains a NUL byte, which cannot be passed to a process"),
            (
                ParameterProblem::TooLongForProcess { bytes: 2, most: 1 },
                "has 2 bytes, but at most 1 can be passed to a process: store it in a file or another place that \
                 the process can read",
            ),
            (
                ParameterProblem::SameVariable { other: "v", variable },
                "and \"v\" would both be the variable V: rename one of them",
            ),
        ] {
            assert_eq!(phrase(problem), stored);
        }
    }
}
