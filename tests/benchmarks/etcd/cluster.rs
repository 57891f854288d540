//! Runs a three-member etcd cluster with default settings.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use tonic::transport::{Channel, Endpoint};

use super::wire::{Kv, PutRequest};

/// The same as the number of stint replicas.
const MEMBERS: u16 = 3;

/// How long the cluster may take to accept its first write.
const START_MAX: Duration = Duration::from_mins(1);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An etcd cluster that is killed on drop.
pub(super) struct Etcd {
    dir: PathBuf,
    port: u16,
    members: Vec<Child>,
}

impl Etcd {
    pub(super) async fn start(dir: &Path, port: u16) -> anyhow::Result<Self> {
        let mut etcd = Self { dir: dir.to_owned(), port, members: Vec::new() };
        for n in 0..MEMBERS {
            let member = etcd.spawn(n)?;
            etcd.members.push(member);
        }
        etcd.wait().await?;
        Ok(etcd)
    }

    fn client_url(&self, n: u16) -> String {
        format!("http://127.0.0.1:{}", self.port + 2 * n)
    }

    fn peer_url(&self, n: u16) -> String {
        format!("http://127.0.0.1:{}", self.port + 2 * n + 1)
    }

    fn spawn(&self, n: u16) -> anyhow::Result<Child> {
        let peers: Vec<_> = (0..MEMBERS).map(|n| format!("m{n}={}", self.peer_url(n))).collect();
        let log = self.dir.join(format!("m{n}.log"));
        let log = File::options()
            .create(true)
            .append(true)
            .open(&log)
            .context("cannot open the log file")?;
        let (client, peer) = (self.client_url(n), self.peer_url(n));
        Command::new("etcd")
            .args(["--name", &format!("m{n}"), "--initial-cluster-state", "new"])
            .arg("--data-dir")
            .arg(self.dir.join(format!("m{n}")))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &peers.join(",")])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .context("cannot start etcd; install Debian's etcd-server package")
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.members.iter().map(Child::id).collect()
    }

    /// Opens a new connection to member `n`.
    pub(super) fn connection(&self, n: u16) -> anyhow::Result<Kv> {
        Ok(Kv::new(channel(&self.client_url(n % MEMBERS))?))
    }

    /// Waits until every member accepts a write.
    async fn wait(&self) -> anyhow::Result<()> {
        let started = Instant::now();
        for n in 0..MEMBERS {
            let mut kv = self.connection(n)?;
            let probe = || PutRequest { key: b"probe".to_vec(), value: b"1".to_vec(), lease: 0 };
            while let Err(status) = kv.put(probe()).await {
                if started.elapsed() > START_MAX {
                    bail!(
                        "etcd accepts no writes: {status}; its logs are in {}",
                        self.dir.display()
                    );
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for member in &mut self.members {
            // Killing fails harmlessly if the process has already exited.
            drop(member.kill());
            drop(member.wait());
        }
    }
}

fn channel(url: &str) -> anyhow::Result<Channel> {
    let endpoint = Endpoint::from_shared(url.to_owned()).context("invalid etcd URL")?;
    Ok(endpoint.tcp_nodelay(true).connect_timeout(Duration::from_secs(2)).connect_lazy())
}
