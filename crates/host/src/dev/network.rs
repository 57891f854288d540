//! Relays the traffic between the replicas of `stint dev --drill`, so that a partition needs no root.
//!
//! A partition stalls connections and closes none, as a pulled cable does. All replicas connect from the same address,
//! so the relay finds the source of a connection among the isolated process's sockets.

use std::io;
use std::pin::pin;

use anyhow::Context as _;
use stint_console::sockets::{self, Socket};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};

use super::plan::ReplicaLayout;

/// The process that is cut off from its peers, if any.
pub(super) type Isolated = watch::Sender<Option<i32>>;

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
    mut isolated: watch::Receiver<Option<i32>>,
) -> io::Result<()> {
    let mut target = TcpStream::connect(target).await?;
    source.set_nodelay(true)?;
    target.set_nodelay(true)?;
    let ends = [
        Socket { local: source.peer_addr()?, remote: Some(source.local_addr()?) },
        Socket { local: target.peer_addr()?, remote: None },
    ];
    let mut copying = pin!(copy_bidirectional(&mut source, &mut target));
    loop {
        let pid = *isolated.borrow_and_update();
        let cut = match pid {
            Some(pid) => spawn_blocking(move || sockets::of_process(pid)).await??,
            None => Vec::new(),
        };
        tokio::select! {
            copied = &mut copying, if !ends.iter().any(|end| cut.contains(end)) => return copied.map(drop),
            changed = isolated.changed() => changed.map_err(io::Error::other)?,
        }
    }
}
