//! Loads a replica's certificates at startup and reloads or renews them.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use anyhow::Context as _;
use stint_consensus::{Replica, WarningKind};
use stint_failpoint::failpoint;
use stint_tls::{KEYRING_FILE, Managed, Notice, PeerName, Peers, Server, Urgency};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::config::Config;
use crate::daemon::addresses::SavedAddresses;
use crate::limits::{CERTIFICATE_WARNING_INTERVAL, CERTIFICATES_POLL_INTERVAL};

/// A replica's TLS state. `None` means that the listener uses plain text.
#[derive(Debug, Clone)]
pub struct Certificates {
    pub(crate) clients: Option<Server>,
    /// The state of the peer port.
    pub peers: Option<Peers>,
}

impl Certificates {
    /// Loads the certificate files named in the configuration, or signs managed certificates.
    pub fn load(config: &Config) -> Result<Self, stint_tls::Error> {
        let me = PeerName { replica: config.id.get(), cluster: config.cluster };
        if let Some(mut managed) = config.tls.managed.clone() {
            if config.peers.is_some()
                && matches!(config.data_dir.join(KEYRING_FILE).try_exists(), Ok(false))
            {
                let reason = format!(
                    "{KEYRING_FILE} is missing. Copy it from another replica. A cluster without managed \
                     certificates can adopt cluster.peers only through a backup and cluster.restore_from"
                );
                return Err(stint_tls::Error::Unusable { file: config.data_dir.clone(), reason });
            }
            // A worker that knows only the previous address must still connect to learn the new one.
            for host in SavedAddresses::read(&config.data_dir).client_hosts() {
                if !managed.names.iter().any(|name| name == host) {
                    managed.names.push(host.to_owned());
                }
            }
            let (clients, peers) = Managed::load(me, managed)?;
            return Ok(Self { clients: Some(clients), peers: Some(peers) });
        }
        let server = |files| Server::load_with_workers(files, config.tls.workers_ca.clone());
        Ok(Self {
            clients: config.tls.clients.clone().map(server).transpose()?,
            peers: config.tls.peers.clone().map(|files| Peers::load(me, files)).transpose()?,
        })
    }

    /// Returns a notice for each certificate that has expired or expires soon.
    fn notices(&self) -> Vec<Notice> {
        let now = SystemTime::now();
        let client_notices = self.clients.iter().flat_map(|clients| clients.notices(now));
        client_notices.chain(self.peers.iter().flat_map(|peers| peers.notices(now))).collect()
    }

    fn reload(&self, is_forced: bool) {
        if let Err(why) = failpoint!("stint::certificates::reload") {
            return tracing::error!(%why, "failed to reload certificates");
        }
        if let Some(managed) = self.peers.as_ref().and_then(Peers::managed)
            && let Err(error) = managed.renew_if_due()
        {
            tracing::error!(%error, "failed to renew certificates");
        }
        if let Some(clients) = &self.clients {
            clients.reload(is_forced);
        }
        if let Some(peers) = &self.peers {
            peers.reload(is_forced);
        }
    }
}

/// Installs a SIGHUP handler, so that the signal triggers a reload instead of ending the process.
pub(crate) fn listen_for_sighup() -> anyhow::Result<Signal> {
    signal(SignalKind::hangup()).context("cannot install the SIGHUP handler")
}

/// The expiry notices that were last logged.
#[derive(Default)]
struct LoggedNotices {
    at: Option<Instant>,
    files: Vec<(PathBuf, Urgency)>,
}

impl LoggedNotices {
    /// Logs the notices if they have changed or were last logged a day ago.
    fn log_if_due(&mut self, notices: &[Notice]) {
        let files: Vec<_> =
            notices.iter().map(|notice| (notice.file.clone(), notice.urgency)).collect();
        let is_old = self.at.is_none_or(|at| at.elapsed() >= CERTIFICATE_WARNING_INTERVAL);
        if files == self.files && !is_old {
            return;
        }
        for Notice { urgency, text, .. } in notices {
            match urgency {
                Urgency::Soon => tracing::warn!("{text}"),
                Urgency::VerySoon | Urgency::Expired => tracing::error!("{text}"),
            }
        }
        *self = Self { at: Some(Instant::now()), files };
    }
}

/// Reloads the certificates periodically and on SIGHUP, and reports those that are expiring.
pub(crate) async fn reload_periodically(
    certificates: Certificates,
    replica: Replica,
    mut sighups: Signal,
) -> Infallible {
    let mut logged = LoggedNotices::default();
    let mut checks = tokio::time::interval(CERTIFICATES_POLL_INTERVAL);
    checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let is_forced = tokio::select! {
            _ = checks.tick() => false,
            _ = sighups.recv() => {
                tracing::info!("SIGHUP: reloading certificates");
                true
            }
        };
        let reloading = certificates.clone();
        let reload = tokio::task::spawn_blocking(move || reloading.reload(is_forced));
        if let Err(error) = reload.await {
            tracing::error!(%error, "certificate reload task failed");
        }
        let notices = certificates.notices();
        logged.log_if_due(&notices);
        let texts = notices.into_iter().map(|notice| notice.text).collect();
        replica.notice_as("certificates", WarningKind::Certificate, texts);
    }
}
