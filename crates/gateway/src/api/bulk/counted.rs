//! Binds a bulk operation to the jobs that its dry run counted.

use stint_core::{Filter, Job, State, Status, Timestamp};

use crate::api::ApiError;
use crate::parse::quoted;

/// What a dry run saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counted {
    /// The sequence number of the last job that existed.
    pub(super) up_to: u64,
    at: Timestamp,
    /// The filter's upper bounds in time, which a client may compute from the current time.
    bounds: [Option<Timestamp>; 3],
}

impl Counted {
    pub(super) fn new(state: &State, filter: &Filter) -> Self {
        let bounds = [filter.until, filter.started_until, filter.ended_until];
        let up_to = filter.created_up_to.unwrap_or_else(|| state.last_job());
        Self { up_to, at: state.now(), bounds }
    }

    pub(super) fn text(&self) -> String {
        let bounds = self.bounds.map(|at| at.map_or_default(|at| at.as_ms().to_string()));
        let text = format!("{}-{}-{}", self.up_to, self.at.as_ms(), bounds.join("-"));
        text.trim_end_matches('-').to_owned()
    }

    pub(super) fn parse(text: &str) -> Result<Option<Self>, ApiError> {
        if text.is_empty() {
            return Ok(None);
        }
        let invalid = || ApiError::field("selection", "the `selection` of a dry run", quoted(text));
        let numbers =
            text.split('-').map(|it| (!it.is_empty()).then(|| it.parse::<u64>()).transpose());
        let numbers: Vec<_> = numbers.collect::<Result<_, _>>().map_err(|_| invalid())?;
        let time = |place: usize| numbers.get(place).copied().flatten().map(Timestamp::from_ms);
        let (up_to, at) = numbers.first().copied().flatten().zip(time(1)).ok_or_else(invalid)?;
        Ok(Some(Self { up_to, at, bounds: [2, 3, 4].map(time) }))
    }

    pub(super) fn restrict(&self, filter: &mut Filter) {
        let bounds = [&mut filter.until, &mut filter.started_until, &mut filter.ended_until];
        for (bound, counted) in bounds.into_iter().zip(self.bounds) {
            *bound = (*bound).into_iter().chain(counted).min();
        }
    }

    /// Checks whether a job that matches now may have been left out of the count, because it has changed since.
    pub(super) fn may_lack(&self, job: &Job, filter: &Filter, needs_finished: bool) -> bool {
        let has = |status| filter.statuses.contains(&status);
        let is_any_status = filter.statuses.is_empty()
            || !job.is_finished() && has(Status::Waiting) && has(Status::Running);
        job.last_updated > self.at
            && (needs_finished || !is_any_status || filter.depends_on_attempts())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_bound_does_not_widen_the_selection() {
        let filter = |ms| Filter { ended_until: Some(Timestamp::from_ms(ms)), ..Filter::default() };
        let text = Counted::new(&State::default(), &filter(5)).text();
        let mut later = filter(9);
        Counted::parse(&text).unwrap().unwrap().restrict(&mut later);
        assert_eq!(later, filter(5));
        for text in ["1", "-1", "1-x"] {
            assert!(Counted::parse(text).is_err(), "{text}");
        }
    }
}
