//! Tests of foreign and malformed requests on the peer port.

use std::time::Duration;

use stint_consensus::{LogRetention, Timing};
use stint_core::{State, WorkerId};
use stint_proto::log::v1 as log;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::peer_client::PeerClient;
use stint_proto::peer::v1::propose_result::Result as Outcome;
use stint_test_replicas::{CLUSTER, FakeWorker, LONG, Node, id, new_job, read, submit};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::harness::{Cluster, timing, until};

const ANOTHER: [u8; 16] = [9; 16];

async fn client(cluster: &Cluster, number: usize) -> PeerClient<Channel> {
    let address = format!("http://{}", cluster.peer_address(number));
    PeerClient::connect(address).await.expect("a connection")
}

/// Returns a vote that would supersede every real one.
fn high_vote() -> log::Vote {
    let leader = log::LeaderId { term: 1_000_000, replica: 1 };
    log::Vote { leader: Some(leader), is_committed: true }
}

fn vote(cluster: [u8; 16], target: WorkerId) -> pb::VoteRequest {
    pb::VoteRequest {
        cluster: cluster.to_vec(),
        target: target.get(),
        vote: Some(high_vote()),
        last_log_id: None,
        is_leader_transfer: true,
        is_leader_gone: false,
    }
}

/// Sends each kind of Raft message as replica 1, and returns the results.
pub(crate) async fn raft_messages(
    client: &mut PeerClient<Channel>,
    cluster: [u8; 16],
    target: WorkerId,
) -> Vec<(&'static str, Result<(), Status>)> {
    let append = pb::AppendEntriesRequest {
        cluster: cluster.to_vec(),
        target: target.get(),
        vote: Some(high_vote()),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let appended = async {
        let requests = tokio_stream::iter([append]);
        let answer = client.clone().append_entries(requests).await?.into_inner().message().await?;
        // Treat a stream that ends without a response as a rejection.
        answer.map(drop).ok_or_else(|| Status::failed_precondition("no answer"))
    };
    let header = pb::SnapshotHeader {
        cluster: cluster.to_vec(),
        target: target.get(),
        vote: Some(high_vote()),
        last_log_id: None,
        last_membership: None,
        ..pb::SnapshotHeader::default()
    };
    let frame = pb::SnapshotFrame { header: Some(header), data: Vec::new().into() };
    let transfer = pb::TransferLeaderRequest {
        cluster: cluster.to_vec(),
        target: target.get(),
        from_leader: Some(high_vote()),
        to: target.get(),
        last_log_id: None,
    };
    vec![
        ("append", appended.await),
        ("vote", client.vote(vote(cluster, target)).await.map(drop)),
        ("pre-vote", client.pre_vote(vote(cluster, target)).await.map(drop)),
        ("snapshot", client.install_snapshot(tokio_stream::iter([frame])).await.map(drop)),
        ("transfer", client.transfer_leader(transfer).await.map(drop)),
    ]
}

fn assert_all_refused(answers: Vec<(&'static str, Result<(), Status>)>) {
    for (what, answer) in answers {
        let code = answer.as_ref().map_err(Status::code);
        assert_eq!(code, Err(Code::FailedPrecondition), "{what}: {answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_for_another_replica_or_cluster_are_rejected() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    let before = cluster.replica(0).status().term;
    for number in 0..3 {
        let mut client = client(&cluster, number).await;
        let (us, them) = (Cluster::id(number), Cluster::id((number + 1) % 3));
        assert_all_refused(raft_messages(&mut client, ANOTHER, us).await);
        assert_all_refused(raft_messages(&mut client, CLUSTER, them).await);
        assert_all_refused(raft_messages(&mut client, CLUSTER, id(77)).await);
        let cluster = ANOTHER.to_vec();
        let propose = pb::ProposeRequest { cluster: cluster.clone(), proposals: Vec::new() };
        let index = pb::ReadIndexRequest { cluster: cluster.clone() };
        let fetch = pb::FetchOutputRequest { cluster, ..pb::FetchOutputRequest::default() };
        assert_all_refused(vec![
            ("propose", client.propose(propose).await.map(drop)),
            ("read index", client.read_index(index).await.map(drop)),
            ("fetch output", client.fetch_output(fetch).await.map(drop)),
        ]);
    }
    let id = submit(cluster.replica(1)).await;
    read(cluster.replica(2), id).await;
    let after = cluster.replica(0).status().term;
    assert!(after < 1_000_000, "a foreign term was adopted: {before}, then {after}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_of_another_cluster_cannot_participate() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    let timing = Timing { request: Duration::from_secs(3), ..timing() };
    let mut node = Node { cluster: ANOTHER, timing, ..Node::new(9) };
    let members = [&cluster.nodes[0], &cluster.nodes[1], &node];
    node.initial_members = members.map(|one| (one.id, one.member.clone())).into();
    let outsider = node.start().await.replica;
    let (_, command) = new_job(cluster.replica(0));
    let answer = outsider.propose(command).await;
    assert!(answer.is_err(), "a foreign replica found a leader: {answer:?}");
    assert_eq!(outsider.status().leader, None);
    outsider.shutdown().await.expect("a clean shutdown");
    let id = submit(cluster.replica(1)).await;
    read(cluster.replica(2), id).await;
}

/// Returns invalid proposals, each with a description.
fn bad_proposals() -> Vec<(&'static str, Vec<u8>)> {
    let encoded = |at_ms: u64, command: Option<log::proposal::Command>| {
        prost::Message::encode_to_vec(&log::Proposal { origin: None, at_ms, command, level: 0 })
    };
    let tick = || Some(log::proposal::Command::Tick(log::Tick {}));
    let cancel = |job: Vec<u8>| Some(log::proposal::Command::Cancel(log::JobRef { job }));
    let line = log::Line { stream: 0, text: "x".repeat(2 << 20) };
    let lines = log::AppendLines { lines: vec![line], ..log::AppendLines::default() };
    let job = log::AppendLines { job: vec![1; 16], ..lines };
    // An explicit zero in field 1 (`at_ms`) would override the leader's timestamp.
    let zero_time = [encoded(0, tick()), vec![0x08, 0x00]].concat();
    vec![
        ("nothing", Vec::new()),
        ("no protobuf", vec![0xff; 64]),
        ("half a message", vec![0x1a, 0x7f, 0x00]),
        ("no command", encoded(0, None)),
        ("a short job id", encoded(0, cancel(vec![1; 15]))),
        ("a timestamp", encoded(1_000, tick())),
        ("the largest time", encoded(u64::MAX, tick())),
        ("a time of zero", zero_time),
        ("too large", encoded(0, Some(log::proposal::Command::AppendLines(job)))),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_forwarded_proposals_never_enter_the_log() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    let leader = cluster.leader().await;
    let mut client = client(&cluster, leader).await.max_encoding_message_size(32 << 20);
    let replica = cluster.replica(leader);
    let before = replica.with_state(State::sequence);
    for (what, proposal) in bad_proposals() {
        let proposals = vec![proposal.into()];
        let request = pb::ProposeRequest { cluster: CLUSTER.to_vec(), proposals };
        let answer = client.propose(request).await.expect("an answer").into_inner();
        let outcome = answer.results.first().and_then(|result| result.result.clone());
        let is_refused = matches!(outcome, Some(Outcome::Unavailable(_)));
        assert!(is_refused && answer.results.len() == 1, "{what}: {:?}", answer.results);
    }
    let none = pb::ProposeRequest { cluster: CLUSTER.to_vec(), proposals: Vec::new() };
    let answer = client.propose(none).await.expect("an answer").into_inner();
    assert_eq!(answer.results, []);
    replica.barrier().await.expect("a leader");
    assert_eq!(replica.with_state(State::sequence), before, "an invalid proposal was applied");
    for number in 0..3 {
        let id = submit(cluster.replica(number)).await;
        read(cluster.replica((number + 1) % 3), id).await;
    }
    until("all replicas to catch up", async || {
        cluster.replicas().all(|replica| {
            let status = replica.status();
            status.applied_index == status.last_log_index && status.warnings.is_empty()
        })
    })
    .await;
}
