//! `where` and `prefer`, in an action or in the defaults of its file.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use stint_core::{Prefer, Selector};

/// The value of one of the two. An empty text says that the default does not hold here.
#[derive(Debug, Clone)]
pub(crate) struct Choice<T>(pub(crate) Option<T>);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Choice<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = Some(String::deserialize(from)?).filter(|text| !text.is_empty());
        text.as_deref().map(str::parse).transpose().map(Self).map_err(D::Error::custom)
    }
}

/// Where the actions of a file run that do not say it.
#[derive(Debug, Default)]
pub(crate) struct Placed {
    pub(crate) selector: Option<Choice<Selector>>,
    pub(crate) prefer: Option<Choice<Prefer>>,
}

impl Placed {
    /// Gives an action what it has left out.
    pub(crate) fn fill(&self, action: &mut super::Written) {
        action.selector = action.selector.take().or_else(|| self.selector.clone());
        action.prefer = action.prefer.take().or_else(|| self.prefer.clone());
    }
}
