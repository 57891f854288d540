//! Compares the estimate of an event's memory, which bounds a replica's recent events, with the allocator's count.

use std::sync::Arc;

use stint_core::{Event, State};

use crate::recording::{entries_of, logs_in};
use crate::{brief, sample};

/// The number of events after which the rest of a log is skipped, because the test keeps them all.
const EVENTS_MAX: usize = 5_000;

#[test]
fn dropping_events_frees_about_their_estimate() {
    let (mut estimated, mut freed) = (0, 0);
    for path in sample(logs_in("level-9")) {
        let (mut state, mut events) = (State::default(), Vec::new());
        for (at, command, budget) in entries_of(&path) {
            if events.len() < EVENTS_MAX {
                events.extend(state.apply_within(at, command, budget).events);
            }
        }
        // The workflow that runs share is not counted.
        let runs = events.iter().filter_map(|event| event.job()?.workflow_run());
        let _workflows: Vec<_> = runs.map(|run| Arc::clone(&run.workflow)).collect();
        // The last event that refers to a record now frees it.
        drop(state);
        for event in events {
            let (estimate, name) =
                (Event::memory_bytes(std::slice::from_ref(&event)), brief(&event, 200));
            let bytes = allocation_counter::measure(|| drop(event)).bytes_current;
            let bytes = usize::try_from(-bytes).expect("dropping allocates nothing");
            // The nodes of small B-trees are mostly empty.
            assert!(
                bytes <= 2 * estimate + 4_096,
                "{bytes} bytes are estimated as {estimate}: {name}"
            );
            (estimated, freed) = (estimated + estimate, freed + bytes);
        }
    }
    assert!((freed..4 * freed).contains(&estimated), "{freed} bytes are estimated as {estimated}");
}
