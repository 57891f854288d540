//! The part of `stint config check` that explains the effect of changed addresses.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::Path;

use stint_consensus::Member;
use stint_console::print;
use stint_console::usage::Usage;
use stint_server::SavedAddresses;
use stint_server::config::Config;

use crate::limits::PEER_PROBE_TIMEOUT;

/// Reports changed addresses, and fails if the replica could not announce them to any other.
pub(super) fn check(config: &Config, file: &Path) -> Result<(), Usage> {
    let mut saved = SavedAddresses::read(&config.data_dir);
    let own = config.id.to_string();
    let (Some(peer), Some(client)) = (saved.peers.remove(&own), &saved.client) else {
        return Ok(());
    };
    let Member { peer_address, client_address } = &config.member;
    if peer == *peer_address && client == client_address {
        return Ok(());
    }
    let change = format!(
        "the advertised addresses change from {client} and {peer} to {client_address} and {peer_address}"
    );
    let hints = saved.with_configured(config).hints;
    let knows_new_addresses = hints.iter().any(|(id, address)| {
        saved.peers.get(&id.to_string()).is_some_and(|recorded| recorded != address)
    });
    let is_prepared = knows_new_addresses || saved.pending.get(&own) == Some(peer_address);
    let others: Vec<_> = saved.peers.values().map(String::as_str).collect();
    // A reload (`MAINPID`) does not change addresses, so they must not prevent it.
    let is_reload = std::env::var_os("MAINPID").is_some();
    let needs_peer = peer != *peer_address && !others.is_empty() && !is_prepared && !is_reload;
    if needs_peer && !others.iter().copied().any(accepts_connections) {
        let ids = std::iter::once(&own).chain(saved.peers.keys());
        return Err(Usage(format!(
            "{change}, but this replica cannot announce that, because no other replica answers at {}. \
             Start one. If their addresses have changed too, run on each stopped replica: stint cluster \
             readdress --config {} {}",
            others.join(" or "),
            print::shell_word(&file.to_string_lossy()),
            ids.map(|id| format!("{id}=HOST")).collect::<Vec<_>>().join(" ")
        )));
    }
    print::note(&format!("{change}; the replica announces them when it starts"));
    if config.tls.clients.is_some() && client != client_address {
        print::note(&format!("tls.client_certificate must cover the host of {client_address}"));
    }
    Ok(())
}

fn accepts_connections(address: &str) -> bool {
    let mut resolved = address.to_socket_addrs().into_iter().flatten();
    resolved.any(|address| TcpStream::connect_timeout(&address, PEER_PROBE_TIMEOUT).is_ok())
}
