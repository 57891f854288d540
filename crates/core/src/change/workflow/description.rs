//! Describes why the parameters of a step or item are invalid.

use crate::record::bounds::count;
use crate::record::{
    BUILT_IN_ACTIONS, InvalidParameter, JobSpec, ParameterProblem, Parameters, Phrase, limits,
    unpassable_parameter,
};
use crate::state::State;

/// Validates parameters like those of a submission, and describes the first problem.
pub(super) fn of_invalid_parameters(state: &State, spec: &JobSpec) -> Option<Phrase> {
    let none = Parameters::new();
    let parameters = spec.parameters.as_ref().unwrap_or(&none);
    let longest = parameters.keys().map(str::len).max().unwrap_or(0);
    if parameters.len() > limits::PARAMETERS_MAX {
        return Some(Phrase::too_many_parameters(parameters.len(), limits::PARAMETERS_MAX));
    }
    let values = state.value_rules(&spec.action);
    if parameters.bytes() > count(values.parameter_bytes_max()) {
        return Some(Phrase::too_many_bytes(parameters.bytes(), values.parameter_bytes_max()));
    }
    if longest > limits::NAME_BYTES_MAX {
        return Some(Phrase::name_too_long(longest, limits::NAME_BYTES_MAX));
    }
    let action = spec.action.as_str();
    let declared = state
        .offer(action)
        .and_then(|offer| offer.declarations.invalid_parameter(parameters, state.level));
    let has_process = !BUILT_IN_ACTIONS.contains(&action);
    let InvalidParameter { name, problem } = declared.or_else(|| {
        has_process.then(|| unpassable_parameter(parameters, values.is_large)).flatten()
    })?;
    Some(Phrase::invalid_parameter(action, name, phrase(problem)))
}

fn phrase(problem: ParameterProblem<'_>) -> Phrase {
    match problem {
        ParameterProblem::Missing => Phrase::required(),
        ParameterProblem::Undeclared => Phrase::undeclared(),
        ParameterProblem::TooLong { bytes, most } => Phrase::too_long(bytes, most),
        ParameterProblem::NotInteger => Phrase::not_integer(),
        ParameterProblem::TooSmall { number, minimum } => Phrase::too_small(number, minimum),
        ParameterProblem::TooLarge { number, maximum } => Phrase::too_large(number, maximum),
        ParameterProblem::NotAllowed { values } => Phrase::not_allowed(&values.join(", ")),
        ParameterProblem::HasNul => Phrase::has_nul(),
        ParameterProblem::TooLongForProcess { bytes, most } => {
            Phrase::too_long_for_process(bytes, most)
        }
        ParameterProblem::SameVariable { other, variable } => {
            Phrase::same_variable(other, &variable)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Level;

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
            assert_eq!(phrase(problem).store(Level::new(6)).as_stored(), stored);
        }
    }
}
