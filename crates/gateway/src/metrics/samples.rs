//! A bounded in-memory history of job activity in 30-second intervals, for charts. It begins when the replica
//! starts. Each team has a history of its own, without the intervals in which it was idle.

use std::collections::{BTreeMap, VecDeque};

use stint_core::{Event, QueueStatus, State, TeamName, Timestamp};

use crate::limits::SAMPLES_MAX;

/// The statistics of one interval.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sample {
    /// The end of the interval.
    pub(crate) at: Timestamp,
    /// Jobs submitted during the interval.
    pub(crate) submitted: u64,
    /// Jobs finished during the interval, by status.
    pub(crate) ended: BTreeMap<&'static str, u64>,
    /// Jobs that were due but unclaimed at the end.
    pub(crate) due: u64,
    /// Jobs that were running at the end.
    pub(crate) running: u64,
    /// Jobs that were scheduled for later at the end.
    pub(crate) scheduled: u64,
    /// How long the oldest due job had been waiting.
    pub(crate) oldest_due_ms: u64,
}

impl Sample {
    /// Adds another sample of the same interval.
    fn include(&mut self, other: &Self) {
        self.submitted += other.submitted;
        for (status, count) in &other.ended {
            *self.ended.entry(status).or_default() += count;
        }
        self.due += other.due;
        self.running += other.running;
        self.scheduled += other.scheduled;
        self.oldest_due_ms = self.oldest_due_ms.max(other.oldest_due_ms);
    }

    /// Adds the state of a queue at the end of the interval.
    fn include_queue(&mut self, queue: &QueueStatus, at: Timestamp) {
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        let waited = |since: Timestamp| at.as_ms().saturating_sub(since.as_ms());
        self.include(&Self {
            due: number(queue.due),
            running: number(queue.running),
            scheduled: number(queue.scheduled),
            oldest_due_ms: queue.oldest_due.map_or(0, waited),
            ..Self::default()
        });
    }
}

/// The samples of the cluster and of each team.
#[derive(Debug, Default)]
pub(super) struct Samples {
    cluster: Series,
    teams: BTreeMap<TeamName, Series>,
}

/// The completed samples and the one in progress.
#[derive(Debug, Default)]
struct Series {
    all: VecDeque<Sample>,
    current: Sample,
}

impl Series {
    fn close(&mut self, at: Timestamp) {
        // A reset of log time leaves later samples behind, and searches need them in order.
        self.all.truncate(self.all.partition_point(|sample| sample.at <= at));
        self.all.push_back(Sample { at, ..std::mem::take(&mut self.current) });
        if self.all.len() > SAMPLES_MAX {
            self.all.pop_front();
        }
    }

    fn ending_at(&self, at: Timestamp) -> Option<&Sample> {
        self.all.get(self.all.binary_search_by_key(&at, |sample| sample.at).ok()?)
    }
}

impl Samples {
    pub(super) fn record(&mut self, state: &State, event: &Event) {
        if let Event::Submitted(job) = event {
            self.update(state, &job.spec.action, |sample| sample.submitted += 1);
        } else if let Event::Ended(job) = event {
            self.update(state, &job.spec.action, |sample| {
                *sample.ended.entry(job.status.name()).or_default() += 1;
            });
        }
    }

    /// Changes the current samples of the cluster and of the action's team.
    fn update(&mut self, state: &State, action: &str, change: impl Fn(&mut Sample)) {
        change(&mut self.cluster.current);
        if let Some(team) = state.team_of_action(action) {
            change(&mut self.teams.entry(team.clone()).or_default().current);
        }
    }

    /// Completes the current samples with the state of the queues.
    pub(super) fn close(&mut self, at: Timestamp, state: &State) {
        for queue in state.busy_queues() {
            self.update(state, &queue.action, |sample| sample.include_queue(&queue, at));
        }
        self.cluster.close(at);
        self.teams.retain(|team, _| state.team(team).is_some());
        for series in self.teams.values_mut().filter(|it| it.current != Sample::default()) {
            series.close(at);
        }
    }

