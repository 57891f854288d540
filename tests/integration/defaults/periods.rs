//! Each date of a schedule has one job, and a wait for a step sees all ticks.

#![cfg(all_tests)]

use jiff::{SignedDuration, Timestamp};

use super::Shop;
use crate::support::{text, wait_for};

#[test]
fn moving_a_daily_tick_neither_repeats_nor_loses_its_date() {
    // These zones have the same time of day, far from midnight, on consecutive dates.
    let hours = if Timestamp::now().as_second() / 3_600 % 24 == 11 { 14 } else { 12 };
    let moved = |east: i64, at: Timestamp| {
        let time = (at + SignedDuration::from_hours(east)).strftime("%-S %-M %-H");
        format!(
            "[actions.bill]\nshell = 'echo $STINT_SCHEDULED_DATE >> DIR/ledger'\n\
             schedules = [{{ schedule = '{time} * * *', time_zone = 'Etc/GMT{:+}' }}]",
            -east
        )
    };
    let shop = Shop::open("set = 'default'");
    let apply_until = |jobs: String, pointer: &str, count: u64| {
        shop.apply(&jobs, &[]).assert_code(0);
        wait_for(pointer, || {
            let cron = shop.json("cron get bill");
            if cron.pointer(pointer).is_some_and(|it| it == count) {
                Ok(())
            } else {
                Err(cron.to_string())
            }
        });
    };
    let first = Timestamp::now() + SignedDuration::from_secs(10);
    apply_until(moved(hours - 24, first), "/fired", 1);
    wait_for("a later second", || {
        if Timestamp::now() > first + SignedDuration::from_secs(2) { Ok(()) } else { Err(()) }
    });

    apply_until(moved(hours, first + SignedDuration::from_secs(1)), "/fired", 2);
    apply_until(
        moved(hours, Timestamp::now() + SignedDuration::from_secs(10)),
        "/skipped/covered",
        1,
    );

    let dates = [hours - 24, hours]
        .map(|east| (first + SignedDuration::from_hours(east)).strftime("%F").to_string());
    assert_eq!(shop.ledger(), dates.join(" "));
}

#[test]
fn a_wait_for_a_step_needs_it_for_every_tick() {
    let shop = Shop::open(
        "[actions.twice]\nschedules = [{ schedule = '0 0,12 * * *' }]\nsteps.load.shell = 'test -e DIR/up'\n\
         steps.fail = { shell = 'false', after = 'load' }\n\
         [actions.report]\nschedules = [{ schedule = '0 18 * * *' }]\n\
         steps.wait.wait_for = { action = 'twice.load', timeout = '3s' }",
    );
    let run = |action: &str, at: &str| {
        let job = shop.json(&format!("cron run {action} --at 2020-01-01{at}"));
        text(&shop.0.wait_for_finish(0, text(&job["id"]))["status"]).to_owned()
    };
    run("twice", "T00:00:00Z");
    shop.end_outage();
    run("twice", "T12:00:00Z");
    assert_eq!(run("report", ""), "error");
    run("twice", "T00:00:00Z");
    assert_eq!(run("report", ""), "done");
}
