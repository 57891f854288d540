//! Tests of remote workers: their permissions, and the log entries that they cost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use stint_consensus::{Origin, Replica};
use stint_core::{
    ActionOffer, AttemptEnd, COMPACTION_ACTION, Change, Command, Declare, DeclaredChange, Epoch,
    Incarnation, Labels, LeaseId, Line, Placement, Profile, Registration, RemoteWorkersChange,
    Reply, SecretId, SettingsChange, Span, State, Status, Stream, TokenHash,
};
use stint_dispatch::{Dispatcher, Identity, Route, connect, join};
use stint_proto::work::v1::{JoinRequest, work_client::WorkClient};
use stint_test_replicas::{exited, id, propose, registration};
use stint_worker::Worker;
use stint_worker_api::{Error, Link, Update, Want};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::harness::{
    TIMEOUT, TestCluster, attempt_end, eventually, finished, output_lines, spec, submit,
    wait_for_job,
};

const INVITATION: &str = "test-invitation";

/// A replica that remote workers can join. It has no worker of its own.
struct RemoteCluster {
    cluster: TestCluster,
    route: Route,
}

impl RemoteCluster {
    async fn new() -> Self {
        let cluster = TestCluster::new().await;
        let replica = &cluster.replica;
        let invite = RemoteWorkersChange::Invite {
            hash: TokenHash(Sha256::digest(INVITATION).into()),
            labels: Labels::new(),
            uses: 100,
            expires_at: replica.now().plus(Span::from_ms(3_600_000)),
        };
        propose(replica, Command::RemoteWorkers(Box::new(invite))).await;
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())
            .expect("cannot bind a port")
            .with_nodelay(Some(true));
        let addresses = vec![incoming.local_addr().expect("no local address").to_string()];
        let service = Dispatcher::start(replica.clone()).service();
        tokio::spawn(Server::builder().add_routes(service).serve_with_incoming(incoming));
        Self { cluster, route: Route { addresses, may_learn: Some(|_| false), ..Route::default() } }
    }

    fn identity(&self, number: u64) -> Identity {
        Identity {
            worker: id(number),
            cluster: self.cluster.replica.cluster(),
            token: format!("secret-{number}"),
        }
    }

    async fn link(&self, number: u64) -> Link {
        join(&self.route, INVITATION, &self.identity(number)).await.expect("failed to join");
        connect(self.route.clone(), self.identity(number))
    }

    async fn worker(&self, number: u64, scripts: &[(&str, &str)]) -> Worker {
        let mut config = self.cluster.config(scripts);
        config.data_dir.push(number.to_string());
        config.ttl = Duration::from_mins(5);
        Worker::start(self.link(number).await, config).expect("cannot start the worker")
    }

    /// Registers a passive worker that offers `noop` and `dump` in epoch 1.
    async fn passive_worker(&self, number: u64) -> Link {
        let (link, worker) = (self.link(number).await, id(number));
        let registration = Registration {
            incarnation: Incarnation(number),
            profile: Some(Arc::new(Profile { runs_max: 8, place: 1, ..Profile::default() })),
            ..registration(worker, ["noop", "dump"])
        };
        for command in
            [Command::Register(registration), Command::Confirm { worker, epoch: Epoch(1) }]
        {
            let answer = eventually("a response to the proposal", || async {
                link.cluster.propose(command.clone()).await.ok()
            });
            answer.await.expect("the command was refused");
        }
        link
    }

    fn entries(&self) -> u64 {
        self.cluster.replica.with_state(State::sequence)
    }
}

fn received_updates(link: &mut Link) -> Vec<Update> {
    std::iter::from_fn(|| link.updates.try_recv().ok()).collect()
}

/// Asks for jobs until some are offered. Like a real worker, it asks again on a new stream.
async fn ask_until_offered(link: &mut Link) {
    link.cluster.want(Want::Jobs);
    loop {
        let update = tokio::time::timeout(TIMEOUT, link.updates.recv())
            .await
            .expect("timed out waiting for an offer");
        match update {
            Some(Update::Offered { .. }) => return,
            Some(Update::Resync { .. }) => link.cluster.want(Want::Jobs),
            Some(_) => {}
            None => panic!("the link has ended"),
        }
    }
}

#[tokio::test]
async fn a_standing_claim_enters_the_log_only_behind_a_job_for_its_worker() {
    let remote = RemoteCluster::new().await;
    let (replica, _link) = (&remote.cluster.replica, remote.passive_worker(11).await);
    let claim = Command::claim(id(11), Epoch(1), 1);
    for (action, expected) in [("dump", None), ("noop", Some(Ok(Reply::Claimed { count: 1 })))] {
        let (submitted, ended) = tokio::sync::oneshot::channel::<()>();
        let standing = replica.propose_standing(id(11), &claim, |action| action == "noop", async {
            ended.await.unwrap_or(());
        });
        let submission = async {
            submit(replica, spec(action), 0).await;
            drop(submitted);
        };
        assert_eq!(tokio::join!(biased; standing, submission).0.unwrap(), expected);
    }
}

