//! The encodings that feature level 10 has added.

use stint_core::{Command, MemberRole, MembersChange, Parts, WorkerId};

use super::{Level, assert_golden, of_level, samples};

#[test]
fn stored_waits_match_the_golden_file() {
    let commands = vec![("report_waits", samples::waiting::command())];
    let encoded = of_level(Level::new(10), commands, &samples::waiting::parts());
    assert_golden(include_str!("../../tests/golden/waiting.hex"), &encoded);
}

#[test]
fn keys_match_the_golden_file() {
    let mut encoded =
        of_level(Level::new(10), samples::waiting::key_commands(), &samples::waiting::key_parts());
    // Older replicas must be able to apply this one.
    encoded.extend(
        of_level(Level::FLOOR, samples::waiting::hold_key(), &samples::waiting::key_parts())
            .into_iter()
            .take(1),
    );
    assert_golden(include_str!("../../tests/golden/keys.hex"), &encoded);
}

#[test]
fn holds_values_and_periods_match_the_golden_file() {
    let encoded = of_level(Level::new(10), samples::work::commands(), &samples::work::parts());
    assert_golden(include_str!("../../tests/golden/work.hex"), &encoded);
}

#[test]
fn debouncing_and_triggers_match_the_golden_file() {
    let encoded = of_level(Level::new(10), samples::events::commands(), &samples::events::parts());
    assert_golden(include_str!("../../tests/golden/events.hex"), &encoded);
}

#[test]
fn member_roles_match_the_golden_file() {
    let [replica, voter, leaving] = [1, 2, 3].map(|id| WorkerId::new(id).expect("an id"));
    let (role, level) = (MemberRole::Standby, Level::new(10));
    let changes = [
        ("assign", MembersChange::Assign { replica, role }),
        ("forget", MembersChange::Forget { replica }),
    ];
    let commands = changes.map(|(name, change)| (name, Command::Members(Box::new(change))));
    let roles = [(replica, role), (voter, MemberRole::Voter), (leaving, MemberRole::Leaving)];
    let former_hosts = vec![(leaving, "a".to_owned())];
    let parts = Parts { member_roles: roles.into(), former_hosts, level, ..Parts::default() };
    let encoded = of_level(level, commands.into(), &parts);
    assert_golden(include_str!("../../tests/golden/roles.hex"), &encoded);
}
