//! Tests workflows and jobs that wait for other jobs: an example for each rule, and random graphs under faults.

mod workflows {
    mod after;
    mod budget;
    mod cancel;
    mod cluster;
    mod declare;
    mod memory;
    mod random;
    mod results;
    mod resume;
    mod steps;
}