#[tokio::test]
async fn an_unused_standing_claim_ends() {
    let remote = RemoteCluster::new().await;
    let (replica, link) = (&remote.cluster.replica, remote.passive_worker(11).await);
    let claim = Command::claim(id(11), Epoch(1), 1);
    assert_eq!(link.cluster.stand(claim).await, Ok(Ok(Reply::Ok)));
    let job = submit(replica, spec("noop"), 0).await;
    assert_eq!(replica.with_state(|state| state.job(job).unwrap().status), Status::Waiting);
}

#[tokio::test]
async fn a_remote_worker_cannot_modify_other_workers_jobs() {
    let remote = RemoteCluster::new().await;
    let replica = &remote.cluster.replica;
    let (mut other, _owner) = (remote.passive_worker(11).await, remote.worker(10, &[]).await);
    let job = submit(replica, spec("sleep"), 0).await;
    let before = wait_for_job(replica, job, |job| job.status == Status::Running).await;
    let (lease, epoch) = (before.lease().unwrap(), Epoch(1));
    let as_worker = |worker| {
        let lines = vec![Line { stream: Stream::Out, text: "not mine".to_owned() }];
        [
            Command::AppendLines { worker, epoch, job, lease, first: 0, lines: lines.into() },
            Command::GiveToken {
                worker,
                epoch,
                job,
                lease,
                hash: TokenHash([1; 32]),
                submits: [].into(),
            },
            Command::Finish { worker, epoch, runs: vec![exited(job, lease, 0)], claim: None },
        ]
    };
    let for_other_workers = [
        Command::Leave { worker: id(10), epoch },
        Command::Renew(vec![(id(10), epoch)]),
        Command::Cancel { job },
    ];
    for command in as_worker(id(10)).into_iter().chain(for_other_workers) {
        let answer = other.cluster.propose(command).await;
        assert!(matches!(answer, Err(Error::Refused(_))), "{answer:?}");
    }
    for command in as_worker(id(11)) {
        let answer = other.cluster.propose(command).await.unwrap();
        let is_rejected = matches!(&answer, Ok(Reply::Finished { runs: each, .. }) if each.iter().all(Result::is_err));
        assert!(answer.is_err() || is_rejected, "{answer:?}");
    }
    assert!(matches!(other.cluster.notification_context(job).await, Err(Error::Refused(_))));
    assert!(matches!(other.cluster.compact(job).await, Err(Error::Refused(_))));
    assert!(
        !received_updates(&mut other).iter().any(|update| matches!(update, Update::Claimed { .. }))
    );
    let mut impostor =
        connect(remote.route.clone(), Identity { worker: id(10), ..remote.identity(11) });
    let update = tokio::time::timeout(TIMEOUT, impostor.updates.recv()).await.unwrap();
    assert_eq!(update, Some(Update::Stopped(Error::Forgotten)));
    assert_eq!(replica.job(job).await.unwrap(), Some(before));
}

#[tokio::test]
async fn remote_renewals_share_log_entries() {
    let remote = RemoteCluster::new().await;
    let mut links = Vec::new();
    for number in 10..40 {
        links.push(remote.passive_worker(number).await);
    }
    let before = remote.entries();
    let renew = |link: Link| async move {
        let worker = link.cluster.me();
        let epoch = if worker == id(17) { Epoch(9) } else { Epoch(1) };
        link.cluster
            .propose(Command::Heartbeat { worker, epoch })
            .await
            .unwrap()
            .err()
            .map(|_| worker)
    };
    let refused = links.into_iter().map(renew).collect::<JoinSet<_>>().join_all().await;
    assert_eq!(refused.into_iter().flatten().collect::<Vec<_>>(), [id(17)]);
    assert!(remote.entries() - before < 10, "{} entries", remote.entries() - before);
}

#[tokio::test]
async fn offers_rotate_past_a_frozen_worker() {
    let remote = RemoteCluster::new().await;
    let replica = &remote.cluster.replica;
    let mut frozen = remote.passive_worker(9).await;
    let job_for_frozen_worker = submit(replica, spec("noop"), 0).await;
    ask_until_offered(&mut frozen).await;
    let mut workers = Vec::new();
    for number in 10..40 {
        workers.push(remote.worker(number, &[]).await);
    }
    let are_ready = |state: &State| state.workers().all(|worker| worker.is_ready()).then_some(());
    eventually("all workers to be ready", || async { replica.with_state(are_ready) }).await;
    assert_eq!(finished(replica, job_for_frozen_worker).await.status, Status::Done);
    let (before, mut ran) = (remote.entries(), BTreeSet::new());
    for _ in 0..10 {
        ran.insert(finished(replica, submit(replica, spec("noop"), 0).await).await.extra().worker);
    }
    assert!(ran.len() > 5, "{ran:?}");
    // About 30 on an idle host, and 320 if every worker claimed.
    assert!(remote.entries() - before < 160, "{} entries", remote.entries() - before);
}

