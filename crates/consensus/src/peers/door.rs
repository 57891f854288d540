//! Accepts peer connections on a thread that does nothing else, and answers those that end without data.
//!
//! They are probes (see `raft/silence.rs`), and get their answer however busy the replica's other threads are. Only a
//! process that does not run at all leaves one unanswered. The answer is large enough to be late on a slow link.

use std::io;
use std::net::SocketAddr;
use std::thread::JoinHandle;

use stint_tls::{BoundListener, Listener};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::limits::{ACCEPT_RETRY_DELAY, HANDSHAKES_MAX, PING_INTERVAL, PROBE_BYTES};

/// A connection before its handshake.
pub(crate) type RawStream = tokio_util::either::Either<TcpStream, Box<dyn stint_tls::Carrier>>;

type Accepted = io::Result<(std::net::TcpStream, SocketAddr)>;

/// The peer port. Dropping it closes the port.
pub(crate) enum Door {
    Thread(mpsc::Receiver<Accepted>, Option<JoinHandle<()>>),
    /// A simulation has no threads.
    Simulated(Listener),
}

impl Door {
    pub(crate) fn open(listener: BoundListener) -> io::Result<Self> {
        if listener.network().is_some() {
            return listener.listen().map(Self::Simulated);
        }
        let (sender, receiver) = mpsc::channel(1);
        let serve = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            if let Err(error) = runtime.and_then(|it| it.block_on(serve(listener, &sender))) {
                drop(sender.blocking_send(Err(error)));
            }
        };
        let thread = std::thread::Builder::new().name("peer-port".to_owned()).spawn(serve)?;
        Ok(Self::Thread(receiver, Some(thread)))
    }

    /// Returns the next connection. This method is cancel safe.
    pub(crate) async fn accept(&mut self) -> io::Result<(RawStream, SocketAddr)> {
        match self {
            Self::Thread(accepted, _) => {
                let (stream, peer) = accepted.recv().await.ok_or(io::ErrorKind::BrokenPipe)??;
                Ok((RawStream::Left(TcpStream::from_std(stream)?), peer))
            }
            Self::Simulated(listener) => listener.accept().await,
        }
    }
}

impl Drop for Door {
    fn drop(&mut self) {
        if let Self::Thread(accepted, thread) = self {
            accepted.close();
            drop(thread.take().map(JoinHandle::join));
        }
    }
}

async fn serve(listener: BoundListener, sender: &mpsc::Sender<Accepted>) -> io::Result<()> {
    let listener = listener.listen()?;
    let mut waiting = JoinSet::new();
    loop {
        tokio::select! {
            () = sender.closed() => return Ok(()),
            accepted = listener.accept(), if waiting.len() < HANDSHAKES_MAX => match accepted {
                Ok((RawStream::Left(stream), peer)) => drop(waiting.spawn(pass_on(stream, peer, sender.clone()))),
                Ok((RawStream::Right(_), _)) => {}
                Err(error) => {
                    drop(sender.send(Err(error)).await);
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            Some(_) = waiting.join_next() => {}
        }
    }
}

async fn pass_on(mut stream: TcpStream, peer: SocketAddr, sender: mpsc::Sender<Accepted>) {
    if matches!(timeout(PING_INTERVAL, stream.peek(&mut [0])).await, Ok(Ok(0))) {
        drop(timeout(PING_INTERVAL, stream.write_all(&[0; PROBE_BYTES])).await);
    } else {
        drop(sender.send(stream.into_std().map(|stream| (stream, peer))).await);
    }
}