    /// Returns the samples that ended after `since`, oldest first. They cover these teams, or the whole cluster.
    pub(super) fn since(
        &self,
        since: Option<Timestamp>,
        teams: Option<&[&TeamName]>,
    ) -> Vec<Sample> {
        let is_later = |sample: &&Sample| since.is_none_or(|since| sample.at > since);
        let samples = self.cluster.all.iter().filter(is_later);
        let Some(teams) = teams else { return samples.cloned().collect() };
        let sum = |at| {
            let mut sum = Sample { at, ..Sample::default() };
            for part in teams.iter().filter_map(|team| self.teams.get(*team)?.ending_at(at)) {
                sum.include(part);
            }
            sum
        };
        samples.map(|sample| sum(sample.at)).collect()
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{Command, Declare, DeclaredChange, JobId, JobSpec, Level, NewJob, Rule, Team};

    use super::*;

    /// Returns a state with the teams `a` and `b`. Each has a set and an action of its own name.
    fn state_with_teams() -> State {
        let mut state = State::default();
        assert!(
            state.apply(Timestamp::ZERO, Command::RaiseLevel { to: Level::NEWEST }).reply.is_ok()
        );
        let put = |rule| DeclaredChange::PutRule(Box::new(rule));
        for name in ["a", "b"] {
            let (definition, offer) = (String::new(), Box::default());
            let action = DeclaredChange::PutAction { name: name.into(), definition, offer };
            for (set, changes) in [
                ("teams", vec![put(Rule::Team(name.into(), Team::default()))]),
                (name, vec![action, put(Rule::Owner(name.into(), name.into()))]),
            ] {
                let declare = Declare { set: set.into(), revision: state.revision(), changes };
                let reply = state.apply(Timestamp::ZERO, Command::Declare(Box::new(declare))).reply;
                assert!(reply.is_ok(), "{reply:?}");
            }
        }
        state
    }

    #[test]
    fn a_team_gets_only_its_own_samples() {
        let (mut state, mut samples) = (state_with_teams(), Samples::default());
        samples.close(Timestamp::from_ms(1), &state);
        for (number, action) in (1..).zip(["a", "b", "b"]) {
            let new = NewJob::new(JobId::from_bytes([number; 16]), 0, JobSpec::of(action));
            for event in state.apply(Timestamp::from_ms(2), Command::Submit(new)).events {
                samples.record(&state, &event);
            }
        }
        samples.close(Timestamp::from_ms(3), &state);
        let [a, b] = ["a", "b"].map(TeamName::from);
        for (teams, jobs) in [(vec![&a], 1), (vec![&b], 2), (vec![&a, &b], 3)] {
            let found = samples.since(None, Some(&teams));
            let found: Vec<_> = found.iter().map(|one| (one.submitted, one.due)).collect();
            assert_eq!(found, [(0, 0), (jobs, jobs)], "{teams:?}");
        }
    }

    #[test]
    fn keeps_only_the_latest_samples() {
        let mut samples = Samples::default();
        let count = u64::try_from(SAMPLES_MAX).unwrap() + 5;
        for ms in 1..=count {
            samples.close(Timestamp::from_ms(ms), &State::default());
        }
        let kept = samples.since(None, None);
        assert_eq!(kept.len(), SAMPLES_MAX);
        assert_eq!(kept.last().map(|sample| sample.at), Some(Timestamp::from_ms(count)));
        assert_eq!(samples.since(Some(Timestamp::from_ms(count - 2)), None).len(), 2);
    }

    #[test]
    fn samples_record_the_oldest_due_age() {
        let mut samples = Samples::default();
        let queue = |action: &str, due, oldest_due| QueueStatus {
            maintenance: None,
            action: action.into(),
            pause: None,
            due,
            scheduled: 1,
            running: 2,
            oldest_due,
        };
        let queues = [
            queue("a", 3, Some(Timestamp::from_ms(400))),
            queue("b", 4, Some(Timestamp::from_ms(900))),
            queue("c", 0, None),
        ];
        for queue in &queues {
            samples.cluster.current.include_queue(queue, Timestamp::from_ms(1_000));
        }
        samples.close(Timestamp::from_ms(1_000), &State::default());
        let expected = Sample {
            at: Timestamp::from_ms(1_000),
            due: 7,
            running: 6,
            scheduled: 3,
            oldest_due_ms: 600,
            ..Sample::default()
        };
        assert_eq!(samples.since(None, None), [expected]);
    }
}
