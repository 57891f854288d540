//! The encodings of waits, loans and reservations.

use super::{Level, assert_golden, of_level, samples};

#[test]
fn stored_waits_match_the_golden_file() {
    let commands = vec![("report_waits", samples::waiting::command())];
    let encoded = of_level(Level::new(10), commands, &samples::waiting::parts());
    assert_golden(include_str!("../../tests/golden/waiting.hex"), &encoded);
}
