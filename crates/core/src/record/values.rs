//! The sizes and versions of the values that an action's deployed code reads.
//!
//! A value has its version in its encoding, so the version follows it into retries, ticks and checkpoints. A job
//! without a value gets one for that purpose.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::record::{JobSpec, Parameters, limits};

/// The values that the deployed code of an application's action reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct ValueRules {
    /// Whether its parameters may exceed what the environment of a process holds.
    pub is_large: bool,
    /// The version that it writes, which is also the newest that it reads.
    pub version: Option<u32>,
    /// The oldest version that it reads. `None` stands for `version`.
    pub reads_from: Option<u32>,
}

impl ValueRules {
    /// Returns the size limit of a job's parameters.
    pub(crate) const fn parameter_bytes_max(self) -> usize {
        if self.is_large { limits::LARGE_PARAMETER_BYTES_MAX } else { limits::PARAMETER_BYTES_MAX }
    }

    /// Returns the versions that the code reads, oldest first.
    pub fn versions(self) -> impl Iterator<Item = u32> {
        self.version.into_iter().flat_map(move |newest| self.reads_from.unwrap_or(newest)..=newest)
    }

    /// Returns the version of the parameters, if the code cannot read it.
    pub fn unreadable(self, parameters: Option<&Parameters>) -> Option<u32> {
        let readable = self.reads_from.or(self.version)?..=self.version?;
        parameters?.version().filter(|version| !readable.contains(version))
    }
}

impl JobSpec {
    /// Gives this version to the parameters that have none. Returns whether it had to add [`Parameters::VERSION`].
    pub(crate) fn record_version(&mut self, version: Option<u32>) -> bool {
        version.is_some() && self.parameters.get_or_insert_default().record_version(version)
    }
}

impl Parameters {
    /// The parameter that carries the version of a job without other parameters. No action has to declare it.
    pub const VERSION: &str = "stint_version";

    /// Checks whether these are the values of `earlier`, from a client that writes no versions.
    pub fn repeats(&self, earlier: &Self) -> bool {
        self.encodings().next().is_none()
            && self.iter().eq(earlier.iter().filter(|(name, _)| *name != Self::VERSION))
    }

    /// Returns the oldest version that their encodings have.
    pub fn version(&self) -> Option<u32> {
        self.encodings().filter_map(|(_, encoding)| version_in(encoding)).min()
    }

    /// Gives this version to the values that have none. Returns whether it had to add [`Self::VERSION`].
    pub(crate) fn record_version(&mut self, version: Option<u32>) -> bool {
        let Some(version) = version else { return false };
        let was_empty = self.is_empty();
        if was_empty {
            self.insert(Self::VERSION.to_owned(), version.to_string());
        }
        let versioned = self.keys().filter_map(|name| {
            let encoding = self.encoding(name).unwrap_or(r#"{"type":"any"}"#);
            if version_in(encoding).is_some() {
                return None;
            }
            let mut keys: BTreeMap<String, &RawValue> = serde_json::from_str(encoding).ok()?;
            let version = RawValue::from_string(version.to_string()).ok()?;
            keys.insert("version".to_owned(), &version);
            let text = serde_json::to_string(&keys).ok()?;
            (text.len() <= limits::ENCODING_BYTES_MAX).then(|| (name.to_owned(), text))
        });
        for (name, encoding) in versioned.collect::<Vec<_>>() {
            self.set_encoding(&name, &encoding);
        }
        was_empty
    }
}

fn version_in(encoding: &str) -> Option<u32> {
    if !encoding.contains(r#""version""#) {
        return None;
    }
    let keys: BTreeMap<String, &RawValue> = serde_json::from_str(encoding).ok()?;
    keys.get("version")?.get().parse().ok()
}
