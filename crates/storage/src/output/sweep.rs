//! Deletes the output of removed jobs, and reclaims its space.

use std::{sync::Arc, thread, time::Instant};

use stint_failpoint::failpoint;

use super::{Absent, Output, period::Harm, period::Period};
use crate::{
    Error, Gone,
    directory::check_reserve,
    limits::{SWEEP_ANEW_PART, SWEEP_JOBS},
};

/// The outcome of sweeping a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Swept {
    /// The output of this many jobs, possibly zero, was deleted in place.
    Deleted(u64),
    /// The period was rewritten, and now holds the output of this many jobs.
    Anew(u64),
    /// The period does not exist, or was removed.
    Gone,
    /// The period was corrupt or the caller stopped the sweep. It must be swept again.
    Interrupted,
}

/// A callback that returns which jobs to keep, or `None` to stop.
type Keeps<'a> = dyn Fn(&[[u8; 16]]) -> Result<Option<Vec<bool>>, Error> + 'a;

/// The result of replacing a period: its successor is active, or it was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    Successors,
    Nobodys,
}

/// The number of kept and removed jobs in a period.
#[derive(Debug, Default)]
struct Survey {
    kept: u64,
    gone: u64,
}

impl Output {
    /// Deletes the output of all jobs in period `seen` that `keeps` rejects. An empty period is removed if
    /// `may_end` is set, which means that no new job will write to it. Stops early if `keeps` returns `None`.
    /// Concurrent appends wait a few milliseconds at most.
    pub fn sweep(
        &self,
        seen: Gone,
        may_end: bool,
        keeps: impl Fn(&[[u8; 16]]) -> Result<Option<Vec<bool>>, Error>,
    ) -> Result<Swept, Error> {
        let Some(period) = self.period(seen.period, Absent::Skip)? else { return Ok(Swept::Gone) };
        failpoint!("storage::output::sweep")?;
        let Some(survey) = self.survey(&period, &keeps)? else { return Ok(Swept::Interrupted) };
        let gone = survey.gone.max(seen.unswept) + seen.swept;
        if gone > 0 && gone >= survey.kept / SWEEP_ANEW_PART {
            return self.write_anew(period, may_end, &keeps);
        }
        if survey.gone > 0 {
            self.delete_gone(&period, &keeps)?;
        }
        Ok(Swept::Deleted(survey.gone))
    }

    fn survey(&self, period: &Arc<Period>, keeps: &Keeps<'_>) -> Result<Option<Survey>, Error> {
        let mut survey = Survey::default();
        let whole = self.for_all(period, keeps, |_, kept, gone| {
            survey.kept += count(kept);
            survey.gone += count(gone);
            Ok(true)
        })?;
        Ok(whole.then_some(survey))
    }

    fn delete_gone(&self, period: &Arc<Period>, keeps: &Keeps<'_>) -> Result<(), Error> {
        self.for_all(period, keeps, |period, _, gone| {
            period.delete(gone)?;
            Ok(true)
        })?;
        Ok(())
    }

    fn write_anew(
        &self,
        period: Arc<Period>,
        may_end: bool,
        keeps: &Keeps<'_>,
    ) -> Result<Swept, Error> {
        let ledger = &self.inner.ledger;
        check_reserve(ledger.data())?;
        let successor = Arc::new(ledger.create_next(&period)?);
        let mut kept = 0;
        let copied = match period.begin_anew(&successor) {
            Ok(()) => self.for_all(&period, keeps, |period, jobs, _| {
                kept += count(jobs);
                for job in jobs {
                    if !period.copy(job)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }),
            Err(harm) => self.suffer(&period, harm).map(|()| false),
        };
        let copied = failpoint!("storage::output::anew").map_err(Error::from).and(copied);
        let replaced = match copied {
            Ok(true) => self.replace(&period, &successor, may_end),
            other => other.map(|_| None),
        };
        period.stay();
        drop(successor);
        let former = (period.number(), period.generation());
        // Close the files before removing them, unless a reader still holds the period.
        drop(period);
        match replaced {
            Ok(Some(Owner::Successors)) => {
                ledger.remove_generation(former)?;
                Ok(Swept::Anew(kept))
            }
            Ok(Some(Owner::Nobodys)) => {
                ledger.discard_next(former)?;
                ledger.remove(former.0)?;
                Ok(Swept::Gone)
            }
            Ok(None) => {
                ledger.discard_next(former)?;
                Ok(Swept::Interrupted)
            }
            Err(error) => {
                // If this fails, the next start removes the files.
                drop(ledger.discard_next(former));
                Err(error)
            }
        }
    }

    /// Replaces the period with its successor, or removes it if it is empty and `may_end` is set. Returns
    /// `None` if the replacement was not possible.
    fn replace(
        &self,
        period: &Arc<Period>,
        successor: &Arc<Period>,
        may_end: bool,
    ) -> Result<Option<Owner>, Error> {
        // Sync most of the data now, before writers are blocked.
        if successor.sync().is_err() {
            return Ok(None);
        }
        let mut open = self.opened()?;
        let Some(at) = open.periods.iter().position(|one| Arc::ptr_eq(one, period)) else {
            return Ok(None);
        };
        let ledger = &self.inner.ledger;
        let replaced = period.replace(|is_empty| {
            if is_empty && may_end {
                ledger.retire(period.number())?;
                return Ok(Owner::Nobodys);
            }
            ledger.put_in_force(successor)?;
            Ok(Owner::Successors)
        });
        match replaced {
            Ok(Some(place)) => {
                let place = place?;
                open.periods.remove(at);
                if place == Owner::Successors {
                    open.periods.push(Arc::clone(successor));
                }
                Ok(Some(place))
            }
            Ok(None) => Ok(None),
            Err(harm) => {
                drop(open);
                self.suffer(period, harm).map(|()| None)
            }
        }
    }

    /// Visits a period's jobs in steps, and passes the kept and removed ones to `work`. Returns `false` if a
    /// callback stopped the scan or the period failed.
    fn for_all(
        &self,
        period: &Arc<Period>,
        keeps: &Keeps<'_>,
        mut work: impl FnMut(&Period, &[[u8; 16]], &[[u8; 16]]) -> Result<bool, Harm>,
    ) -> Result<bool, Error> {
        let mut after = None;
        loop {
            let start = Instant::now();
            let jobs = match period.jobs(after, SWEEP_JOBS) {
                Ok(jobs) => jobs,
                Err(harm) => return self.suffer(period, harm).map(|()| false),
            };
            let Some(last) = jobs.last() else { return Ok(true) };
            after = Some(*last);
            let Some(kept) = keeps(&jobs)? else { return Ok(false) };
            let (mut stay, mut go) = (Vec::new(), Vec::new());
            for (job, is_kept) in jobs.iter().zip(kept) {
                if is_kept { stay.push(*job) } else { go.push(*job) }
            }
            match work(period, &stay, &go) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(harm) => return self.suffer(period, harm).map(|()| false),
            }
            // Sleep as long as the step took, to leave disk and CPU time for other work.
            thread::sleep(start.elapsed());
        }
    }
}

fn count(jobs: &[[u8; 16]]) -> u64 {
    u64::try_from(jobs.len()).unwrap_or(u64::MAX)
}
