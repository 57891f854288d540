//! Job placement with `where` and `prefer`.

use stint_core::Prefer::{Pack, Same, Spread};
use stint_core::{
    ActionLimits, Command, Event, Level, Overlap, PerKey, Refusal, Rule, Selector, limits,
};
use stint_test_rng::Rng;

use super::cluster::{ACTION, Cluster, job, new_job, number, worker};
use super::everywhere::put_everywhere;
use super::fleet::{labels, placed, revoke};
use super::rules::put;

#[test]
fn selectors_match_or_report_the_error_position() {
    let has = labels("gpu=a100 zone=eu spot city=Köln");
    for (text, holds) in [
        ("gpu && zone != us", true),
        (" gpu&&(zone!=eu||!spot) ", false),
        ("gpu || ssd && tape", true),
        ("ssd && tape || gpu", true),
        ("rack != 7 && spot == '' && city == \"Köln\"", true),
        ("rack == ''", false),
        ("!!gpu && !zone == us", true),
    ] {
        let selector: Selector = text.parse().unwrap();
        assert_eq!((selector.matches(&has), selector.text()), (holds, text));
    }
    for (text, words) in [
        ("", "character 1: expected a label"),
        ("zone = eu", "character 6: write `==`"),
        ("a == 'ö' and b", "character 10: expected `&&` or `||`, found 'a'"),
        ("(a || b", "character 8: expected `)`, found the end"),
        ("a == ", "expected a value"),
        ("a == 'b", "a closing quote"),
        (&"(".repeat(1_000), "nested more than 16"),
        (&"€".repeat(1_000), "limit of 1024 bytes"),
    ] {
        let error = text.parse::<Selector>().unwrap_err().to_string();
        assert!(error.contains(words), "{text}: {error}");
    }
}

#[test]
fn a_job_must_match_its_own_and_its_action_selector() {
    let mut cluster = Cluster::fleet(&["gpu zone=us", "zone=eu"]);
    cluster.place_action("gpu", None);
    cluster.submit(placed(1, "!spot && zone == eu", None));
    cluster.submit(new_job(2));
    assert_eq!((cluster.claim_for(2, 3), cluster.claim_for(1, 3)), (vec![], vec![job(2)]));
    assert!(cluster.why(job(1)).contains("has the label zone=eu"), "{}", cluster.why(job(1)));
    assert_eq!((cluster.state.stuck(9).len(), cluster.state.due_count_of(ACTION)), (1, 1));
    cluster.place_action("tape || ssd", None);
    assert!(cluster.why(job(1)).ends_with("matches where: tape || ssd"));
    cluster.place_action("zone", None);
    assert_eq!(cluster.claim_for(2, 3), [job(1)]);
}

/// The worker registered and sent its claim before the level rose, so its labels come later. Level 6 is frozen.
#[test]
fn no_selector_matches_before_a_worker_sends_its_labels() {
    for (level, claimed) in [(Level::new(6), vec![job(1), job(2)]), (Level::NEWEST, vec![job(2)])] {
        let mut cluster = Cluster::at_level(level, 1_000_000, &[]);
        cluster.submit(placed(1, "zone != eu", None));
        cluster.submit(new_job(2));
        assert_eq!(cluster.claim_for(1, 2), claimed, "at level {level}");
    }
}

#[test]
fn selectors_count_as_shapes() {
    let (mut cluster, limit) = (Cluster::fleet(&[]), limits::SHAPES_PER_ACTION_MAX);
    for n in 0..number(limit) {
        cluster.submit(placed(n, &format!("host == {n}"), None));
    }
    let reply = cluster.apply(Command::Submit(placed(9_000, "gpu", None))).reply;
    assert_eq!(reply, Err(Refusal::TooManyShapes { action: ACTION.into(), limit }));
    cluster.submit(placed(9_000, "host == 7", None));
}

#[test]
fn jobs_go_to_the_preferred_worker() {
    // Worker 2 already runs one job. Each claim is (worker, jobs requested, jobs expected).
    for (prefer, claims) in [
        (Spread, [(2, 2, 0), (1, 3, 2), (2, 2, 2)]),
        (Pack, [(1, 3, 0), (2, 2, 2), (1, 3, 3)]),
        (Same, [(1, 3, 0), (2, 2, 2), (1, 3, 3)]),
    ] {
        let mut cluster = Cluster::fleet(&["gpu", "gpu", "", "gpu"]);
        cluster.ok(Command::Drain { worker: worker(4), limit: None });
        cluster.submit(new_job(0));
        cluster.claim_for(2, 1);
        cluster.place_action("gpu", Some(prefer));
        cluster.ok(Command::SubmitAll((1..9).map(new_job).collect()));
        for (by, max, gets) in claims {
            assert_eq!(cluster.claim_for(by, max).len(), gets, "{prefer}: worker {by}");
        }
    }
}

