//! Drives a new cluster through the failpoints on the way to the newest feature level.

use std::time::{Duration, Instant};

use crate::support::{TIMEOUT, wait_for};

use super::driver::{Driver, FAIL_ACTIONS};

impl Driver {
    /// Starts the cluster, which raises its feature level. That happens only once, so each replica gets a
    /// different action.
    pub(super) fn exercise_level_rise(mut self, [raised, proposed]: [&str; 2]) {
        // Pause comes last, because after a pause the level rises and the failpoint is never reached again.
        let first = format!("{proposed}=1*return(error)->1*return(crash)\n");
        let proposes_last = format!("{proposed}=1*return(pause)\n");
        for (i, action) in FAIL_ACTIONS.iter().enumerate() {
            self.set_failpoints(i, &format!("{first}{raised}=1*return({action})\n"));
            self.cluster.spawn(i);
        }
        let deadline = Instant::now() + TIMEOUT;
        let has_hit = |log: &str, failpoint: &str, action: &str| {
            log.contains(&format!("failpoint {failpoint}: {action}"))
        };
        let mut exits = [0; 3];
        loop {
            for (i, exits) in exits.iter_mut().enumerate() {
                let Some(exit) = self.cluster.try_wait(i) else { continue };
                *exits += 1;
                let log = self.cluster.log(i);
                let crashed = has_hit(&log, proposed, "crash") || has_hit(&log, raised, "crash");
                let failed = has_hit(&log, raised, "error") && !exit.success();
                assert!(crashed || failed, "replica {i} ended with {exit}: {log}");
                // The replica may have crashed as the leader, before it applied the new level.
                let was_hit = has_hit(&log, raised, FAIL_ACTIONS[i]);
                let remaining = format!("{raised}=1*return({})\n", FAIL_ACTIONS[i]);
                let remaining = if was_hit { "" } else { remaining.as_str() };
                self.set_failpoints(i, &format!("{proposes_last}{remaining}"));
                self.cluster.spawn(i);
            }
            let logs: Vec<_> = (0..3).map(|i| self.cluster.log(i)).collect();
            let all_raised =
                logs.iter().zip(FAIL_ACTIONS).all(|(log, action)| has_hit(log, raised, action));
            let all_proposed = FAIL_ACTIONS
                .iter()
                .all(|action| logs.iter().any(|log| has_hit(log, proposed, action)));
            if all_raised && all_proposed && exits[1] > 0 && exits[2] > 0 {
                break;
            }
            assert!(Instant::now() < deadline, "{all_raised} {all_proposed} {exits:?}: {logs:#?}");
            std::thread::sleep(Duration::from_millis(20));
        }
        for i in 0..3 {
            self.set_failpoints(i, "");
            wait_for("the replica to be ready", || {
                // A failed replica may take a moment to exit.
                if self.cluster.try_wait(i).is_some() {
                    self.cluster.spawn(i);
                }
                self.cluster.check_ready(i)
            });
        }
        for i in 0..3 {
            wait_for("the newest feature level", || {
                let status = self.cluster.get(i, "/api/v0/meta/cluster_status")?;
                if status.json()["featureLevel"] == status.json()["newestFeatureLevel"] {
                    Ok(())
                } else {
                    Err(status.body)
                }
            });
        }
        self.assert_runs_jobs();
    }
}
