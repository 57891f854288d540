//! Tests schedule syntax, clock changes and errors, and compares random schedules with another cron library.

mod schedule {
    mod clock_set;
    mod days;
    mod dialect;
    mod differential;
    mod line;
    mod months;
    mod oracle;
    mod refused;
    mod rng;
    mod times;
    mod wall;
}
