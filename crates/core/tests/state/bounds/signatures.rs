//! A worker gets only the jobs that its code can run.

use std::sync::Arc;

use stint_core::{
    ActionLimits, ActionOffer, CapacityMap, Command, Declaration, DeclaredChange, DeclaredOffer,
    Epoch, JobId, JobSpec, Level, NewJob, Offer, Profile, Rule, Signature, limits,
};

use super::cluster::{Cluster, job, new_job, worker};
use super::rules::{nonzero, put};

/// Returns a cluster that declares `purge(customer, dry_run)`, with one job for each list of parameters.
fn cluster_with(jobs: &[&[&str]]) -> Cluster {
    let mut cluster = Cluster::with_worker(&[]);
    let mut offer = Box::<ActionOffer>::default();
    offer.declarations.parameters =
        ["customer", "dry_run"].map(|name| (name.to_owned(), Declaration::default())).into();
    cluster.rule([DeclaredChange::PutAction {
        name: "purge".into(),
        definition: String::new(),
        offer,
    }]);
    for (names, number) in jobs.iter().zip(1..) {
        let parameters = Some(names.iter().map(|it| ((*it).to_owned(), String::new())).collect());
        cluster.submit(NewJob {
            spec: JobSpec { parameters, ..JobSpec::of("purge") },
            ..new_job(number)
        });
    }
    install(&mut cluster, 1, &[]);
    cluster
}

fn install(cluster: &mut Cluster, number: u64, optional: &[&str]) {
    let signature = Signature {
        required: ["customer".to_owned()].into(),
        optional: optional.iter().map(|it| (*it).to_owned()).collect(),
        deployed: "shop@2".to_owned(),
    };
    let signatures = Arc::new([("purge".to_owned(), signature)].into());
    cluster.ok(Command::Offer(Box::new(Offer {
        worker: worker(1),
        epoch: Epoch(1),
        number,
        capacity: CapacityMap::default(),
        actions: [].into(),
        declared: Some(DeclaredOffer { number: u64::MAX, signatures, ..DeclaredOffer::default() }),
        profile: Some(Arc::new(Profile {
            level: Level::NEWEST,
            runs_max: 8,
            ..Profile::default()
        })),
    })));
    cluster.check();
}

fn claim(cluster: &mut Cluster, max: u32) -> Vec<JobId> {
    cluster.claim(max).iter().map(|it| it.id).collect()
}

#[test]
fn a_claim_skips_jobs_until_the_code_fits() {
    let mut cluster = cluster_with(&[&["customer", "dry_run"], &[], &["customer"]]);
    assert_eq!(claim(&mut cluster, 9), [job(3)]);
    install(&mut cluster, 2, &["dry_run"]);
    assert_eq!(claim(&mut cluster, 9), [job(1)]);
}

#[test]
fn a_series_ends_before_a_job_that_does_not_fit() {
    let mut cluster = cluster_with(&[&["customer"], &["customer"], &["customer", "dry_run"]]);
    let limits = ActionLimits { prefetch: Some(nonzero(9)), ..ActionLimits::default() };
    cluster.rule([put(Rule::Limits("purge".into(), limits))]);
    assert_eq!(claim(&mut cluster, 1), [job(1), job(2)]);
}

#[test]
fn a_backlog_for_other_code_holds_up_no_job() {
    let backlog = 2 * limits::SKIPPED_PER_CLAIM_MAX;
    let mut jobs: Vec<&[&str]> = vec![&["customer", "legacy"]; backlog];
    jobs.extend::<[&[&str]; 3]>([&["customer"], &[], &["customer"]]);
    let mut cluster = cluster_with(&jobs);
    let prefetch = ActionLimits { prefetch: Some(nonzero(9)), ..ActionLimits::default() };
    cluster.rule([put(Rule::Limits("purge".into(), prefetch))]);
    assert_eq!(cluster.state.stuck(9)[0].count, backlog + 1);
    assert_eq!(claim(&mut cluster, 1), [job(513), job(515)]);
}

#[test]
fn a_claim_skips_jobs_with_very_many_names() {
    let names: Vec<_> = (0..limits::PARAMETER_GROUPS_MAX).map(|it| format!("p{it}")).collect();
    let lists: Vec<_> = names.iter().map(|name| ["customer", name.as_str()]).collect();
    let mut jobs: Vec<_> = lists.iter().map(<[_; 2]>::as_slice).collect();
    jobs.push(&["customer"]);
    assert_eq!(claim(&mut cluster_with(&jobs), 9), [job(65)]);
}

#[test]
fn a_waiting_job_names_the_code_that_it_needs() {
    for (name, expected) in [
        ("dry_run", "no parameter \"dry_run\"; the job waits for the deployed code, shop@2"),
        ("legacy", "like the deployed shop@2, has no parameter \"legacy\""),
    ] {
        let cluster = cluster_with(&[&["customer", name]]);
        let waiting = cluster.state.job(job(1)).expect("it is live");
        let reason = cluster.state.why_waiting(waiting).expect("it waits");
        assert!(reason.to_string().contains(expected), "{reason}");
        assert_eq!(cluster.state.stuck(9)[0].reason, reason);
    }
}
