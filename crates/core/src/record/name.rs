//! The names of actions, sets, schedules and teams.
//!
//! The types keep one kind of name from being passed as another. They do not validate: a log that an earlier release
//! wrote may hold any string, and the commands that create a name check it. Each type prints, sorts and hashes
//! like its text, so a map with names as keys can be searched with a `&str`.

use std::borrow::Borrow;

use derive_more::{AsRef, Deref, Display, From, Into};

macro_rules! names {
    ($($(#[$about:meta])* $name:ident,)*) => {$(
        $(#[$about])*
        #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
        #[derive(AsRef, derive_more::Debug, Deref, Display, From, Into)]
        #[as_ref(str)]
        #[debug("{_0:?}")]
        #[deref(forward)]
        #[from(String, &String, &str, &$name)]
        pub struct $name(String);

        impl $name {
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<String> for $name {
            fn borrow(&self) -> &String {
                &self.0
            }
        }

        impl From<&$name> for String {
            fn from(name: &$name) -> Self {
                name.0.clone()
            }
        }

        compared_with!($name: str, &str, String);
    )*};
}

macro_rules! compared_with {
    ($name:ident: $($text:ty),*) => {$(
        impl PartialEq<$text> for $name {
            fn eq(&self, text: &$text) -> bool {
                self.0 == *text
            }
        }

        impl PartialEq<$name> for $text {
            fn eq(&self, name: &$name) -> bool {
                *self == name.0
            }
        }
    )*};
}

names! {
    /// The name of an action, which is also the name of its queue.
    ActionName,
    /// The name of a set: the declarations that are applied and pruned together.
    SetName,
    /// The name that distinguishes a schedule from the other schedules of its action.
    ScheduleName,
    /// The name of a team, which owns sets.
    TeamName,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_name_prints_like_its_text() {
        let (text, name) = ("a \"b\"\n", ActionName::from("a \"b\"\n"));
        assert_eq!(format!("{name:>9} {name:?}"), format!("{text:>9} {text:?}"));
    }

    #[test]
    fn a_map_of_names_is_searched_by_text() {
        let map = BTreeMap::from([(SetName::from("b"), 1), (SetName::from(""), 2)]);
        assert_eq!((map.get("b"), map.get(""), map.get("a")), (Some(&1), Some(&2), None));
    }
}
