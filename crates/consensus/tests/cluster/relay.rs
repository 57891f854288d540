//! A TCP proxy between two replicas that can simulate a partition or latency.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Forwards the connections from one replica to another. While cut, it holds bytes back without closing
/// anything, like packet loss, and delivers them later.
pub(crate) struct Relay {
    pub(crate) address: String,
    route: Route,
    _serving: JoinSet<()>,
}

/// The state shared by all connections of a relay.
#[derive(Clone)]
struct Route {
    target: SocketAddr,
    is_open: Arc<watch::Sender<bool>>,
    /// Whether bytes pass from the target.
    is_open_back: Arc<watch::Sender<bool>>,
    /// Incremented to close all connections.
    breaks: Arc<watch::Sender<u64>>,
    /// The delay of each chunk that is sent to the target.
    delay: Arc<watch::Sender<Duration>>,
    /// The number of bytes forwarded to the target.
    passed: Arc<AtomicU64>,
}

impl Relay {
    pub(crate) async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let route = Route {
            target,
            is_open: Arc::new(watch::Sender::new(true)),
            is_open_back: Arc::new(watch::Sender::new(true)),
            breaks: Arc::new(watch::Sender::new(0)),
            delay: Arc::default(),
            passed: Arc::default(),
        };
        let mut serving = JoinSet::new();
        serving.spawn(serve(listener, route.clone()));
        Self { address, route, _serving: serving }
    }

    pub(crate) fn cut(&self) {
        self.route.is_open.send_replace(false);
        self.hold_responses();
    }

    pub(crate) fn hold_responses(&self) {
        self.route.is_open_back.send_replace(false);
    }

    pub(crate) fn heal(&self) {
        self.route.is_open.send_replace(true);
        self.route.is_open_back.send_replace(true);
    }

    pub(crate) fn set_delay(&self, delay: Duration) {
        self.route.delay.send_replace(delay);
    }

    /// Closes all current connections.
    pub(crate) fn reset_connections(&self) {
        self.route.breaks.send_modify(|breaks| *breaks += 1);
    }

    /// Returns the number of bytes forwarded to the target.
    pub(crate) fn passed(&self) -> u64 {
        self.route.passed.load(Ordering::Relaxed)
    }
}

async fn serve(listener: TcpListener, route: Route) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((near, _)) = accepted else { return };
                connections.spawn(connect(near, route.clone()));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn connect(near: TcpStream, route: Route) {
    let (mut is_open, mut breaks) = (route.is_open.subscribe(), route.breaks.subscribe());
    if is_open.wait_for(|is_open| *is_open).await.is_err() {
        return;
    }
    let Ok(far) = TcpStream::connect(route.target).await else { return };
    let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
    let there = pass(near_in, far_out, is_open, Some(&route));
    let back = pass(far_in, near_out, route.is_open_back.subscribe(), None);
    tokio::select! {
        biased;
        _ = breaks.changed() => {}
        _ = async { tokio::join!(there, back) } => {}
    }
}

/// Forwards one direction of a connection. `route` is given for the direction that is delayed and counted.
async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut is_open: watch::Receiver<bool>,
    route: Option<&Route>,
) {
    let mut bytes = vec![0; 16 * 1024];
    loop {
        let count = from.read(&mut bytes).await.unwrap_or(0);
        if count == 0 || is_open.wait_for(|is_open| *is_open).await.is_err() {
            return;
        }
        if let Some(delay) = route.map(|route| *route.delay.borrow()).filter(|it| !it.is_zero()) {
            tokio::time::sleep(delay).await;
        }
        if to.write_all(&bytes[..count]).await.is_err() {
            return;
        }
        if let Some(route) = route {
            route.passed.fetch_add(u64::try_from(count).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }
}
