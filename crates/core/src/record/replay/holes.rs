//! The separate list of a cron's holes before [`crate::Feature::PeriodOutcomes`], which moves them into its periods.

use crate::record::{TimeRange, limits};

/// The holes of one cron.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Holes {
    /// At most [`limits::HOLES_MAX`] separate ranges, oldest first. After an overflow, the oldest includes covered time.
    pub all: Vec<TimeRange>,
}

impl Holes {
    pub(crate) fn add(&mut self, new: TimeRange) {
        self.all.push(new);
        self.normalize();
    }

    pub(crate) fn remove(&mut self, range: TimeRange) {
        if self.all.iter().any(|it| it.after.max(range.after) < it.until.min(range.until)) {
            let parts = self.all.iter().flat_map(|it| {
                [
                    TimeRange { until: it.until.min(range.after), ..*it },
                    TimeRange { after: it.after.max(range.until), ..*it },
                ]
            });
            self.all = parts.collect();
            self.normalize();
        }
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.all.len() <= limits::HOLES_MAX
            && self.all.is_sorted_by(|previous, next| previous.until < next.after)
    }

    fn normalize(&mut self) {
        self.all.retain(|it| it.after < it.until);
        self.all.sort_unstable();
        self.all.dedup_by(|next, previous| {
            let touches = next.after <= previous.until;
            if touches {
                previous.until = previous.until.max(next.until);
            }
            touches
        });
        while self.all.len() > limits::HOLES_MAX
            && let [oldest, next, ..] = self.all.as_mut_slice()
        {
            next.after = oldest.after;
            self.all.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Timestamp;

    fn range(after: u64, until: u64) -> TimeRange {
        TimeRange { after: Timestamp::from_ms(after), until: Timestamp::from_ms(until) }
    }

    #[test]
    fn a_full_list_forgets_no_hole() {
        let mut holes = Holes::default();
        for number in 0..100 {
            holes.add(range(2 * number, 2 * number + 1));
        }
        assert_eq!((holes.all.len(), holes.all[0]), (limits::HOLES_MAX, range(0, 73)));
        holes.remove(range(1, 198));
        assert_eq!(holes.all, [range(0, 1), range(198, 199)]);
    }
}
