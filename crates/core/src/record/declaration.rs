//! Parameter declarations of an action, and their validation.

use derive_more::Display;

use crate::record::bounds::count;
use crate::record::{Feature, Level, Parameters, limits};

/// The rules for one parameter of an action.
///
/// The state machine enforces every rule except `pattern`, because replicas of different versions may
/// interpret a regular expression differently. The gateway checks the pattern before it proposes a job, and
/// the worker before it starts one.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Declaration {
    /// The operator's description of the parameter.
    pub description: String,
    pub is_required: bool,
    /// The value for jobs that do not set the parameter.
    pub default: Option<String>,
    /// The maximum length in bytes.
    pub bytes_max: Option<u64>,
    /// If set, the value must be an integer no less than this.
    pub minimum: Option<i64>,
    /// If set, the value must be an integer no greater than this.
    pub maximum: Option<i64>,
    /// The allowed values. If empty, any value is allowed.
    pub values: Vec<String>,
    /// A regular expression that the entire value must match.
    pub pattern: Option<String>,
}

impl Declaration {
    /// Validates `value` against all rules except the pattern.
    ///
    /// # Errors
    /// Returns the violated rule, as a phrase to follow the parameter's name.
    pub fn check(&self, value: &str) -> Result<(), String> {
        self.problem_with(value).map_or(Ok(()), |problem| Err(problem.to_string()))
    }

    fn problem_with(&self, value: &str) -> Option<ParameterProblem<'_>> {
        let bytes = count(value.len());
        if let Some(most) = self.bytes_max.filter(|most| bytes > *most) {
            return Some(ParameterProblem::TooLong { bytes, most });
        }
        if self.minimum.is_some() || self.maximum.is_some() {
            let Ok(number) = value.parse::<i64>() else {
                return Some(ParameterProblem::NotInteger);
            };
            if let Some(minimum) = self.minimum.filter(|minimum| number < *minimum) {
                return Some(ParameterProblem::TooSmall { number, minimum });
            }
            if let Some(maximum) = self.maximum.filter(|maximum| number > *maximum) {
                return Some(ParameterProblem::TooLarge { number, maximum });
            }
        }
        let is_allowed = self.values.is_empty() || self.values.iter().any(|one| one == value);
        (!is_allowed).then_some(ParameterProblem::NotAllowed { values: &self.values })
    }

    /// Returns the total size of its strings.
    pub(crate) fn bytes(&self) -> usize {
        let texts = [self.default.as_ref(), self.pattern.as_ref()];
        self.description.len()
            + texts.into_iter().flatten().map(String::len).sum::<usize>()
            + self.values.iter().map(String::len).sum::<usize>()
    }
}

/// A parameter that violates a rule.
pub(crate) struct InvalidParameter<'a> {
    pub(crate) name: &'a str,
    pub(crate) problem: ParameterProblem<'a>,
}

/// A rule that a parameter violates. It is displayed as a phrase to follow the parameter's name.
#[derive(Display)]
pub(crate) enum ParameterProblem<'a> {
    #[display("is missing")]
    Missing,
    #[display("is not declared by this action")]
    Undeclared,
    #[display("has {bytes} bytes, more than {most}")]
    TooLong { bytes: u64, most: u64 },
    #[display("is not an integer")]
    NotInteger,
    #[display("is {number}, less than {minimum}")]
    TooSmall { number: i64, minimum: i64 },
    #[display("is {number}, more than {maximum}")]
    TooLarge { number: i64, maximum: i64 },
    #[display("must be one of {}", first_values(values))]
    NotAllowed { values: &'a [String] },
    #[display("contains a NUL byte, which cannot be passed to a process")]
    HasNul,
    #[display(
        "has {bytes} bytes, but at most {most} can be passed to a process: store it in a file or another \
         place that the process can read"
    )]
    TooLongForProcess { bytes: usize, most: usize },
    #[display("and {other:?} would both be the variable {variable}: rename one of them")]
    SameVariable { other: &'a str, variable: String },
}

/// Lists as many of the allowed values as a person would read.
fn first_values(values: &[String]) -> String {
    let mut bytes = 0;
    let fits = |value: &&String| {
        bytes += value.len() + ", ".len();
        bytes <= limits::LISTED_VALUES_BYTES_MAX
    };
    let listed: Vec<_> = values.iter().take_while(fits).map(String::as_str).collect();
    let (all, list) = (values.len(), listed.join(", "));
    match listed.len() {
        0 => format!("the {all} values that its action declares"),
        count if count < all => format!("the {all} values that its action declares: {list}, ..."),
        _ => list,
    }
}

impl From<InvalidParameter<'_>> for Mismatch {
    fn from(InvalidParameter { name, problem }: InvalidParameter<'_>) -> Self {
        Self { parameter: name.to_owned(), problem: problem.to_string() }
    }
}

