//! Tests that each problem produces its warning, and that a healthy cluster produces none.

use std::time::Duration;

use stint_consensus::{Build, ClusterStatus, Condition, Member, MemberStatus};
use stint_core::{
    ActionName, ActionTraits, Command, Epoch, Incarnation, JobId, JobSpec, Level, NewJob, Policy,
    Registration, Span, State, Timestamp, WorkerId,
};
use stint_proto::v0::WarningDetail;

use super::*;
use crate::api::offers::Offers;
use crate::api::{alerts, issues};
use crate::limits::WARNINGS_PER_KIND_MAX;

mod views;

const NO_WARNINGS: [&str; 0] = [];

pub(in crate::api) fn id(number: u64) -> WorkerId {
    WorkerId::new(number).unwrap()
}

fn build(version: &str) -> Build {
    Build { newest_level: Level::FIRST, version: version.to_owned(), holds_level: false }
}

/// Returns a healthy voter as the leader sees it.
fn member(number: u64) -> MemberStatus {
    MemberStatus {
        id: id(number),
        member: Member { peer_address: "host:7500".to_owned(), client_address: String::new() },
        is_voter: true,
        lag: Some(3),
        is_reachable: Some(true),
        response_age: Some(Duration::from_millis(50)),
        learner_for: None,
        clock_ahead_ms: None,
        outdated_keys: None,
        connect_error: None,
        cut_from: Vec::new(),
        is_standby: false,
        build: Some(build("0.1.0")),
        condition: None,
    }
}

/// Returns a healthy cluster as seen by its leader, replica 1.
pub(in crate::api) fn cluster(voters: u64) -> ClusterStatus {
    ClusterStatus {
        cluster: [0; 16],
        id: id(1),
        leader: Some(id(1)),
        outage: None,
        term: 3,
        level: Level::FIRST,
        level_warnings: Vec::new(),
        last_log_index: 7,
        committed_index: 7,
        applied_index: 7,
        standstill: None,
        members: (1..=voters).map(member).collect(),
        disk: None,
        warnings: Vec::new(),
        no_vote: None,
    }
}

