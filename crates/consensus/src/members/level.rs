//! Which feature levels the members know, and the leader's part in raising that of the cluster.
//!
//! Each replica hears from the others, with their clocks, which version they run. The leader does not
//! go by that: before it proposes a higher level it asks every member once more, so that one that is
//! away, or was taken back to an older version, holds the level where it is.
//!
//! An empty log has level 1. The founders of a new cluster hold back reads and proposals until the level that they
//! share is committed, so clients never see that first level, unless a founder is absent and might not know another.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use stint_core::{Command, Level, WorkerId};
use stint_failpoint::failpoint;
use stint_storage::Store;
use tokio::time::Instant;

use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{ABSENT_FOUNDER_WAIT, FOUNDING_LOOK, FOUNDING_TIMEOUT, LEVEL_LOOK};
use crate::members::ask;
use crate::version::Build;

/// Refuses a data directory that needs a level which this program does not know, before anything in it
/// is opened.
///
/// # Errors
/// [`Error::TooOld`]; [`Error::Storage`] if it cannot be told.
pub fn check_level(dir: &Path) -> Result<(), Error> {
    let level = Level::new(Store::level_of(dir)?);
    if level > Level::NEWEST {
        return Err(Error::TooOld { what: dir.display().to_string(), level });
    }
    Ok(())
}

/// A member, what it runs if that is known, and whether it is away.
pub(crate) struct Known {
    pub(crate) id: WorkerId,
    pub(crate) build: Option<Build>,
    pub(crate) is_away: bool,
}

/// What is to be said of members that do not all know the same level.
pub(crate) fn warnings(level: Level, members: &[Known]) -> Vec<String> {
    let mut warnings = Vec::new();
    let newest = members.iter().filter_map(|member| member.build.as_ref());
    let newest = newest.map(|build| build.newest_level).max().unwrap_or(level);
    let in_the_way: Vec<_> =
        members.iter().filter_map(|member| in_the_way(member, level, newest)).collect();
    if newest > level && !in_the_way.is_empty() {
        warnings.push(format!(
            "the feature level stays at {level}, and {newest} is known: {}",
            in_the_way.join(", ")
        ));
    }
    for Known { id, build, .. } in members {
        if let Some(build) = build.as_ref().filter(|build| build.newest_level < level) {
            warnings.push(format!(
                "replica {id} runs version {}, which knows feature levels up to {}, and the cluster \
                 has {level}: it takes no part until it runs a later version",
                build.version, build.newest_level
            ));
        }
    }
    warnings
}

/// Why a member keeps the cluster from rising above `level`, if it does.
fn in_the_way(member: &Known, level: Level, newest: Level) -> Option<String> {
    let Known { id, build, is_away } = member;
    match build {
        Some(build) if build.newest_level <= level && level < newest => Some(format!(
            "replica {id} runs version {}, which knows levels up to {}",
            build.version, build.newest_level
        )),
        _ if *is_away => Some(format!("replica {id} is away")),
        None => Some(format!("replica {id} has not said yet which it knows")),
        Some(_) => None,
    }
}

impl Inner {
    /// Refuses what the cluster's level does not have yet. A level that has risen may not be known
    /// here yet, so that the leader is asked before somebody is told so.
    pub(crate) async fn is_level_for(&self, command: &Command) -> Result<(), Error> {
        // The barrier also waits for the first level of a new cluster.
        let must_wait = self.is_founding() && !matches!(command, Command::RaiseLevel { .. });
        if !must_wait && self.level_for(command).is_ok() {
            return Ok(());
        }
        self.barrier().await?;
        self.level_for(command)
    }

    /// The same, as far as this replica has applied the log. What is refused by a leader that is behind
    /// can be proposed again; what is let through has the level for ever.
    pub(crate) fn level_for(&self, command: &Command) -> Result<(), Error> {
        let needs = command.needs_level();
        if needs == Level::FIRST {
            return Ok(());
        }
        let has = self.level();
        if needs <= has { Ok(()) } else { Err(Error::LevelTooLow { needs, has }) }
    }

    /// Returns whether this replica is creating the cluster, and requests must wait for its first level.
    pub(crate) fn is_founding(&self) -> bool {
        self.awaits_level.load(Ordering::Relaxed) && self.level() == Level::FIRST
    }

