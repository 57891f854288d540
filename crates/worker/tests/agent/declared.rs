//! Actions that are declared for the whole cluster, and the workers that run them.

use std::sync::Arc;

use stint_consensus::{Origin, Replica};
use stint_core::{Command, Declare, DeclaredChange, Job, Refusal, Reply, Status};
use stint_test_replicas::{Node, id};
use stint_worker::{Accepts, Action, CommandLine, Config};

use crate::harness::{
    TestCluster, eventually, finished, nodes, output_lines, shell, spec, start, start_worker, stop,
    submit, worker_config,
};

/// Declares an action that prints this text. Retries after leader changes and concurrent declarations.
async fn declare(replica: &Replica, name: &str, output_text: &str) {
    let action = echo_action(output_text);
    eventually("the declaration commits", || async {
        replica.barrier().await.ok()?;
        let put = DeclaredChange::PutAction {
            name: name.into(),
            definition: action.definition(),
            offer: Box::new(action.offer()),
        };
        let revision = replica.with_state(stint_core::State::revision);
        let new = Declare { set: "tests".into(), revision, changes: vec![put] };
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

fn echo_action(text: &str) -> Action {
    let elements = ["sh", "-c", &format!("echo {text}")].map(str::to_owned);
    Action::new(CommandLine::parse(&elements).expect("invalid command"))
}

fn accepting(node: &Node) -> Config {
    Config { accepts: Accepts::Everything, ..worker_config(node, &[]) }
}

async fn output(replica: &Replica, name: &str) -> (Arc<Job>, Vec<String>) {
    let job = submit(replica, spec(name), 0).await;
    let job = finished(replica, job).await;
    assert_eq!(job.status, Status::Done, "{job:?}");
    let output = output_lines(replica, &job).await;
    (job, output)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_never_runs_an_outdated_declaration() {
    let cluster = TestCluster::new().await;
    let worker = cluster.start_worker(accepting(&cluster.node));
    for round in 0..10 {
        let text = format!("round-{round}");
        declare(&cluster.replica, "report", &text).await;
        assert_eq!(output(&cluster.replica, "report").await.1, [text]);
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_action_shadows_a_declared_one() {
    let cluster = TestCluster::new().await;
    let mut config = accepting(&cluster.node);
    config.actions.insert("report".to_owned(), shell("echo own"));
    let worker = cluster.start_worker(config);
    declare(&cluster.replica, "report", "declared").await;
    assert_eq!(output(&cluster.replica, "report").await.1, ["own"]);
    let warned = || async {
        let warnings = cluster.replica.status().warnings;
        warnings.into_iter().map(|it| it.text).find(|text| text.contains("\"report\""))
    };
    let warning = eventually("a warning", warned).await;
    assert!(warning.contains("take precedence here"), "{warning}");

    // Without the local action, the declared one runs in the same epoch.
    worker.reloader().reload(accepting(&cluster.node)).expect("the reload failed");
    let runs_declared =
        || async { (output(&cluster.replica, "report").await.1 == ["declared"]).then_some(()) };
    eventually("the declared one runs", runs_declared).await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_accepting_workers_run_declared_actions() {
    let mut nodes = nodes([1, 2, 3]);
    let replicas = start(&mut nodes).await;
    let workers = [
        start_worker(&replicas[0], accepting(&nodes[0])),
        start_worker(&replicas[1], accepting(&nodes[1])),
        start_worker(&replicas[2], worker_config(&nodes[2], &[])),
    ];
    for round in 0..6_usize {
        let text = format!("round-{round}");
        let other = &replicas[(round + 1) % 3];
        declare(&replicas[round % 3], "report", &text).await;
        let next = id(u64::try_from(round % 3).expect("the number is too large") + 1);
        // The transfer may fail. The next declaration finds the leader either way.
        drop(other.transfer_leader(&Origin::default(), next).await);
        let (job, output) = output(other, "report").await;
        assert_eq!(output, [text]);
        assert_ne!(job.extra().worker, Some(id(3)), "worker 3 accepts no declared actions");
    }
    for worker in workers {
        stop(worker).await;
    }
}