/// The description of a parameter that violates its declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mismatch {
    /// The name of the parameter.
    pub parameter: String,
    /// The violated rule, as a phrase to follow the name.
    pub problem: String,
}

/// The parameter declarations of an action.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Declarations {
    /// The declarations by parameter name.
    #[get_size(size_fn = super::memory::map_bytes)]
    pub parameters: std::collections::BTreeMap<String, Declaration>,
    /// Whether undeclared parameters are refused.
    pub is_closed: bool,
}

impl Declarations {
    /// Validates a job's parameters against all rules except patterns.
    ///
    /// # Errors
    /// Returns the first invalid parameter in name order.
    pub fn check(&self, parameters: &Parameters, level: Level) -> Result<(), Mismatch> {
        self.invalid_parameter(parameters, level).map_or(Ok(()), |invalid| Err(invalid.into()))
    }

    pub(crate) fn invalid_parameter<'a>(
        &'a self,
        parameters: &'a Parameters,
        level: Level,
    ) -> Option<InvalidParameter<'a>> {
        for (name, declared) in &self.parameters {
            let problem = match parameters.get(name) {
                Some(value) => declared.problem_with(value),
                None => declared.is_required.then_some(ParameterProblem::Missing),
            };
            if let Some(problem) = problem {
                return Some(InvalidParameter { name, problem });
            }
        }
        let is_version = |name| name == Parameters::VERSION && level.supports(Feature::LargeValues);
        let unknown = |name: &&'a str| {
            self.is_closed && !self.parameters.contains_key(*name) && !is_version(*name)
        };
        let name = parameters.keys().find(unknown)?;
        Some(InvalidParameter { name, problem: ParameterProblem::Undeclared })
    }

    /// Returns the name, pattern and value of each given parameter that has a pattern.
    pub fn patterns<'a>(
        &'a self,
        parameters: &'a Parameters,
    ) -> impl Iterator<Item = (&'a str, &'a str, &'a str)> {
        self.parameters.iter().filter_map(|(name, declared)| {
            Some((name.as_str(), declared.pattern.as_deref()?, parameters.get(name)?))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_values_name_the_violated_rule() {
        let length = Declaration { bytes_max: Some(3), ..Declaration::default() };
        let number = Declaration { minimum: Some(-1), maximum: Some(10), ..Declaration::default() };
        let one_of =
            Declaration { values: vec!["a".to_owned(), "b".to_owned()], ..Declaration::default() };
        for (declared, value, problem) in [
            (&length, "abc", None),
            (&length, "äb", None),
            (&length, "abcd", Some("has 4 bytes, more than 3")),
            (&number, "10", None),
            (&number, "-1", None),
            (&number, "11", Some("is 11, more than 10")),
            (&number, "-2", Some("is -2, less than -1")),
            (&number, "1.5", Some("is not an integer")),
            (&number, "", Some("is not an integer")),
            (&number, "9223372036854775808", Some("is not an integer")),
            (&one_of, "b", None),
            (&one_of, "c", Some("must be one of a, b")),
            (&Declaration::default(), "anything", None),
        ] {
            let found = declared.check(value).err();
            assert_eq!(found.as_deref(), problem, "{value}");
        }
    }

    #[test]
    fn a_refusal_lists_only_the_first_allowed_values() {
        let values = (0..800).map(|number| format!("web-{number:03}.example.org")).collect();
        let problem = Declaration { values, ..Declaration::default() }.check("wbe").unwrap_err();
        let start = "must be one of the 800 values that its action declares: web-000.example.org, ";
        assert!(problem.starts_with(start) && problem.ends_with(".org, ..."), "{problem}");
        assert!(problem.len() < 2 * limits::LISTED_VALUES_BYTES_MAX, "{problem}");
    }

    #[test]
    fn required_and_undeclared_parameters_are_checked() {
        let required = Declaration { is_required: true, ..Declaration::default() };
        let mut declared =
            Declarations { parameters: [("image".to_owned(), required)].into(), is_closed: false };
        let given = |names: &[&str]| -> Parameters {
            names.iter().map(|name| ((*name).to_owned(), String::new())).collect()
        };
        let mismatch = |parameter: &str, problem: &str| {
            Err(Mismatch { parameter: parameter.to_owned(), problem: problem.to_owned() })
        };
        assert_eq!(declared.check(&given(&["image", "other"]), Level::NEWEST), Ok(()));
        assert_eq!(
            declared.check(&given(&["other"]), Level::NEWEST),
            mismatch("image", "is missing")
        );
        declared.is_closed = true;
        let unknown = mismatch("other", "is not declared by this action");
        assert_eq!(declared.check(&given(&["image", "other"]), Level::NEWEST), unknown);
    }
}
