//! Tests schedule syntax, clock changes and errors, and compares random schedules with another cron library.

mod schedule {
    mod count;
    mod dates;
    mod days;
    mod dialect;
    mod differential;
    mod dst;
    mod errors;
    mod line;
    mod months;
    mod oracle;
    #[cfg(test)]
    mod periods;
    mod seeds;
    mod stored;
    mod timeline;
    mod times;
    mod wall;
    mod words;
}