fn search<T>(status: &ClusterStatus, state: &State, view: impl FnOnce(&Search<'_>) -> T) -> T {
    view(&Search::new(
        state,
        status,
        state.now(),
        &Offers::default(),
        &Reads::default(),
        Scope::Cluster,
    ))
}

fn collect(status: &ClusterStatus, state: &State) -> Vec<WarningDetail> {
    search(status, state, |search| issues::warnings(search, KINDS).of_cluster)
}

fn warnings_in(status: &ClusterStatus, state: &State) -> Vec<String> {
    collect(status, state).into_iter().map(|warning| warning.text).collect()
}

/// Returns the warnings for a cluster without workers or jobs.
fn warnings_for(status: &ClusterStatus) -> Vec<String> {
    warnings_in(status, &State::default())
}

/// Applies a change to a cluster of three and returns the single resulting warning.
fn single_warning(change: impl FnOnce(&mut ClusterStatus)) -> String {
    let mut cluster = cluster(3);
    change(&mut cluster);
    let mut all = warnings_for(&cluster);
    assert_eq!(all.len(), 1, "{all:?}");
    all.remove(0)
}

#[test]
fn healthy_cluster_has_no_warnings() {
    assert_eq!(warnings_for(&cluster(3)), NO_WARNINGS);
    assert_eq!(warnings_for(&cluster(5)), NO_WARNINGS);
    // A follower does not know which members are reachable.
    let mut follower = ClusterStatus { id: id(2), ..cluster(3) };
    for member in &mut follower.members {
        (member.lag, member.response_age) = (None, None);
        member.is_reachable = (member.id == id(2)).then_some(true);
    }
    assert_eq!(warnings_for(&follower), NO_WARNINGS);
}

#[test]
fn warns_about_an_unreachable_member() {
    let mut cluster = cluster(3);
    cluster.members[2].is_reachable = Some(false);
    cluster.members[2].response_age = Some(Duration::from_mins(5));
    let all = warnings_for(&cluster);
    assert_eq!(
        all[0],
        "only 2 of 3 voters are reachable and 2 are needed: one more loss stops all writes"
    );
    assert_eq!(
        all[1],
        "replica 000000000003 has been unreachable for 5 min: no valid answer from its peer port host:7500"
    );
    cluster.members[2].response_age = None;
    let never = "replica 000000000003 has been unreachable since replica 000000000001 became leader: no valid \
         answer from its peer port host:7500";
    assert_eq!(warnings_for(&cluster)[1], never);
}

#[test]
fn one_lost_voter_of_five_leaves_a_margin() {
    let mut cluster = cluster(5);
    cluster.members[4].is_reachable = Some(false);
    assert_eq!(warnings_for(&cluster).len(), 1, "{:?}", warnings_for(&cluster));
    cluster.members[3].is_reachable = Some(false);
    assert!(
        warnings_for(&cluster)[0].contains("one more loss stops"),
        "{:?}",
        warnings_for(&cluster)
    );
}

#[test]
fn includes_warnings_reported_by_members() {
    let warning = single_warning(|cluster| cluster.leader = None);
    assert!(warning.starts_with("no leader is known"), "{warning}");
    let warning = single_warning(|cluster| cluster.members[1].lag = Some(10_001));
    assert_eq!(warning, "replica 000000000002 lags: it is 10001 entries behind");
    let warning =
        single_warning(|cluster| cluster.members[1].clock_ahead_ms = Some(-3_600_000 * 25));
    assert!(warning.contains("000000000002 is 25 h behind cluster time"), "{warning}");
    let warning = single_warning(|cluster| cluster.members[1].clock_ahead_ms = Some(1_500));
    assert!(warning.contains("is 1 s ahead of cluster time"), "{warning}");
    let warning = single_warning(|cluster| cluster.members[2].build = Some(build("0.2.0")));
    assert!(warning.contains("000000000003 runs 0.2.0"), "{warning}");
}

#[test]
fn warns_when_cluster_time_is_frozen() {
    let warning = single_warning(|cluster| cluster.standstill = Some(Duration::from_mins(59)));
    assert!(
        warning.contains("set back") && warning.contains("stand still for 59 min"),
        "{warning}"
    );
    assert!(warning.ends_with("stint cluster reset-time"), "{warning}");
}

#[test]
fn warns_about_an_even_or_single_voter_count() {
    assert!(
        warnings_for(&cluster(4))[0].starts_with("4 replicas vote"),
        "{:?}",
        warnings_for(&cluster(4))
    );
    assert!(
        warnings_for(&cluster(1))[0].starts_with("the cluster has only one voter"),
        "{:?}",
        warnings_for(&cluster(1))
    );
}

#[test]
fn warns_about_a_learner_after_a_minute() {
    let mut cluster = cluster(3);
    let since = |seconds| Some(Duration::from_secs(seconds));
    cluster.members.push(MemberStatus {
        is_voter: false,
        lag: Some(1_000_000),
        learner_for: since(59),
        ..member(4)
    });
    assert_eq!(warnings_for(&cluster), NO_WARNINGS);
    cluster.members[3].learner_for = since(180);
    let all = warnings_for(&cluster);
    let expected = "replica 000000000004 has been a learner for 3 min and has not caught up: it is \
                 1000000 entries behind";
    assert!(all.len() == 1 && all[0].starts_with(expected), "{all:?}");
}

/// Returns a state with worker 1, which offers the action `scan` and has one unit of `scan` capacity.
fn state_with_worker() -> State {
    state_with_actions(&["scan".into()])
}

fn state_with_actions(actions: &[ActionName]) -> State {
    let mut state = State::default();
    let registration = Registration {
        previous: stint_core::Previous::default(),
        worker: id(1),
        incarnation: Incarnation(1),
        capacity: [("scan".into(), 1)].into_iter().collect(),
        actions: actions.iter().map(|it| (it.clone(), ActionTraits::default().into())).collect(),
        ttl: Span::from_ms(10_000),
        profile: None,
    };
    apply(&mut state, Command::Register(registration));
    apply(&mut state, Command::Confirm { worker: id(1), epoch: Epoch(1) });
    state
}

fn apply(state: &mut State, command: Command) {
    let outcome = state.apply(Timestamp::from_ms(1_000), command);
    outcome.reply.expect("the command succeeds");
}

fn submit(state: &mut State, number: u8, need: (&str, u64)) {
    let spec = JobSpec {
        action: "scan".into(),
        parameters: None,
        capacity_map: Some([(need.0.to_owned(), need.1)].into_iter().collect()),
        deadline: None,
        stop_timeout: None,
    };
    let new = NewJob {
        id: JobId::from_bytes([number; 16]),
        id_sequence: 0,
        spec,
        scheduled_at: None,
        retries: None,
        policy: Policy::default(),
        retry_from: None,
        retry_chain: None,
        origin: None,
        parent: None,
        start: None,
        extra: None,
    };
    apply(state, Command::Submit(new));
}

#[test]
fn warns_only_about_jobs_no_worker_can_run() {
    let mut state = state_with_worker();
    for number in 1..4 {
        submit(&mut state, number, ("scan", 1));
    }
    assert_eq!(warnings_in(&cluster(3), &state), NO_WARNINGS);
    submit(&mut state, 4, ("gpu", 1));
    submit(&mut state, 5, ("gpu", 1));
    submit(&mut state, 6, ("gpu", 2));
    let expected =
        "3 jobs of the action \"scan\" cannot run on any worker: no live worker has the capacity";
    let all = warnings_in(&cluster(3), &state);
    assert!(all.len() == 1 && all[0].starts_with(expected), "{all:?}");
    // The pause warning replaces the one about stuck jobs.
    let pause = |reason: &str| Command::PauseQueue {
        action: "scan".into(),
        by: "ann".to_owned(),
        reason: reason.to_owned(),
    };
    apply(&mut state, pause("disk"));
    let expected = "the queue of the action \"scan\" is paused by ann (disk): no new jobs start";
    assert_eq!(warnings_in(&cluster(3), &state), [expected]);
    let all = collect(&cluster(1), &state);
    assert_eq!(all.iter().map(|it| it.kind.as_str()).collect::<Vec<_>>(), ["cluster", "action"]);
}

#[test]
fn warns_about_workers_that_take_no_jobs() {
    let mut state = state_with_worker();
    apply(&mut state, Command::Drain { worker: id(1), limit: None });
    let all = warnings_in(&cluster(3), &state);
    assert!(all[0].starts_with("worker 000000000001 is draining"), "{all:?}");
    let renewal = state.worker(id(1)).unwrap().renewal;
    apply(&mut state, Command::Expire { worker: id(1), epoch: Epoch(1), renewal });
    let all = warnings_in(&cluster(3), &state);
    assert!(all.len() == 1 && all[0].starts_with("worker 000000000001 is dead"), "{all:?}");
    // There is no warning for the worker of a removed replica.
    let others = ClusterStatus { members: (2..=4).map(member).collect(), ..cluster(3) };
    let others = ClusterStatus { id: id(2), leader: Some(id(2)), ..others };
    assert_eq!(warnings_in(&others, &state), NO_WARNINGS);
}

#[test]
fn many_similar_warnings_are_summarized() {
    let mut cluster = cluster(21);
    for member in &mut cluster.members {
        member.clock_ahead_ms = Some(2_000);
    }
    let all = warnings_for(&cluster);
    assert_eq!((all.len(), all[8].as_str()), (9, "and 13 more like this"));
}

#[test]
fn warns_about_different_time_zone_rules() {
    let rules = |text: &str| Condition { time_zone_rules: text.to_owned(), ..Condition::default() };
    let text = single_warning(|cluster| {
        for (member, text) in cluster.members.iter_mut().zip(["2026a", "2025b", ""]) {
            member.condition = Some(rules(text));
        }
    });
    assert!(text.contains("000000000001 has 2026a, 000000000002 has 2025b;"), "{text}");
    let mut cluster = cluster(3);
    for member in &mut cluster.members {
        member.condition = Some(rules("2026a"));
    }
    assert_eq!(warnings_for(&cluster), NO_WARNINGS);
}

#[test]
fn counts_of_action_warnings_add_up_to_all_found() {
    for found in [0, 1, WARNINGS_PER_KIND_MAX, WARNINGS_PER_KIND_MAX + 7] {
        let actions: Vec<_> = (0..found).map(|number| format!("a{number}").into()).collect();
        let mut state = state_with_actions(&actions);
        for action in actions {
            let (by, reason) = (String::new(), String::new());
            apply(&mut state, Command::PauseQueue { action, by, reason });
        }
        let listed = collect(&cluster(3), &state);
        let total: u64 = listed.iter().map(|warning| warning.count).sum();
        assert_eq!(total, u64::try_from(found).unwrap());
        assert!(listed.len() <= WARNINGS_PER_KIND_MAX + 1, "{listed:?}");
    }
}

#[test]
fn a_missing_peer_is_one_problem_of_the_cluster() {
    let warnings = vec![WarningKind::PeerList.with("d has not joined".to_owned())];
    let mut cluster = cluster(3);
    cluster.members[2].condition =
        Some(Condition { warnings: warnings.clone(), ..Condition::default() });
    assert_eq!(warnings_for(&cluster), ["replica 000000000003: d has not joined"]);
    cluster.members[1].condition = cluster.members[2].condition.clone();
    cluster.warnings = warnings;
    let issues = search(&cluster, &State::default(), |it| issues::warnings(it, KINDS).issues);
    assert_eq!(issues.iter().map(|it| &it.description).collect::<Vec<_>>(), ["d has not joined"]);
    assert!(crate::api::health::by_replica(&cluster).values().all(|health| health == "OK"));
}

#[test]
fn the_kind_of_a_warning_selects_its_alert() {
    for (kind, expected) in [
        (WarningKind::Disk, Some("replica 000000000001 has a disk problem")),
        (WarningKind::Memory, Some("replica 000000000001 is low on memory")),
        (WarningKind::Certificate, Some("replica 000000000001 has an expiring certificate")),
        (WarningKind::Other, Some("replica 000000000001 has a warning")),
        (WarningKind::RefusedWorker, None),
    ] {
        let status = ClusterStatus { warnings: vec![kind.with(String::new())], ..cluster(3) };
        let found = search(&status, &State::default(), |it| alerts::of_cluster(it, KINDS).cluster);
        assert_eq!(found.first().map(|(title, _)| title.as_str()), expected);
    }
}
