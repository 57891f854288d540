//! Finds the workers that lost their lease although no fault touched them.
//!
//! If the drill causes the faults, it knows their targets. Otherwise a lost worker may be the fault itself, so the drill
//! blames the cluster only if the evidence points elsewhere.

use std::collections::BTreeSet;

use crate::evidence::{Evidence, Outage, Run};
use crate::limits::{CAUSE_MS, GRACE_MS, NOTICE_MS};
use crate::observer::{Fault, FaultKind, Observer};

/// Returns the ids of those workers.
pub(crate) fn find(observer: &Observer, evidence: &Evidence) -> BTreeSet<String> {
    let is_bystander = |loss: &&Fault| {
        let target = evidence.targets.iter().rfind(|(at, _)| *at <= loss.at_ms);
        match target {
            Some((_, target)) => *target != loss.subject,
            None => seems_untouched(loss, observer, evidence),
        }
    };
    // A worker that loses its lease registers again, which can happen between two lists.
    let is_loss =
        |it: &&Fault| matches!(it.kind, FaultKind::WorkerLost | FaultKind::WorkerRestarted);
    observer
        .faults
        .iter()
        .filter(is_loss)
        .filter(is_bystander)
        .map(|it| it.subject.clone())
        .collect()
}

fn seems_untouched(loss: &Fault, observer: &Observer, evidence: &Evidence) -> bool {
    let worker = &loss.subject;
    let address = observer.replicas.get(worker);
    let is_recent = |from: i64, until: Option<i64>| {
        from <= loss.at_ms + NOTICE_MS && until.is_none_or(|until| until >= loss.at_ms - CAUSE_MS)
    };
    let recent = || observer.faults.iter().filter(|fault| is_recent(fault.at_ms, fault.until_ms));
    let is_down =
        |it: &&Fault| matches!(it.kind, FaultKind::ReplicaUnreachable | FaultKind::ReplicaRemoved);
    let deposed =
        observer.leaders.array_windows::<2>().filter(|[_, (at, _)]| is_recent(*at, Some(*at)));
    let touched: Vec<_> = deposed
        .map(|[(_, leader), _]| leader)
        .chain(recent().filter(is_down).map(|fault| &fault.subject))
        .collect();
    let is_silent = |it: &Fault| it.kind == FaultKind::AddressDown && Some(&it.subject) == address;
    if touched.is_empty() || touched.contains(&worker) || recent().any(is_silent) {
        return false;
    }
    // A replica that its peers could reach shows that its worker was healthy.
    if address.is_some() && loss.kind == FaultKind::WorkerLost {
        return true;
    }
    // Any other worker may have shared the host of a replica, unless its canary outlived the start of a long outage.
    let has_outlived = |outage: &Outage| {
        let is_alive = |run: &Run| {
            run.worker == *worker
                && run.started <= outage.at_ms
                && run.alive_until >= outage.at_ms + GRACE_MS
        };
        outage.length_ms() > GRACE_MS
            && is_recent(outage.at_ms, Some(outage.until_ms))
            && evidence.runs.values().flatten().any(is_alive)
    };
    evidence.outages.iter().any(has_outlived)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::Probe;
    use crate::observer::FaultKind::{
        AddressDown, ReplicaUnreachable, WorkerLost, WorkerRestarted,
    };

    /// Returns the bystanders of these faults, among the replicas `a` and `b` and the remote worker `w`.
    fn bystanders(faults: &[(FaultKind, &str)], evidence: &Evidence) -> Vec<String> {
        let mut observer = Observer::default();
        observer.replicas = ["a", "b"].map(|id| (id.to_owned(), format!("{id}:1"))).into();
        observer.leaders = vec![(0, "a".into()), (11_000, "b".into())];
        let fault = |&(kind, subject): &(FaultKind, &str)| Fault {
            kind,
            subject: subject.into(),
            host: String::new(),
            at_ms: 20_000,
            until_ms: None,
        };
        observer.faults = faults.iter().map(fault).collect();
        find(&observer, evidence).into_iter().collect()
    }

    #[test]
    fn only_the_target_of_a_known_fault_may_lose_its_lease() {
        let targets = vec![(0, "b".into()), (10_000, "a".into()), (30_000, "b".into())];
        let evidence = Evidence { targets, ..Evidence::default() };
        assert_eq!(bystanders(&[(WorkerLost, "a"), (WorkerRestarted, "b")], &evidence), ["b"]);
    }

    #[test]
    fn healthy_replica_must_keep_its_lease() {
        let evidence = Evidence::default();
        assert_eq!(bystanders(&[(WorkerLost, "a"), (WorkerLost, "b")], &evidence), ["b"]);
        for own in [(ReplicaUnreachable, "b"), (AddressDown, "b:1")] {
            assert!(bystanders(&[own, (WorkerLost, "b")], &evidence).is_empty(), "{own:?}");
        }
        assert!(bystanders(&[(WorkerRestarted, "b")], &evidence).is_empty());
    }

    #[test]
    fn remote_worker_is_a_bystander_only_of_a_long_outage() {
        for (until_ms, alive_until, count) in
            [(18_000, 15_000, 1), (10_700, 15_000, 0), (18_000, 10_000, 0)]
        {
            let outage =
                Outage { probe: Probe::GrpcRead, at_ms: 10_000, until_ms, error: String::new() };
            let run = Run { worker: "w".into(), alive_until, ..Run::default() };
            let runs = [("job".to_owned(), vec![run])].into();
            let evidence = Evidence { outages: vec![outage], runs, ..Evidence::default() };
            assert_eq!(bystanders(&[(WorkerLost, "w")], &evidence).len(), count, "{evidence:?}");
        }
    }
}
