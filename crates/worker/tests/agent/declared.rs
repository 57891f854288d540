//! Actions that are declared for the whole cluster, and the workers that run them.

use std::sync::Arc;

use stint_consensus::{Origin, Replica};
use stint_core::{Command, Declare, DeclaredChange, Job, Level, Refusal, Reply, Status};
use stint_worker::{Accepts, Action, CommandLine, Config, Worker};

use crate::harness::{Bench, Site, eventually, id, over, shell, spec, stop, submit, texts};

/// Declares an action that prints this text. Retries after leader changes and concurrent declarations.
async fn declare(replica: &Replica, name: &str, says: &str) {
    let action = says_in(says);
    let is_known = || async { replica.with_state(|s| s.level() >= Level::THIRD).then_some(()) };
    eventually("the feature level", is_known).await;
    eventually("the declaration commits", || async {
        replica.barrier().await.ok()?;
        let put = DeclaredChange::PutAction {
            name: name.to_owned(),
            definition: action.definition(),
            offer: Box::new(action.offer()),
        };
        let revision = replica.with_state(stint_core::State::revision);
        let new = Declare { set: "tests".to_owned(), revision, changes: vec![put] };
        match replica.propose(Command::Declare(Box::new(new))).await {
            Ok(Ok(reply)) => {
                assert_eq!(reply, Reply::Ok);
                Some(())
            }
            Ok(Err(Refusal::DeclarationsChanged { .. })) | Err(_) => None,
            Ok(Err(refusal)) => panic!("{refusal}"),
        }
    })
    .await;
}

fn says_in(text: &str) -> Action {
    let elements = ["sh", "-c", &format!("echo {text}")].map(str::to_owned);
    Action::new(CommandLine::parse(&elements).expect("a command"))
}

fn accepting(site: &Site) -> Config {
    Config { accepts: Accepts::Everything, ..site.config(&[]) }
}

async fn said(replica: &Replica, name: &str) -> (Arc<Job>, Vec<String>) {
    let job = submit(replica, spec(name), 0).await;
    let job = over(replica, job).await;
    assert_eq!(job.status, Status::Done, "{job:?}");
    let said = texts(replica, &job).await;
    (job, said)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_is_submitted_after_a_declaration_never_runs_the_one_before() {
    let bench = Bench::new().await;
    let worker = bench.work(accepting(&bench.site));
    for round in 0..10 {
        let text = format!("round-{round}");
        declare(&bench.replica, "report", &text).await;
        assert_eq!(said(&bench.replica, "report").await.1, [text]);
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_action_of_the_replicas_own_file_wins_and_the_status_says_so() {
    let bench = Bench::new().await;
    let mut config = accepting(&bench.site);
    config.actions.insert("report".to_owned(), shell("echo own"));
    let worker = bench.work(config);
    declare(&bench.replica, "report", "declared").await;
    assert_eq!(said(&bench.replica, "report").await.1, ["own"]);
    let warned = || async {
        let warnings = bench.replica.status().warnings;
        warnings.into_iter().find(|warning| warning.contains("\"report\""))
    };
    let warning = eventually("a warning", warned).await;
    assert!(warning.contains("take precedence here"), "{warning}");

    // Without the local action, the declared one runs in the same epoch.
    worker.reloader().reload(accepting(&bench.site)).expect("a configuration");
    let runs_declared =
        || async { (said(&bench.replica, "report").await.1 == ["declared"]).then_some(()) };
    eventually("the declared one runs", runs_declared).await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_three_workers_only_those_that_accept_run_it_also_when_others_lead() {
    let (mut sites, mut replicas) = (Vec::new(), Vec::new());
    for (site, listener) in Site::of_cluster(3) {
        replicas.push(site.start(listener).await);
        sites.push(site);
    }
    let work = |n: usize, config| {
        Worker::start(stint_dispatch::Dispatcher::start(replicas[n].clone()).link(), config)
            .expect("a worker")
    };
    let workers = [
        work(0, accepting(&sites[0])),
        work(1, accepting(&sites[1])),
        work(2, sites[2].config(&[])),
    ];
    for round in 0..6_usize {
        let text = format!("round-{round}");
        let other = &replicas[(round + 1) % 3];
        declare(&replicas[round % 3], "report", &text).await;
        let next = id(u64::try_from(round % 3).expect("few") + 1);
        // The transfer may fail. The next declaration finds the leader either way.
        drop(other.transfer_leader(&Origin::default(), next).await);
        let (job, said) = said(other, "report").await;
        assert_eq!(said, [text]);
        assert_ne!(job.worker, Some(id(3)), "it accepts none");
    }
    for worker in workers {
        stop(worker).await;
    }
}
