//! Decides which declarations of a set are removed when its file no longer has them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stint_core::{ActionName, DeclaredAction};
use stint_declare::application_in;
use stint_proto::v0;

use super::current::CurrentDeclarations;
use super::ownership::Request;
use crate::api::ApiError;

/// What is removed besides the keys and schedules that are gone from a table of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Prune {
    /// Nothing, and the caller has to choose if a scheduled action would stay.
    Undecided,
    Nothing,
    /// Only the declarations of this action.
    Action(String),
    /// The actions of the named application, which [`with_members`] looks up.
    Application(String, BTreeSet<ActionName>),
    All,
}

impl Prune {
    pub(super) fn of(request: &v0::DeclareRequest) -> Result<Self, ApiError> {
        Ok(match (request.prune || request.rollback_of.is_some(), request.keep) {
            (true, true) => return Err(ApiError::field("keep", "either keep or prune", "both")),
            (true, false) if request.action.is_empty() => Self::All,
            (true, false) => Self::Action(request.action.clone()),
            (false, true) => Self::Nothing,
            (false, false) if request.application.is_empty() => Self::Undecided,
            (false, false) => Self::Application(request.application.clone(), BTreeSet::new()),
        })
    }

    /// Returns whether a declaration of this action, or of no action, may be pruned.
    pub(super) fn covers(&self, action: Option<&str>) -> bool {
        match self {
            Self::Undecided | Self::Nothing => false,
            Self::Action(only) => Some(only.as_str()) == action,
            Self::Application(_, members) => action.is_some_and(|name| members.contains(name)),
            Self::All => true,
        }
    }

    /// Returns whether a file that has a previous name instead of the current one undoes the rename.
    pub(super) const fn undoes_renames(&self) -> bool {
        matches!(self, Self::All | Self::Application(..))
    }

    /// Returns whether the caller has not said what becomes of the rest of the set.
    pub(super) const fn is_undecided(&self) -> bool {
        matches!(self, Self::Undecided | Self::Application(..))
    }
}

/// Looks up the actions of the request's application. A workflow belongs to it if the command of a step does.
pub(super) fn with_members<'a>(
    current: &CurrentDeclarations,
    request: &'a Request,
) -> Cow<'a, Request> {
    let Prune::Application(name, _) = &request.prune else { return Cow::Borrowed(request) };
    let is_member = |it: &&std::sync::Arc<DeclaredAction>| {
        it.set == request.file.set && application_in(&it.definition) == Some(name.as_str())
    };
    let members = current.actions().filter(is_member).map(|it| current.table_of(&it.name).into());
    Cow::Owned(Request {
        prune: Prune::Application(name.clone(), members.collect()),
        ..request.clone()
    })
}
