//! Parses `where` and `prefer`, in an action or in a file's `[defaults]`.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use stint_core::{Prefer, Selector};

/// The value of `where` or `prefer`. An empty string becomes `None`, which turns the default off.
#[derive(Debug, Clone)]
pub(crate) struct Choice<T>(pub(crate) Option<T>);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Choice<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = Some(String::deserialize(from)?).filter(|text| !text.is_empty());
        text.as_deref().map(str::parse).transpose().map(Self).map_err(D::Error::custom)
    }
}

/// The default placement for the actions of one file.
#[derive(Debug, Default)]
pub(crate) struct DefaultPlacement {
    pub(crate) selector: Option<Choice<Selector>>,
    pub(crate) prefer: Option<Choice<Prefer>>,
}

impl DefaultPlacement {
    /// Applies the defaults to the keys that the action does not set.
    pub(crate) fn fill(&self, action: &mut super::Raw) {
        action.selector = action.selector.take().or_else(|| self.selector.clone());
        action.prefer = action.prefer.take().or_else(|| self.prefer.clone());
    }
}
