//! Replaces the addresses in a replica's configuration, and keeps the rest of its text.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use stint_consensus::Member;
use stint_core::WorkerId;

use super::file::File;
use super::{Error, Layers};

/// Returns the file's text with the addresses in `moved`, or `None` if it has them already. `before` has the
/// addresses that this replica has advertised so far.
pub fn with_new_addresses(
    layers: &Layers,
    before: &Member,
    moved: &BTreeMap<WorkerId, Member>,
) -> Result<Option<String>, Error> {
    let loaded = layers.read()?;
    let source = loaded.source();
    let File { replica, cluster, .. } = source.parse()?;
    let (mut advertised, mut edits) = (Vec::new(), Vec::new());
    for listed in cluster.members.get_ref() {
        let Some(new) = moved.get(&listed.id.get_ref().0) else { continue };
        advertised.push((&listed.client_address, &new.client_address));
        advertised.push((&listed.peer_address, &new.peer_address));
    }
    if let Some(new) = moved.get(&replica.id.get_ref().0) {
        advertised.extend(replica.advertise_client.iter().map(|key| (key, &new.client_address)));
        advertised.extend(replica.advertise_peer.iter().map(|key| (key, &new.peer_address)));
        for (key, before, after) in [
            (&replica.client_address, &before.client_address, &new.client_address),
            (&replica.peer_address, &before.peer_address, &new.peer_address),
        ] {
            let listen = new_listen_address(key.get_ref().0, before, after);
            edits.extend(listen.map(|address| (key.span(), address.to_string())));
        }
    }
    advertised.retain(|(key, new)| key.get_ref().0 != **new);
    edits.extend(advertised.into_iter().map(|(key, new)| (key.span(), new.clone())));
    edits.sort_by_key(|(place, _)| place.start);
    let mut text = source.text.to_owned();
    for (place, address) in edits.iter().rev() {
        if place.end > source.text.len() {
            let message = format!(
                "this overrides the file; change its address to {address}, and run the command again"
            );
            return Err(source.error_at(place, &message));
        }
        text.replace_range(place.clone(), &format!("\"{address}\""));
    }
    Ok((!edits.is_empty()).then_some(text))
}

/// Returns the addresses in the replica's own entry of `cluster.members` that its `advertise_` keys override.
pub fn overridden_addresses(layers: &Layers, own: &Member) -> Result<Vec<String>, Error> {
    let loaded = layers.read()?;
    let File { cluster, .. } = loaded.source().parse()?;
    let [listed] = cluster.members.get_ref().as_slice() else { return Ok(Vec::new()) };
    let pairs = [
        (&listed.client_address.get_ref().0, &own.client_address),
        (&listed.peer_address.get_ref().0, &own.peer_address),
    ];
    Ok(pairs.into_iter().filter(|(listed, used)| listed != used).map(|it| it.0.clone()).collect())
}

/// Returns the listen address for a new advertised IP address, if the current one would not receive its connections.
fn new_listen_address(listen: SocketAddr, before: &str, after: &str) -> Option<SocketAddr> {
    let ip_of = |address: &str| address.parse::<SocketAddr>().ok().map(|address| address.ip());
    let after = ip_of(after)?;
    let ip: IpAddr = if listen.ip().is_unspecified() {
        after.is_ipv6().then_some(Ipv6Addr::UNSPECIFIED)?.into()
    } else {
        (ip_of(before) == Some(listen.ip())).then_some(after)?
    };
    (ip != listen.ip()).then(|| SocketAddr::new(ip, listen.port()))
}
