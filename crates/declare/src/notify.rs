//! The `notify` key, which actions, schedules, checks and `[defaults]` share.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{Notify, Occasion, limits};

use crate::names::check_label;
use crate::schema::{StringList, Value, value};
use crate::toml_text::{Entry, Keys, list};

/// A list of notifier or limit names. A single name may be written without brackets.
#[derive(Debug, Default)]
pub(crate) struct Names<const MAX: usize>(pub(crate) BTreeSet<String>);

impl<'de, const MAX: usize> Deserialize<'de> for Names<MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let expected = "a name, or a list like [\"one\", \"other\"]";
        let names = BTreeSet::from_iter(StringList { expected, allows_single: true }.read(from)?);
        if names.len() > MAX {
            return Err(Error::custom(format!(
                "too many names ({}); the limit is {MAX}",
                names.len()
            )));
        }
        for name in &names {
            check_label(name).map_err(|why| Error::custom(format!("{name:?}: {why}")))?;
        }
        Ok(Self(names))
    }
}

impl<const MAX: usize> Value for Names<MAX> {
    type Validated = BTreeSet<String>;

    fn read(self) -> Option<BTreeSet<String>> {
        Some(self.0)
    }

    fn write(names: &BTreeSet<String>) -> Entry {
        list(names).into()
    }
}

/// The value of `notify`.
#[derive(Debug, Default)]
pub(crate) struct NotifyTable(pub(crate) Notify);

value!(
    NotifyTable => Notify,
    |table| table.0,
    |all| all.iter().map(|(when, names)| (when.name(), list(names))).collect::<Keys>().into_inline()
);

impl<'de> Deserialize<'de> for NotifyTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Table;
        impl<'de> Visitor<'de> for Table {
            type Value = NotifyTable;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a table like { failure = [\"ops\"] }")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<NotifyTable, A::Error> {
                let mut notify = Notify::new();
                while let Some(When(occasion)) = map.next_key()? {
                    let names: Names<{ limits::NOTIFY_NAMES_MAX }> = map.next_value()?;
                    notify.insert(occasion, names.0);
                }
                Ok(NotifyTable(notify))
            }
        }
        from.deserialize_any(Table)
    }
}

/// A key of `notify`.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct When(Occasion);

impl TryFrom<String> for When {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Occasion::DECLARED.into_iter().find(|one| one.name() == name).map(Self).ok_or_else(|| {
            let known = Occasion::DECLARED.map(Occasion::name).join(", ");
            format!("unknown key {name:?}; expected one of {known}")
        })
    }
}
