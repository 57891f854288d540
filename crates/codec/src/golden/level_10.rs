//! The encodings that feature level 10 has added.

use super::{Level, assert_golden, of_level, samples};

#[test]
fn stored_waits_match_the_golden_file() {
    let commands = vec![("report_waits", samples::waiting::command())];
    let encoded = of_level(Level::new(10), commands, &samples::waiting::parts());
    assert_golden(include_str!("../../tests/golden/waiting.hex"), &encoded);
}

#[test]
fn holds_values_and_periods_match_the_golden_file() {
    let encoded = of_level(Level::new(10), samples::work::commands(), &samples::work::parts());
    assert_golden(include_str!("../../tests/golden/work.hex"), &encoded);
}
