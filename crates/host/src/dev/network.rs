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
pub(super) type Isolated = watch::Sender<Option<Cut>>;

#[derive(Clone, Copy)]
pub(super) struct Cut {
    pub(super) pid: i32,
    /// Whether the connections that it opens still work.
    pub(super) can_call: bool,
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
    let ends = [
        Socket { local: source.peer_addr()?, remote: Some(source.local_addr()?) },
        Socket { local: target.peer_addr()?, remote: None },
    ];
    let mut copying = pin!(copy_bidirectional(&mut source, &mut target));
    loop {
        let cut = *isolated.borrow_and_update();
        let own = match cut {
            Some(Cut { pid, .. }) => spawn_blocking(move || sockets::of_process(pid)).await??,
            None => Vec::new(),
        };
        let can_call = cut.is_some_and(|cut| cut.can_call);
        let is_cut = ends.iter().skip(usize::from(can_call)).any(|end| own.contains(end));
        tokio::select! {
            copied = &mut copying, if !is_cut => return copied.map(drop),
            changed = isolated.changed() => changed.map_err(io::Error::other)?,
        }
    }
}