    /// Explains what a request waits for while [`Self::is_founding`] holds.
    pub(crate) fn why_founding(&self) -> String {
        match self.leader() {
            Some(_) => "the founders of this new cluster have not agreed on a feature level yet",
            None => "none is known",
        }
        .to_owned()
    }

    fn level(&self) -> Level {
        self.applied.read().state.level()
    }

    /// Asks every member now, and returns the newest level that all of them know; `None` if one does not answer.
    async fn shared_level(self: &Arc<Self>) -> Option<Level> {
        let others = self.other_nodes();
        let asks = others.iter().map(|(id, address)| ask::ask(self, *id, address));
        let mut all = Level::NEWEST;
        for answer in join_all(asks).await {
            all = all.min(answer?.build.newest_level);
        }
        Some(all)
    }

    /// Proposes the level if this replica leads and the cluster has a lower one.
    async fn raise_level(&self, to: Level) {
        if !self.raft.is_leader()
            || to <= self.level()
            || failpoint!("consensus::level::raise").is_err()
        {
            return;
        }
        match self.propose(Command::RaiseLevel { to }, None).await {
            Ok(Err(refusal)) => {
                tracing::warn!(%refusal, level = to.get(), "the feature level stays");
            }
            Ok(Ok(_)) => {
                tracing::info!(level = to.get(), "the feature level of the cluster has risen");
            }
            Err(error) => tracing::warn!(%error, level = to.get(), "the feature level stays"),
        }
    }
}

/// Raises the level of the cluster, as the leader, until the replica stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    agree_on_first_level(&inner).await;
    inner.awaits_level.store(false, Ordering::Relaxed);
    loop {
        tokio::time::sleep(LEVEL_LOOK).await;
        if inner.raft.is_leader()
            && inner.level() < Level::NEWEST
            && let Some(to) = inner.shared_level().await
        {
            inner.raise_level(to).await;
        }
    }
}

/// Returns once a new cluster has the level that its founders share, or has to start without it.
async fn agree_on_first_level(inner: &Arc<Inner>) {
    let mut elected = None;
    while inner.is_founding() {
        if inner.leader().is_some() {
            let elected = *elected.get_or_insert_with(Instant::now);
            let timeout = match inner.shared_level().await {
                Some(Level::FIRST) => return,
                Some(to) => {
                    inner.raise_level(to).await;
                    FOUNDING_TIMEOUT
                }
                None => ABSENT_FOUNDER_WAIT,
            };
            if elected.elapsed() >= timeout && inner.is_founding() {
                return tracing::warn!(
                    "not all founders answer: the cluster has feature level 1 until they do"
                );
            }
        }
        tokio::time::sleep(FOUNDING_LOOK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(id: u64, newest_level: u32, version: &str, is_away: bool) -> Known {
        let build = (newest_level > 0).then(|| Build::of_wire(newest_level, version));
        Known { id: WorkerId::new(id).expect("an id"), build, is_away }
    }

    #[test]
    fn members_that_run_the_same_are_no_news() {
        let two = Level::new(2);
        assert!(
            warnings(two, &[known(1, 2, "0.2.0", false), known(2, 2, "0.2.0", true)]).is_empty()
        );
        // One that has not been heard of since the start is told elsewhere.
        assert!(warnings(two, &[known(1, 2, "0.2.0", false), known(2, 0, "", true)]).is_empty());
    }

    #[test]
    fn whoever_keeps_the_level_where_it_is_is_named_with_the_reason() {
        let members = [
            known(1, 2, "0.2.0", false),
            known(2, 1, "0.1.0", false),
            known(3, 0, "", true),
            known(4, 0, "", false),
        ];
        let [level] = <[String; 1]>::try_from(warnings(Level::FIRST, &members)).unwrap();
        assert_eq!(
            level,
            "the feature level stays at 1, and 2 is known: replica 000000000002 runs version 0.1.0, \
             which knows levels up to 1, replica 000000000003 is away, replica 000000000004 has not \
             said yet which it knows"
        );
    }

    #[test]
    fn a_member_whose_program_is_too_old_is_named() {
        let members = [known(1, 2, "0.2.0", false), known(2, 1, "0.1.0", false)];
        let said = warnings(Level::new(2), &members);
        assert_eq!(said.len(), 1, "{said:?}");
        assert!(said[0].contains("000000000002 runs version 0.1.0"), "{said:?}");
    }
}
