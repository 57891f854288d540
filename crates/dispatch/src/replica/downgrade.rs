//! Removes from a worker's commands what the cluster's feature level does not have yet.
//!
//! The worker is told to repeat its offer when the level has risen.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    ActionName, ActionOffer, Command, ExitCause, Feature, Fencing, Level, Previous, Profile,
};

/// Makes `command` acceptable to a cluster at `level`.
pub(super) fn strip_newer_fields(level: Level, command: &mut Command) {
    if !level.supports(Feature::FencingReports) {
        strip_fencing(command);
    }
    if !level.supports(Feature::WorkerLevels) {
        strip_level_seven_fields(command);
    }
    if !level.supports(Feature::UnresolvedWork)
        && let Command::Finish { runs, .. } = command
    {
        for run in runs {
            run.error_line = None;
        }
    }
    if !level.supports(Feature::RetryControl) {
        strip_retry_control(command);
    }
    if !level.supports(Feature::Disconnects) {
        strip_level_six_fields(command);
    }
}

fn strip_fencing(command: &mut Command) {
    let profile = if let Command::Register(new) = command {
        &mut new.profile
    } else if let Command::Offer(new) = command {
        &mut new.profile
    } else {
        return;
    };
    if let Some(profile) = profile {
        Arc::make_mut(profile).fencing = Fencing::Unknown;
    }
}

fn strip_level_seven_fields(command: &mut Command) {
    let (profile, actions) = if let Command::Register(new) = command {
        (&mut new.profile, &mut new.actions)
    } else if let Command::Offer(new) = command {
        if let Some(declared) = &mut new.declared {
            declared.missing_secrets = Arc::default();
            declared.also_refused = Arc::default();
        }
        (&mut new.profile, &mut new.actions)
    } else {
        return;
    };
    for offer in actions.values_mut() {
        offer.tags.clear();
    }
    if let Some(profile) = profile {
        let profile = Arc::make_mut(profile);
        profile.level = Level::default();
        profile.reserves.clear();
    }
}

/// Turns the exits that control a retry into ordinary failures.
fn strip_retry_control(command: &mut Command) {
    let Command::Finish { runs, .. } = command else { return };
    for cause in runs.iter_mut().map(|run| &mut run.exit.cause) {
        if let ExitCause::RetryAfter(delay) | ExitCause::Snooze(delay) = *cause {
            *cause = ExitCause::AskedToWait(delay);
        } else if let ExitCause::BadResult(reason) = cause {
            *cause = ExitCause::CouldNotStart(std::mem::take(reason));
        } else if *cause == ExitCause::NoRetry {
            *cause = ExitCause::Own;
        }
    }
}

/// Makes `command` acceptable to a cluster below level 6. Its runs then end with the worker's lease.
fn strip_level_six_fields(command: &mut Command) {
    if let Command::Register(new) = command {
        new.previous = Previous::default();
        strip_offer(&mut new.profile, &mut new.actions);
    } else if let Command::Offer(new) = command {
        strip_offer(&mut new.profile, &mut new.actions);
    } else if let Command::Finish { runs, .. } = command {
        for run in runs {
            run.usage = None;
        }
    }
}

fn strip_offer(
    profile: &mut Option<Arc<Profile>>,
    actions: &mut BTreeMap<ActionName, ActionOffer>,
) {
    if let Some(profile) = profile {
        let profile = Arc::make_mut(profile);
        profile.keeps_runs = false;
        profile.unable.clear();
    }
    for offer in actions.values_mut() {
        offer.traits.disconnect_timeout = None;
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{
        CapacityMap, DeclaredOffer, Epoch, Exit, Finished, JobId, LeaseId, Offer, Span, WorkerId,
    };

    use super::*;

    #[test]
    fn retry_control_is_a_plain_failure_below_level_seven() {
        let causes = [
            ExitCause::NoRetry,
            ExitCause::RetryAfter(Span::ZERO),
            ExitCause::Snooze(Span::ZERO),
            ExitCause::BadResult(String::new()),
        ];
        let runs = causes.map(|cause| Finished {
            job: JobId::from_bytes([1; 16]),
            lease: LeaseId(1),
            exit: Exit { cause, code: 1, signal: None },
            result: None,
            usage: None,
            output: None,
            error_line: None,
        });
        let mut command = Command::Finish {
            worker: WorkerId::new(1).unwrap(),
            epoch: Epoch(1),
            runs: runs.into(),
        };
        strip_newer_fields(Level::SIXTH, &mut command);
        assert_eq!(command.needs_level(), Level::FIRST);
    }

    #[test]
    fn an_offer_keeps_the_fields_of_the_clusters_level() {
        let missing_secrets = Arc::new([("dump".to_owned(), "db".to_owned())].into());
        let offer = Command::Offer(Box::new(Offer {
            worker: WorkerId::new(1).unwrap(),
            epoch: Epoch(1),
            number: 1,
            capacity: CapacityMap::default(),
            actions: [(
                "dump".into(),
                ActionOffer { tags: ["db".to_owned()].into(), ..ActionOffer::default() },
            )]
            .into(),
            declared: Some(DeclaredOffer { missing_secrets, ..DeclaredOffer::default() }),
            profile: Some(Arc::new(Profile {
                level: Level::SEVENTH,
                fencing: Fencing::Guardian,
                ..Profile::default()
            })),
        }));
        for (level, needed) in [
            (Level::SIXTH, Level::FIFTH),
            (Level::SEVENTH, Level::SEVENTH),
            (Level::EIGHTH, Level::EIGHTH),
        ] {
            let mut command = offer.clone();
            strip_newer_fields(level, &mut command);
            assert_eq!(command.needs_level(), needed);
        }
    }
}