#[test]
fn a_reservation_for_a_preferred_worker_expires() {
    let mut cluster = Cluster::fleet(&["", ""]);
    cluster.place_action("", Some(Spread));
    cluster.submit(new_job(1));
    cluster.claim_for(1, 1);
    cluster.submit(placed(2, "", Some(Same)));
    for _ in 0..limits::RESERVATION_TIME.as_ms() / limits::RESERVATION_CHECK_INTERVAL.as_ms() {
        assert_eq!(cluster.claim_for(2, 1), []);
        assert_eq!(cluster.at_deadline(), [Event::LimitFreed]);
    }
    assert_eq!(cluster.state.next_deadline(), None);
    assert_eq!(cluster.claim_for(2, 1), [job(2)]);
}

const FLEET: [&str; 4] = ["gpu zone=eu", "gpu", "zone=eu", ""];
const SELECTORS: [&str; 4] = ["", "gpu", "zone == eu", "!gpu"];

/// Applies one random command.
fn random_step(cluster: &mut Cluster, rng: &mut Rng) -> Vec<Event> {
    let (by, labels) = rng.weighted(&(1..).zip(FLEET).map(|one| (1, one)).collect::<Vec<_>>());
    let selector = rng.weighted(&SELECTORS.map(|one| (1, one)));
    let prefer = rng.weighted(&[(1, None), (1, Some(Spread)), (1, Some(Pack)), (1, Some(Same))]);
    let run = cluster.state.worker(worker(by)).and_then(|one| one.runs.keys().next().copied());
    cluster.now_ms += rng.below(200);
    let command = match (rng.below(20), run) {
        (0..4, _) => Command::Submit(placed(cluster.state.sequence(), selector, prefer)),
        (4..9, Some(run)) => cluster.ending(run, rng.one_in(3).into()),
        (9, _) if rng.one_in(10) => revoke(by),
        (9, _) => cluster.expiry(by),
        (10, _) => Command::Fire(vec![cluster.next_tick()]),
        (11..13, _) if cluster.state.check_not_revoked_or_forgotten(worker(by)).is_ok() => {
            cluster.boot(by, labels);
            cluster.place_action(selector, prefer);
            Command::Tick
        }
        _ => Command::claim(worker(by), cluster.epoch(by), 2),
    };
    cluster.apply(command).events
}

#[test]
fn random_histories_respect_placement_and_never_starve() {
    let (seeds, mut claims) = (stint_test_rng::seeds(40), 0);
    for seed in 0..seeds {
        let (mut cluster, mut rng) = (Cluster::fleet(&FLEET), Rng::new(seed));
        cluster.ok(put_everywhere(
            rng.weighted(&[Overlap::Allow, Overlap::Skip, Overlap::Replace].map(|one| (1, one))),
            1,
        ));
        let per_key = rng.one_in(3).then(|| PerKey::new(vec![], 2.try_into().unwrap()));
        let has_limit = per_key.is_some();
        cluster.rule([put(Rule::Limits(
            ACTION.into(),
            ActionLimits { per_key, ..Default::default() },
        ))]);
        for step in 0..200 {
            let events = random_step(&mut cluster, &mut rng);
            cluster.check();
            let state = &cluster.state;
            let may_have = |id, job: &stint_core::Job| {
                let by = state.worker(id).unwrap();
                let is_allowed = job.policy.placement.iter().all(|placement| placement.allows(by));
                by.is_ready() && state.may_run(by, ACTION) && is_allowed
            };
            for event in &events {
                let Event::Claimed(job) = event else { continue };
                assert!(
                    may_have(job.extra().worker.unwrap(), job),
                    "seed {seed}, step {step}: {job:?}"
                );
                claims += 1;
            }
            let free = || state.workers().filter(|one| one.runs.len() < 3).map(|one| one.id);
            let mut due =
                state.jobs().filter(|job| job.is_claimable() && job.scheduled_at <= state.now());
            let could = due.any(|job| free().any(|id| may_have(id, job)));
            let would = free().any(|id| state.has_work_for(id));
            assert!(could == would || has_limit, "seed {seed}, step {step}: {could}, {would}");
        }
    }
    assert!(claims > 500 * seeds / 40, "{claims} claims");
}