#[tokio::test]
async fn output_beyond_the_in_flight_limit_arrives() {
    let remote = RemoteCluster::new().await;
    let replica = &remote.cluster.replica;
    let _worker = remote.worker(10, &[("loud", "seq -f %0200g 1000")]).await;
    let mut jobs = Vec::new();
    for _ in 0..12 {
        jobs.push(submit(replica, spec("loud"), 0).await);
    }
    let expected: Vec<_> = (1..=1000).map(|number| format!("{number:0200}")).collect();
    for job in jobs {
        assert!(
            output_lines(replica, &*finished(replica, job).await).await == expected,
            "job {job}"
        );
    }
}

#[tokio::test]
async fn a_worker_may_be_only_one_version_ahead() {
    let remote = RemoteCluster::new().await;
    let address = format!("http://{}", remote.route.addresses.concat());
    let mut client = WorkClient::connect(address).await.unwrap();
    let minor: u32 = env!("CARGO_PKG_VERSION_MINOR").parse().unwrap();
    let version = |ahead: u32| format!("{}.{}.0", env!("CARGO_PKG_VERSION_MAJOR"), minor + ahead);
    let request = |version: String| {
        let mut request = tonic::Request::new(JoinRequest {
            invitation: INVITATION.to_owned(),
            ..Default::default()
        });
        for (name, value) in [
            ("stint-worker", id(10).to_string()),
            ("stint-cluster", "05".repeat(16)),
            ("stint-version", version),
            ("authorization", "Bearer secret".to_owned()),
        ] {
            request.metadata_mut().insert(name, value.parse().unwrap());
        }
        request
    };
    let expected = format!("version {} is too new", version(2));
    let refusal = client.join(request(version(2))).await.unwrap_err();
    assert!(refusal.message().contains(&expected), "{refusal}");
    let warnings = remote.cluster.replica.status().warnings;
    let warning = warnings.iter().find(|warning| warning.text.contains(&expected));
    assert_eq!(warning.map(|it| it.kind), Some(stint_consensus::WarningKind::RefusedWorker));
    client.join(request(version(1))).await.unwrap();
}

#[tokio::test]
async fn history_is_compacted_where_no_replica_has_a_worker() {
    let remote = RemoteCluster::new().await;
    let replica = &remote.cluster.replica;
    let _worker = remote.worker(10, &[]).await;
    let old = finished(replica, submit(replica, spec("noop"), 0).await).await;
    let new = finished(replica, submit(replica, spec("noop"), 0).await).await;
    keep_one_job(replica).await;
    let compaction = finished(replica, submit(replica, spec(COMPACTION_ACTION), 0).await).await;
    let output = output_lines(replica, &compaction).await.join("; ");
    assert!(output.starts_with("the settings keep at most 1 jobs; removed 1 jobs"), "{output}");
    assert_eq!(replica.job(old.id).await.unwrap(), None);
    assert!(replica.job(new.id).await.unwrap().is_some());
}

/// A compaction that never ends would block every upgrade in place.
#[tokio::test]
async fn a_compaction_ends_although_jobs_keep_finishing() {
    let mut remote = RemoteCluster::new().await;
    let replica = remote.cluster.replica.clone();
    let _passive = remote.passive_worker(11).await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = remote.route.addresses.pop().unwrap();
    remote.route.addresses.push(relay.local_addr().unwrap().to_string());
    let busy = replica.clone();
    tokio::spawn(async move {
        while let Ok((worker, _)) = relay.accept().await {
            tokio::spawn(finish_a_job_per_request(worker, target.clone(), busy.clone()));
        }
    });
    let _worker = remote.worker(10, &[]).await;
    keep_one_job(&replica).await;

    let compaction = submit(&replica, spec(COMPACTION_ACTION), 0).await;

    let compaction = finished(&replica, compaction).await;
    assert_eq!(attempt_end(&compaction), AttemptEnd::Exited(0));
    let output = output_lines(&replica, &compaction).await.join("; ");
    assert!(output.contains("the next compaction removes any jobs that are left"), "{output}");
}

