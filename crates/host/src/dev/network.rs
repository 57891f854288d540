//! Relays the traffic between the replicas of `stint dev --drill`, so that a partition needs no root.
//!
//! A partition stalls connections and closes none, as a pulled cable does. All replicas connect from the same address,
//! so the relay finds the source of a connection among the isolated process's sockets.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use stint_console::sockets::{self, Socket};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinSet, spawn_blocking};

use super::plan::ReplicaLayout;

/// The process that is cut off from its peers, if any.
pub(super) type Isolated = watch::Sender<Option<Cut>>;

#[derive(Clone)]
pub(super) struct Cut {
    pid: i32,
    /// Whether the connections that it opens still work.
    can_call: bool,
    /// Its sockets, and when their reading began. A healthy connection pauses meanwhile, so all that wait share one.
    sockets: Arc<Mutex<(Option<Instant>, Vec<Socket>)>>,
}

impl Cut {
    pub(super) fn new(pid: i32, can_call: bool) -> Self {
        Self { pid, can_call, sockets: Arc::default() }
    }

    /// Returns whether this stalls the connection between these sockets.
    async fn stalls(&self, caller: Socket, listener: Socket, opened: Instant) -> io::Result<bool> {
        let (pid, (read_at, own)) = (self.pid, &mut *self.sockets.lock().await);
        if read_at.is_none_or(|at| at < opened && !self.can_call) {
            *read_at = Some(Instant::now());
            *own = spawn_blocking(move || sockets::of_process(pid)).await??;
        }
        Ok(own.contains(&listener) || !self.can_call && own.contains(&caller))
    }
}

/// Forwards connections from a replica's advertised peer address, until the returned task is dropped.
pub(super) async fn relay(
    layout: &ReplicaLayout,
    isolated: &Isolated,
) -> anyhow::Result<JoinSet<()>> {
    let address = layout.advertised_peer_address();
    let listener =
        TcpListener::bind(&address).await.with_context(|| format!("cannot listen on {address}"))?;
    let target = layout.peer_address();
    let isolated = isolated.subscribe();
    let mut task = JoinSet::new();
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(forward(stream, target.clone(), isolated.clone()));
            while connections.try_join_next().is_some() {}
        }
    });
    Ok(task)
}

async fn forward(
    mut source: TcpStream,
    target: String,
    mut isolated: watch::Receiver<Option<Cut>>,
) -> io::Result<()> {
    let opened = Instant::now();
    let mut target = TcpStream::connect(target).await?;
    source.set_nodelay(true)?;
    target.set_nodelay(true)?;
    let caller = Socket { local: source.peer_addr()?, remote: Some(source.local_addr()?) };
    let listener = Socket { local: target.peer_addr()?, remote: None };
    let mut copying = pin!(copy_bidirectional(&mut source, &mut target));
    loop {
        let cut = isolated.borrow_and_update().clone();
        let is_cut = match cut {
            Some(cut) => cut.stalls(caller, listener, opened).await?,
            None => false,
        };
        tokio::select! {
            copied = &mut copying, if !is_cut => return copied.map(drop),
            changed = isolated.changed() => changed.map_err(io::Error::other)?,
        }
    }
}
