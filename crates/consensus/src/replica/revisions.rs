//! Reads the revisions of sets.

use std::cmp::Reverse;
use std::sync::Arc;

use stint_codec::RevisionBody;
use stint_core::{Revision, SetName};

use crate::error::Error;
use crate::limits::history::REVISIONS_MAX;
use crate::replica::Replica;

impl Replica {
    /// Returns the wanted revisions of one set, or as many of all sets as one set keeps, newest first. Call
    /// [`Self::barrier`] first for a linearizable read.
    pub async fn revisions(
        &self,
        set: Option<SetName>,
        is_wanted: impl Fn(&Revision) -> bool + Send + 'static,
    ) -> Result<Vec<Revision>, Error> {
        let applied = Arc::clone(&self.node().applied);
        let read = move || {
            applied.try_flush_revisions(&applied.history_buffer())?;
            if let Some(set) = set {
                return Ok(applied
                    .revisions_of(&set)?
                    .into_iter()
                    .rev()
                    .filter(is_wanted)
                    .collect());
            }
            let mut found = Vec::new();
            applied.visit_revisions(|all| {
                found.extend(all.into_iter().rev().filter(&is_wanted));
                found.sort_by_key(|revision: &Revision| Reverse(revision.at));
                found.truncate(REVISIONS_MAX);
            })?;
            Ok(found)
        };
        self.node().blocking(read).await
    }

    /// Returns the texts of a revision, which are empty if they are no longer stored.
    pub async fn revision_body(&self, revision: Revision) -> Result<RevisionBody, Error> {
        let applied = Arc::clone(&self.node().applied);
        let read = move || {
            Ok(RevisionBody::decode(&applied.revision_body(&revision)?).unwrap_or_default())
        };
        self.node().blocking(read).await
    }
}
