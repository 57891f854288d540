//! Parameter declarations of an action, and their validation.

use crate::record::Parameters;

/// The rules for one parameter of an action.
///
/// The state machine enforces every rule except `pattern`, because replicas of different versions may
/// interpret a regular expression differently. The gateway checks the pattern before it proposes a job, and
/// the worker before it starts one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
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
        if let Some(bytes_max) = self.bytes_max
            && u64::try_from(value.len()).unwrap_or(u64::MAX) > bytes_max
        {
            return Err(format!("has {} bytes, more than {bytes_max}", value.len()));
        }
        if self.minimum.is_some() || self.maximum.is_some() {
            let Ok(number) = value.parse::<i64>() else {
                return Err("is not an integer".to_owned());
            };
            if let Some(minimum) = self.minimum.filter(|minimum| number < *minimum) {
                return Err(format!("is {number}, less than {minimum}"));
            }
            if let Some(maximum) = self.maximum.filter(|maximum| number > *maximum) {
                return Err(format!("is {number}, more than {maximum}"));
            }
        }
        if !self.values.is_empty() && !self.values.iter().any(|one| one == value) {
            return Err(format!("must be one of {}", self.values.join(", ")));
        }
        Ok(())
    }

    /// Returns the total size of its strings.
    pub(crate) fn bytes(&self) -> usize {
        let texts = [self.default.as_ref(), self.pattern.as_ref()];
        self.description.len()
            + texts.into_iter().flatten().map(String::len).sum::<usize>()
            + self.values.iter().map(String::len).sum::<usize>()
    }
}

/// A parameter that violates its declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mismatch {
    /// The name of the parameter.
    pub parameter: String,
    /// The violated rule, as a phrase to follow the name.
    pub problem: String,
}

/// The parameter declarations of an action.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Declarations {
    /// The declarations by parameter name.
    pub parameters: std::collections::BTreeMap<String, Declaration>,
    /// Whether undeclared parameters are refused.
    pub is_closed: bool,
}

impl Declarations {
    /// Validates a job's parameters against all rules except patterns.
    ///
    /// # Errors
    /// Returns the first invalid parameter in name order.
    pub fn check(&self, parameters: &Parameters) -> Result<(), Mismatch> {
        for (name, declared) in &self.parameters {
            let problem = match parameters.get(name) {
                Some(value) => declared.check(value).err(),
                None if declared.is_required => Some("is missing".to_owned()),
                None => None,
            };
            if let Some(problem) = problem {
                return Err(Mismatch { parameter: name.clone(), problem });
            }
        }
        let unknown = |name: &&str| self.is_closed && !self.parameters.contains_key(*name);
        match parameters.keys().find(unknown) {
            Some(name) => {
                let problem = "is not declared by this action".to_owned();
                Err(Mismatch { parameter: name.to_owned(), problem })
            }
            None => Ok(()),
        }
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
        assert_eq!(declared.check(&given(&["image", "other"])), Ok(()));
        assert_eq!(declared.check(&given(&["other"])), mismatch("image", "is missing"));
        declared.is_closed = true;
        let unknown = mismatch("other", "is not declared by this action");
        assert_eq!(declared.check(&given(&["image", "other"])), unknown);
    }
}