/// Forwards a worker's connection, and submits and cancels a job before it passes on anything that the worker sends.
async fn finish_a_job_per_request(worker: TcpStream, target: String, replica: Replica) {
    let (mut requests, mut to_worker) = worker.into_split();
    let target = TcpStream::connect(target).await.expect("cannot connect");
    let (mut responses, mut to_replica) = target.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut responses, &mut to_worker).await });
    let mut buffer = Vec::with_capacity(1 << 16);
    while let Ok(1..) = requests.read_buf(&mut buffer).await {
        let job = submit(&replica, spec("dump"), 0).await;
        propose(&replica, Command::Cancel { job }).await;
        if to_replica.write_all(&buffer).await.is_err() {
            return;
        }
        buffer.clear();
    }
}

async fn keep_one_job(replica: &Replica) {
    let change = SettingsChange {
        job_history_compaction_enabled: Change::To(true),
        job_history_to_keep: Change::To(Some(1)),
        ..SettingsChange::default()
    };
    propose(replica, Command::PutSettings(change)).await;
}

/// Declares the action `dump`, which names the secret `db`.
async fn declare_dump(replica: &Replica, selector: Option<&str>) {
    let selector = selector.map(|text| text.parse().expect("invalid selector"));
    let placement =
        selector.is_some().then(|| Arc::new(Placement { selector, ..Placement::default() }));
    let changes = vec![DeclaredChange::PutAction {
        name: "dump".into(),
        definition: "command = ['dump', '{secret:db}']".to_owned(),
        offer: Box::new(ActionOffer { placement, ..ActionOffer::default() }),
    }];
    let new =
        Declare { set: "jobs".into(), revision: replica.with_state(State::revision), changes };
    propose(replica, Command::Declare(Box::new(new))).await;
}

#[tokio::test]
async fn only_the_lease_holder_gets_the_named_secrets() {
    let remote = RemoteCluster::new().await;
    let replica = &remote.cluster.replica;
    let (holder, other) = (remote.passive_worker(11).await, remote.passive_worker(12).await);
    for name in ["db", "unrelated"] {
        let secret = SecretId { team: None, name: name.to_owned() };
        replica.set_secret(&Origin::default(), &secret, "made-up").await.unwrap().unwrap();
    }
    let (job, worker, epoch) = (submit(replica, spec("dump"), 0).await, id(11), Epoch(1));
    holder.cluster.propose(Command::claim(worker, epoch, 1)).await.unwrap().unwrap();
    let lease = replica.with_state(|state| state.job(job)?.lease()).unwrap();
    let ask = async |link: &Link, lease| {
        let found = link.cluster.secrets(job, lease, vec!["db".into(), "unrelated".into()]).await;
        found.map(|values| values.into_iter().collect::<Vec<_>>())
    };
    assert_eq!(ask(&holder, lease).await, Ok(vec![]), "the worker's own action");
    declare_dump(replica, Some("database")).await;
    assert_eq!(ask(&holder, lease).await, Ok(vec![]), "`where` excludes the worker");
    declare_dump(replica, None).await;
    assert_eq!(ask(&holder, lease).await, Ok(vec![("db".to_owned(), "made-up".to_owned())]));
    assert!(matches!(ask(&other, lease).await, Err(Error::Refused(_))));
    assert!(matches!(ask(&holder, LeaseId(lease.0 + 1)).await, Err(Error::Refused(_))));

    let runs = vec![exited(job, lease, 0)];
    holder
        .cluster
        .propose(Command::Finish { worker, epoch, runs, claim: None })
        .await
        .unwrap()
        .unwrap();
    assert!(matches!(ask(&holder, lease).await, Err(Error::Refused(_))), "after the run");
}

#[tokio::test]
async fn a_local_workers_renewal_overtakes_its_output() {
    let cluster = TestCluster::new().await;
    let link = Dispatcher::start(cluster.replica.clone()).link();
    let job = stint_core::JobId::from_bytes([1; 16]);
    let (worker, epoch, lease) = (link.cluster.me(), Epoch(1), LeaseId(1));
    let lines = vec![Line { stream: Stream::Note, text: "x".repeat(1_000) }; 60];
    let append = Command::AppendLines { worker, epoch, job, lease, first: 0, lines: lines.into() };
    let before = cluster.replica.with_state(State::sequence);

    // Refused commands pass through the log too.
    let mut appends: Vec<_> = (0..100).map(|_| link.cluster.propose(append.clone())).collect();
    for append in &mut appends {
        drop(append.as_mut().poll(&mut Context::from_waker(Waker::noop())));
        tokio::task::yield_now().await;
    }
    drop(link.cluster.propose(Command::Heartbeat { worker, epoch }).await.unwrap());

    let entries = cluster.replica.with_state(State::sequence) - before;
    assert!((2..50).contains(&entries), "{entries}");
}
