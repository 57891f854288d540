//! The `notify` key, which actions, schedules, checks and `[defaults]` share.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;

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

/// The only key of `notify` that is not an occasion.
const AFTER: &str = "after";

/// The value of `notify`.
#[derive(Debug, Default)]
pub(crate) struct NotifyTable(pub(crate) Notify);

value!(
    NotifyTable => Notify,
    |table| table.0,
    |all| {
        let mut keys: Keys = all.iter().map(|(when, names)| (when.name(), list(names))).collect();
        keys.add(AFTER, all.after.map(|count| count.to_string()));
        keys.into_inline()
    }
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
                let mut notify = Notify::default();
                while let Some(When(key)) = map.next_key()? {
                    if let Some(occasion) = key {
                        let names: Names<{ limits::NOTIFY_NAMES_MAX }> = map.next_value()?;
                        notify.notifiers.insert(occasion, names.0);
                    } else {
                        notify.after = Some(map.next_value::<Streak>()?.0);
                    }
                }
                Ok(NotifyTable(notify))
            }
        }
        from.deserialize_any(Table)
    }
}

/// The value of `after`.
#[derive(Deserialize)]
#[serde(try_from = "i64")]
struct Streak(NonZeroU32);

impl TryFrom<i64> for Streak {
    type Error = String;

    fn try_from(count: i64) -> Result<Self, String> {
        let streak = u32::try_from(count).ok().and_then(NonZeroU32::new).map(Self);
        streak
            .ok_or_else(|| format!("{count} is out of range: expected 1 or more failures in a row"))
    }
}

/// A key of `notify`, which is `None` for `after`.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct When(Option<Occasion>);

impl TryFrom<String> for When {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let occasion = Occasion::DECLARED.into_iter().find(|one| one.name() == name);
        (occasion.is_some() || name == AFTER).then_some(Self(occasion)).ok_or_else(|| {
            let known = Occasion::DECLARED.map(Occasion::name).join(", ");
            format!("unknown key {name:?}; expected one of {known}, {AFTER}")
        })
    }
}
