//! Tracks which fields of a job came from its action's defaults.

/// A job field that the action can supply a default for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DefaultedField {
    /// [`JobSpec::deadline`](crate::JobSpec::deadline).
    Deadline,
    /// [`JobSpec::stop_timeout`](crate::JobSpec::stop_timeout).
    StopTimeout,
    /// [`JobSpec::capacity_map`](crate::JobSpec::capacity_map).
    CapacityMap,
    /// The number of retries.
    Retries,
}

impl DefaultedField {
    pub const ALL: [Self; 4] =
        [Self::Deadline, Self::StopTimeout, Self::CapacityMap, Self::Retries];

    const fn bit(self) -> u8 {
        match self {
            Self::Deadline => 1,
            Self::StopTimeout => 2,
            Self::CapacityMap => 4,
            Self::Retries => 8,
        }
    }
}

/// A set of defaulted fields, stored in one byte per job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct DefaultedFields(u8);

impl DefaultedFields {
    pub fn insert(&mut self, what: DefaultedField) {
        self.0 |= what.bit();
    }

    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn contains(self, what: DefaultedField) -> bool {
        self.0 & what.bit() != 0
    }

    pub fn iter(self) -> impl Iterator<Item = DefaultedField> {
        DefaultedField::ALL.into_iter().filter(move |what| self.contains(*what))
    }
}

impl FromIterator<DefaultedField> for DefaultedFields {
    fn from_iter<I: IntoIterator<Item = DefaultedField>>(all: I) -> Self {
        let mut set = Self::default();
        all.into_iter().for_each(|what| set.insert(what));
        set
    }
}
