//! `stint cluster join` on an empty host, for a cluster that manages its own certificates.
//!
//! The host verifies the cluster's certificate, then asks the client port to sign a certificate for its key.
//! Neither side has written anything at that point. It then joins on the peer port, and receives the
//! cluster's keyring once it is a member.

use std::net::TcpListener;

use anyhow::{Context as _, bail};
use stint_consensus::JoinConfig;
use stint_console::args::setup::Host;
use stint_console::print;
use stint_console::runtime::block_on;
use stint_console::usage::Usage;
use stint_core::WorkerId;
use stint_credentials::{Application, Discovered, Enrolled, Error, Invitation};
use stint_server::config::Config;
use stint_server::setup::{init, ownership};
use stint_server::{CERTIFICATE_LIFETIME, JOIN_RETRY_DELAY, SETUP_TIMEOUT};
use stint_tls::{Applicant, Fingerprint, Managed, PeerName};
use tokio::time::Instant;

use super::host::{self, SetupProgress};
use crate::limits::CLOCK_DIFFERENCE_MAX;

pub(super) fn run(
    host: &Host,
    invitation: &Invitation,
    authority: Fingerprint,
) -> anyhow::Result<Config> {
    let mut progress = SetupProgress::resume_or_start(host, invitation.cluster)?;
    if progress.cluster != hex::encode(invitation.cluster) {
        bail!(Usage(format!(
            "an interrupted setup for cluster {} left {}; finish that setup, or remove the file",
            progress.cluster,
            host::progress_file(host).display()
        )));
    }
    let local_ip = block_on(discover(invitation, authority))??.local_ip;
    let advertised = host.advertise.clone().unwrap_or_else(|| local_ip.to_string());
    let mut generated = host::generate(host, &progress, &advertised)?;
    generated.apply(&host.set);
    let config = generated.replica()?;
    let listeners = host::check(host, &config, &progress)?;
    let applicant = progress.applicant.clone().map_or_else(Applicant::generate, Ok)?;
    let enrolled = block_on(enroll(invitation, authority, &config, &applicant))??;
    if let Some(certificate) = &enrolled.certificate {
        check_probes_arrived(&config, &listeners)?;
        progress.certificates = Some((certificate.clone(), enrolled.authorities.clone()));
    }
    if enrolled.lifetime != CERTIFICATE_LIFETIME {
        generated.put("tls", "certificate_lifetime", format!("{}s", enrolled.lifetime.as_secs()));
        generated.apply(&host.set);
    }
    let Some((certificate, authorities)) = &progress.certificates else {
        bail!(Usage(
            "the invitation has been used; make a new one with: stint cluster invite".to_owned()
        ));
    };
    let remedy = start_over_advice(host, &config, &enrolled);
    let authorities = merge_authorities(authorities, &enrolled.authorities).with_context(|| {
        format!("cannot resume the join, because the cluster has rotated its authority; {remedy}")
    })?;
    let me = PeerName { replica: config.id.get(), cluster: config.cluster };
    let peers = enrolled.peers.into_iter().filter(|(id, _)| *id != me.replica);
    let peer_tls = applicant.peers(me, certificate, &authorities);
    let joining = JoinConfig {
        id: config.id,
        cluster: config.cluster,
        member: config.member.clone(),
        secret: invitation.secret.reveal(),
        peers: peers.filter_map(|(id, address)| Some((WorkerId::new(id)?, address))).collect(),
        peer_tls: Some(peer_tls.with_context(|| format!("cannot continue; {remedy}"))?),
    };
    progress.applicant = Some(applicant);

    host::create_dirs(host, &config)?;
    progress.save(host, &config)?;
    let members = ownership::as_owner(&config.data_dir, || join(&config, joining))?;
    host::finish(host, &generated)?;
    print::note(&format!(
        "replica {} at {} joined cluster {}, which now has {members} members; start it with: {}",
        config.id,
        config.member.client_address,
        hex::encode(config.cluster),
        host::start_command(&host.config, &config.data_dir)
    ));
    print::note(&super::login::advice(&host.config, &config));
    Ok(config)
}

