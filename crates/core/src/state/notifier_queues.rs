//! Keeps one team's messages from filling the queue of a notifier that the cluster owns.
//!
//! The last quarter of the queue takes only a few messages about each team, so a shorter queue needs no counting.

use crate::record::bounds::count;
use crate::record::limits::{NOTIFICATIONS_OVER_QUOTA_MAX, NOTIFICATIONS_WAITING_MAX};
use crate::record::{Notifier, OldRule, ReserveUse, Rule, Subject, TeamName, TeamReserve};
use crate::state::State;

/// The length up to which a queue takes any message.
const OPEN_LENGTH: usize = NOTIFICATIONS_WAITING_MAX / 4 * 3;

impl State {
    /// Checks whether the subject's team, if it has one, may queue another message.
    pub(crate) fn team_may_notify(&self, notifier: &Notifier, subject: &Subject) -> bool {
        let Some(team) =
            self.team_of_subject(subject).filter(|_| !self.level.replays(OldRule::NoQuotas))
        else {
            return true;
        };
        let beyond = self.shared_queue_length(notifier).saturating_sub(OPEN_LENGTH);
        let mut own = self.teams_of_messages(notifier).take(beyond).filter(|it| *it == Some(team));
        self.has_storage_for_message(team) && own.nth(NOTIFICATIONS_OVER_QUOTA_MAX - 1).is_none()
    }

    /// Returns a team's use of the longest queue among the cluster's notifiers.
    pub fn notifier_messages_of(&self, team: &TeamName) -> ReserveUse {
        // Notifiers sort before all other rules.
        let all = self.rules().map_while(|declared| {
            if let Rule::Notifier(_, notifier) = &declared.rule { Some(notifier) } else { None }
        });
        let shared = all.filter(|it| self.shared_queue_length(it) > 0);
        let longest = shared.max_by_key(|it| self.shared_queue_length(it));
        let messages = longest.into_iter().flat_map(|it| self.teams_of_messages(it));
        let (own, others): (Vec<_>, Vec<_>) = messages.partition(|it| *it == Some(team));
        let limit = count(OPEN_LENGTH.saturating_sub(others.len()) + NOTIFICATIONS_OVER_QUOTA_MAX);
        let reserve = TeamReserve::NotifierMessages.to_string();
        ReserveUse { team: team.clone(), reserve, used: count(own.len()), limit }
    }

    /// Returns the number of a notifier's unfinished jobs, or zero if a team owns them.
    fn shared_queue_length(&self, notifier: &Notifier) -> usize {
        if self.team_of_action(&notifier.action).is_some() {
            return 0;
        }
        self.index.keys(Some(&notifier.action), None).len()
    }

    /// Returns the team that each queued message is about, newest first.
    fn teams_of_messages<'a>(
        &'a self,
        notifier: &'a Notifier,
    ) -> impl Iterator<Item = Option<&'a TeamName>> {
        let keys = self.index.keys(Some(&notifier.action), None).iter();
        keys.rev().take(NOTIFICATIONS_WAITING_MAX).map(|key| {
            let parameters = self.jobs.get(&key.id)?.spec.parameters.as_ref()?;
            match parameters.get("check")? {
                "" => self.team_of_action(parameters.get("action")?),
                check => self.team_of_subject(&Subject::Check(check.to_owned())),
            }
        })
    }
}
