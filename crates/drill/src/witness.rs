//! Receives the canaries' reports, which bypass the cluster.
//!
//! The cluster refuses the output of a run that has lost its lease, so its records can never show an overlap. Each run
//! therefore keeps a TCP connection to the drill. Its lines show that it is alive, and the close that it has ended.
//! Every line has the host's uptime, so that a delayed line does not prolong the run and no clocks need to agree.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use stint_client::Address;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use tokio::time::{sleep, timeout};

use crate::evidence::{Clock, Evidence, Run, TICK_NAME, cluster_time};
use crate::limits::{CONNECTIONS_MAX, GREETING_TIMEOUT, LINE_BYTES_MAX, POLL_INTERVAL};
use crate::options::Options;

/// The port to which canaries report.
pub(crate) struct Witness {
    listener: TcpListener,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// A random word that starts each report. Other connections are ignored.
    pub(crate) key: String,
}

/// One line from a canary.
struct Beat {
    job: String,
    uptime: i64,
    run: Run,
}

impl Witness {
    pub(crate) async fn bind(options: &Options, cluster: &[String], key: u64) -> io::Result<Self> {
        let own = match options.listen {
            Some(address) if !address.ip().is_unspecified() => address.ip(),
            Some(_) | None => own_ip(cluster).await?,
        };
        let listener = TcpListener::bind(options.listen.unwrap_or(SocketAddr::new(own, 0))).await?;
        let direct = (own.to_string(), listener.local_addr()?.port());
        let (host, port) = options.advertise.clone().unwrap_or(direct);
        Ok(Self { listener, host, port, key: format!("{key:016x}") })
    }

    /// Records reports until it is dropped.
    pub(crate) async fn serve(&self, clock: Clock, evidence: &Mutex<Evidence>) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => connections.push(self.follow(stream, clock, evidence)),
                    Err(_) => sleep(POLL_INTERVAL).await,
                },
                Some(()) = connections.next() => {}
            }
        }
    }

    async fn follow(&self, stream: TcpStream, clock: Clock, evidence: &Mutex<Evidence>) {
        let mut stream = BufReader::new(stream);
        let first = timeout(GREETING_TIMEOUT, self.next_beat(&mut stream)).await;
        let Ok(Some(Beat { job, uptime, mut run })) = first else { return };
        run.started = clock.now();
        run.alive_until = run.started;
        // The quickest line so far gives the best estimate of the time at which the host booted.
        let mut booted = run.started - uptime;
        let index = evidence.lock().runs.get(&job).map_or(0, Vec::len);
        let record = |run: &Run| {
            let mut evidence = evidence.lock();
            let runs = evidence.runs.entry(job.clone()).or_default();
            match runs.get_mut(index) {
                Some(known) => known.clone_from(run),
                None => runs.push(run.clone()),
            }
        };
        while !run.is_completed {
            record(&run);
            let Some(beat) = self.next_beat(&mut stream).await else { break };
            booted = booted.min(clock.now() - beat.uptime);
            run.alive_until = booted + beat.uptime;
            run.is_completed = beat.run.is_completed;
        }
        run.ended = Some(clock.now());
        record(&run);
    }

    async fn next_beat(&self, stream: &mut BufReader<TcpStream>) -> Option<Beat> {
        let mut line = String::new();
        stream.take(LINE_BYTES_MAX).read_line(&mut line).await.ok()?;
        let line = stint_text::plain(line.strip_prefix(&self.key)?.strip_suffix('\n')?);
        let words: Vec<_> = line.split_whitespace().collect();
        let [job, lease, worker, name, due, uptime, state] = *words else { return None };
        let run = Run {
            name: name.to_owned(),
            lease: lease.parse().ok()?,
            worker: worker.to_owned(),
            tick: if name == TICK_NAME { due.parse().ok().map(cluster_time) } else { None },
            is_completed: state == "completed",
            ..Run::default()
        };
        let (seconds, hundredths) = uptime.split_once('.')?;
        let number = |text: &str| text.parse::<u32>().ok().map(i64::from);
        let uptime = number(seconds)? * 1_000 + number(hundredths)? * 10;
        Some(Beat { job: job.to_owned(), uptime, run })
    }
}

/// Returns this host's address on the route to the cluster. Connecting a UDP socket sends nothing.
async fn own_ip(cluster: &[String]) -> io::Result<IpAddr> {
    for address in cluster.iter().filter_map(|address| Address::parse(address)) {
        let found = lookup_host((address.host.trim_matches(['[', ']']), address.port)).await;
        for remote in found.into_iter().flatten() {
            let any: IpAddr = match remote {
                SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            if let Ok(socket) = UdpSocket::bind((any, 0)).await
                && socket.connect(remote).await.is_ok()
            {
                return Ok(socket.local_addr()?.ip());
            }
        }
    }
    Err(io::ErrorKind::NetworkUnreachable.into())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// Sends lines with a pause after each, and returns the recorded runs.
    async fn receive(lines: &[&str]) -> Vec<Run> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let witness = Witness { listener, host: String::new(), port: 0, key: "key".into() };
        let evidence = Mutex::default();
        let send = async move {
            for line in lines {
                sender.write_all(format!("{line}\n").as_bytes()).await.unwrap();
                sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::join!(send, witness.follow(stream, Clock(Instant::now()), &evidence));
        evidence.into_inner().runs.into_values().flatten().collect()
    }

    #[tokio::test]
    async fn delayed_report_does_not_prolong_a_run() {
        let runs = receive(&["key j 7 w a - 9.99 alive", "key j 7 w a - 10.00 alive"]).await;
        let [run] = runs.as_slice() else { panic!("{runs:?}") };
        assert!(run.alive_until <= run.started + 10, "{run:?}");
        assert!(run.ended.is_some() && !run.is_completed, "{run:?}");
    }

    #[tokio::test]
    async fn other_connections_are_ignored() {
        let long = format!("key {} 7 w a - 1.00 alive", "j".repeat(600));
        for line in ["GET / HTTP/1.1", "other j 7 w a - 1.00 alive", "key j", &long] {
            assert!(receive(&[line]).await.is_empty(), "{line}");
        }
    }
}
