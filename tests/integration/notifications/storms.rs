//! Storm limiting never hides the current state of a subject.

use std::collections::BTreeSet;
use std::fs;

use super::servers::Receiver;
use super::{apply, cluster, write_secret};
use crate::support::cluster::path;
use crate::support::{text, wait_for};

/// Replays the received events as the paging service would, and returns the keys of the open incidents.
fn open_incidents(pager: &Receiver) -> BTreeSet<String> {
    let mut open = BTreeSet::new();
    for request in pager.requests(0) {
        let key = text(&request.body["dedup_key"]).to_owned();
        if request.body["event_action"] == "trigger" {
            open.insert(key);
        } else {
            open.remove(&key);
        }
    }
    open
}

#[cfg(all_tests)]
#[test]
fn every_schedule_in_a_storm_opens_and_resolves_its_incident() {
    let cluster = cluster(&["declared_actions = true"]);
    let (pager, broken) = (Receiver::start(0), cluster.dir().join("broken"));
    write_secret(&cluster, "pd", &"k".repeat(32));
    let names = ["a", "b", "c", "d"];
    let schedules = names.map(|name| format!("{{ name = '{name}', schedule = '0 0 29 2 *' }}"));
    let file = format!(
        "defaults.notify = {{ failure = 'pd', recovery = 'pd' }}\n\
         [notifiers.pd]\nstorm.max = 2\n\
         webhook = {{ url = '{}', form = 'pagerduty', routing_key = '{{secret:pd}}' }}\n\
         [actions.backup]\nshell = 'test ! -e {}'\nschedules = [{}]",
        pager.url,
        path(&broken),
        schedules.join(", ")
    );
    apply(&cluster, &file);
    let run_all_until = |count: usize| {
        for name in names {
            cluster.stint(&["cron", "run", "backup", "--name", name]).assert_code(0);
        }
        wait_for(&format!("{count} open incidents"), || {
            let open = open_incidents(&pager);
            if open.len() == count { Ok(()) } else { Err(format!("{open:?}")) }
        });
    };
    fs::write(&broken, "").expect("I/O error");
    run_all_until(names.len());
    fs::remove_file(&broken).expect("I/O error");
    run_all_until(0);
}

#[test]
fn last_message_of_a_flapping_check_has_its_current_state() {
    let cluster = cluster(&["declared_actions = true"]);
    let chat = Receiver::start(0);
    let file = format!(
        "checks.feed.notify = {{ failure = 'chat', recovery = 'chat' }}\n\
         [notifiers.chat]\nwebhook.url = '{}'\nstorm = {{ max = 1, within = '4s' }}",
        chat.url
    );
    apply(&cluster, &file);
    for code in ["1", "0", "2", "0", "3"] {
        assert_eq!(cluster.stint(&["check", "feed", "--exit-code", code]).code, Some(0));
    }
    wait_for("all five to be sent or counted", || {
        let all = chat.requests(0);
        let counts = all.iter().map(|request| request.body["folded"].as_u64().unwrap_or(0).max(1));
        if counts.sum::<u64>() == 5 { Ok(()) } else { Err(format!("{:?}", chat.titles())) }
    });
    assert_eq!(chat.titles().pop().expect("no title"), "feed failed with exit code 3");
}