/// Adds the cluster's current peer authorities to those that came with this host's certificate. Returns `None` if the
/// cluster has replaced all of those, and so rejects the certificate.
fn merge_authorities(saved: &str, current: &str) -> Option<String> {
    let (kept, added): (Vec<_>, Vec<_>) =
        current.split_inclusive("-----END CERTIFICATE-----\n").partition(|one| saved.contains(one));
    (!kept.is_empty()).then(|| saved.to_owned() + &added.concat())
}

/// Returns the steps that replace a join which cannot be resumed.
fn start_over_advice(host: &Host, config: &Config, enrolled: &Enrolled) -> String {
    let is_member = enrolled.peers.iter().any(|(id, _)| *id == config.id.get());
    let removal = is_member.then(|| format!("run `stint cluster remove {}`, ", config.id));
    format!(
        "{}empty {}, delete {}, and join with a new invitation from `stint cluster invite`",
        removal.unwrap_or_default(),
        config.data_dir.display(),
        host::progress_file(host).display()
    )
}

/// Connects to the invitation's cluster, waiting for it to start, and checks this host's clock against it.
pub(super) async fn discover(
    invitation: &Invitation,
    authority: Fingerprint,
) -> anyhow::Result<Discovered> {
    let addresses: Vec<_> = invitation.peers.iter().map(|(_, address)| address.clone()).collect();
    let end = Instant::now() + SETUP_TIMEOUT;
    let found = loop {
        match stint_credentials::discover(&addresses, authority).await {
            Ok(found) => break found,
            Err(Error::Unavailable(_)) if Instant::now() < end => {
                tokio::time::sleep(JOIN_RETRY_DELAY).await;
            }
            Err(Error::Unavailable(why)) => bail!(
                "cannot reach the cluster ({why}); nothing was changed. Check that its replicas are \
                 started, and that no firewall blocks these addresses"
            ),
            Err(error) => bail!(Usage(format!("{error}; nothing was changed"))),
        }
    };
    if found.clock_difference > CLOCK_DIFFERENCE_MAX {
        bail!(Usage(format!(
            "this host's clock differs from the cluster's by {} s; nothing was changed. Synchronize the \
             clocks, for example with `timedatectl set-ntp true`, and try again",
            found.clock_difference.as_secs()
        )));
    }
    Ok(found)
}

/// Requests a certificate for the joining replica's key, retrying while the cluster has no leader.
async fn enroll(
    invitation: &Invitation,
    authority: Fingerprint,
    config: &Config,
    applicant: &Applicant,
) -> anyhow::Result<Enrolled> {
    let end = Instant::now() + SETUP_TIMEOUT;
    loop {
        let mut found = discover(invitation, authority).await?;
        let application = Application {
            replica: config.id.get(),
            public_key: applicant.public_key()?,
            peer_address: config.member.peer_address.clone(),
            client_address: config.member.client_address.clone(),
        };
        match found.enroll(&invitation.secret.reveal(), application).await {
            Ok(enrolled) => return Ok(enrolled),
            Err(Error::Unavailable(_)) if Instant::now() < end => {}
            Err(Error::Unavailable(why)) => bail!("the cluster is not ready ({why}); try again"),
            Err(error) => bail!(Usage(format!("{error}; nothing was changed"))),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Checks that the cluster's test connections arrived here, and not at another host.
fn check_probes_arrived(config: &Config, listeners: &[TcpListener; 2]) -> anyhow::Result<()> {
    let addresses = [&config.member.client_address, &config.member.peer_address];
    for (listener, address) in listeners.iter().zip(addresses) {
        // A proxy in front of this host may not have forwarded the connection yet, so wait briefly.
        rustix::net::sockopt::set_socket_timeout(
            listener,
            rustix::net::sockopt::Timeout::Recv,
            Some(JOIN_RETRY_DELAY),
        )?;
        if listener.accept().is_err() {
            bail!(Usage(format!(
                "the advertised address {address} leads to another host; nothing was changed. Pass \
                 --advertise with a name or address of this host"
            )));
        }
    }
    Ok(())
}

/// Joins the cluster and stores its keyring. Returns the number of members.
fn join(config: &Config, joining: JoinConfig) -> anyhow::Result<u32> {
    let store = init::open_store(config)?;
    let joined = block_on(stint_consensus::join_managed(joining, &store))?;
    let (members, keyring) =
        joined.context("joining failed; run the same command again to resume")?;
    Managed::save(&config.data_dir, &keyring)?;
    Ok(members)
}
