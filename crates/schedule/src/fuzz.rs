//! Fuzzes the schedule parser: any input is either rejected with a message or produces increasing ticks.

use stint_core::Timestamp;

use crate::Schedule;

#[test]
fn any_text_is_rejected_or_has_increasing_ticks() {
    bolero::check!().for_each(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let (zone, text) = text.split_once('\n').unwrap_or(("", &text));
        let schedule = match Schedule::parse(text, Some(zone)) {
            Ok(schedule) => schedule,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        // The stored form must parse to the same schedule.
        let kept = Schedule::parse_stored(schedule.text(), schedule.time_zone());
        assert_eq!(kept.as_ref(), Ok(&schedule), "the stored form round-trips");
        let anchor = Timestamp::from_ms(1_700_000_000_123);
        let mut after = anchor;
        for _ in 0..5 {
            let Some(tick) = schedule.next_after(after, anchor) else { return };
            assert!(tick > after, "{tick:?} after {after:?}");
            let before = Timestamp::from_ms(tick.as_ms() - 1);
            assert_eq!(schedule.next_after(before, anchor), Some(tick), "no tick is skipped");
            after = tick;
        }
    });
}
