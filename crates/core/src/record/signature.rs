//! The calls that the code on one worker accepts.

use std::collections::BTreeSet;

use crate::record::Job;

/// The parameters that a worker's code accepts for one action of an application.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Signature {
    pub required: BTreeSet<String>,
    pub optional: BTreeSet<String>,
    /// The application and its declared revision, as in `shop@3f2a`. For display only.
    pub deployed: String,
}

/// The parameter that keeps a worker's code from running a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Misfit<'a> {
    #[display("has no parameter {_0:?}")]
    Unknown(&'a str),
    #[display("requires the parameter {_0:?}")]
    Missing(&'a str),
}

impl Job {
    /// Returns the names of the parameters that its process gets, including its inputs.
    pub(crate) fn parameter_names(&self) -> impl Iterator<Item = &str> {
        let given = self.spec.parameters.iter().flatten().map(|(name, _)| name);
        given.chain(self.inputs().map(|(name, _)| name))
    }
}

impl Signature {
    /// The entry of a run's `submits` that stands for the actions of its application. No jobs file can contain it.
    pub const OWN_APPLICATION: &str = "*";

    /// Returns the reason why the code cannot run the job, if any.
    pub fn misfit<'a>(&'a self, job: &'a Job) -> Option<Misfit<'a>> {
        let mut names = job.parameter_names();
        let unknown = names.find(|it| !self.required.contains(*it) && !self.optional.contains(*it));
        let is_given = |name: &str| {
            job.spec.parameters.as_ref().is_some_and(|all| all.contains_key(name))
                || job.inputs().any(|(input, _)| input == name)
        };
        let missing = || self.required.iter().map(String::as_str).find(|name| !is_given(name));
        unknown.map(Misfit::Unknown).or_else(|| missing().map(Misfit::Missing))
    }

    /// Returns its approximate size in memory.
    pub fn bytes(&self) -> usize {
        const STRING_BYTES: usize = 24;
        let all = self.required.iter().chain(&self.optional).chain([&self.deployed]);
        all.map(|text| text.len() + STRING_BYTES).sum()
    }
}
