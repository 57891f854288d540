//! Relays the traffic between the replicas of `stint dev --drill`, so that a partition needs no root.
//!
//! A partition stalls connections and closes none, as a pulled cable does. All replicas connect from the same address,
//! so the relay finds the source of a connection among the isolated process's sockets.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use anyhow::Context as _;
use stint_console::sockets::{self, Socket};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OnceCell, watch};
use tokio::task::{JoinSet, spawn_blocking};

use super::plan::ReplicaLayout;

/// The process that is cut off from its peers, if any.
pub(super) type Isolated = watch::Sender<Option<Cut>>;

#[derive(Clone)]
pub(super) struct Cut {
    pid: i32,
    /// Whether the connections that it opens still work.
    can_call: bool,
    /// Its sockets at the start. Healthy connections pause while they are read, so they share one reading.
    sockets: Arc<OnceCell<Vec<Socket>>>,
}

impl Cut {
    pub(super) fn new(pid: i32, can_call: bool) -> Self {
        Self { pid, can_call, sockets: Arc::default() }
    }

    /// Returns whether this stalls a connection. `is_new` means that it may have been opened after the start.
    async fn stalls(&self, caller: Socket, listener: Socket, is_new: bool) -> io::Result<bool> {
        let pid = self.pid;
        let read = || async move { spawn_blocking(move || sockets::of_process(pid)).await? };
        let first = self.sockets.get_or_try_init(read).await?;
        Ok(first.contains(&listener)
            || !self.can_call
                && (first.contains(&caller) || is_new && read().await?.contains(&caller)))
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
    let mut target = TcpStream::connect(target).await?;
    source.set_nodelay(true)?;
    target.set_nodelay(true)?;
    let caller = Socket { local: source.peer_addr()?, remote: Some(source.local_addr()?) };
    let listener = Socket { local: target.peer_addr()?, remote: None };
    let mut copying = pin!(copy_bidirectional(&mut source, &mut target));
    let mut is_new = true;
    loop {
        let cut = isolated.borrow_and_update().clone();
        let is_cut = match cut {
            Some(cut) => cut.stalls(caller, listener, is_new).await?,
            None => false,
        };
        is_new = false;
        tokio::select! {
            copied = &mut copying, if !is_cut => return copied.map(drop),
            changed = isolated.changed() => changed.map_err(io::Error::other)?,
        }
    }
}
