//! Restricts webhooks to public addresses and the internal ones that the operator allows.
//!
//! Clients choose the URL, so without this check they could reach the worker's loopback, its private network
//! or a cloud metadata service. The check applies to the resolved address that is then connected to, which
//! defeats DNS rebinding. A proxy resolves the name again, so only its own rules can prevent that.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

/// An internal destination that webhooks may reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Allowed {
    /// A network address and its prefix length.
    Network(IpAddr, u8),
    /// A host name as written in URLs, and a port.
    Host(String, u16),
    /// Any public-looking name that the worker cannot resolve, through a proxy that checks the address itself.
    Unresolved,
}

impl FromStr for Allowed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "invalid destination \"{text}\": use a network like 10.0.0.0/8, an address like \
                 10.0.0.1, or a host and a port like hooks.internal:8080"
            )
        };
        if text == "unresolved" {
            return Ok(Self::Unresolved);
        }
        if let Some((address, bits)) = text.split_once('/') {
            let address: IpAddr = address.parse().map_err(|_| invalid())?;
            let bits: u8 = bits.parse().map_err(|_| invalid())?;
            return if bits <= address_bits(address) {
                Ok(Self::Network(address, bits))
            } else {
                Err(invalid())
            };
        }
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(Self::Network(address, address_bits(address)));
        }
        let (host, port) = text.rsplit_once(':').ok_or_else(invalid)?;
        let is_host = !host.is_empty() && !host.contains(['/', '@', '?', '#', ' ']);
        match port.parse() {
            Ok(port) if is_host => Ok(Self::Host(host.to_ascii_lowercase(), port)),
            Ok(_) | Err(_) => Err(invalid()),
        }
    }
}

impl Allowed {
    /// The networks that contain all addresses.
    pub(crate) const EVERYTHING: [Self; 2] = [
        Self::Network(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
        Self::Network(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0),
    ];

    fn matches_target(&self, host: &str, address: SocketAddr) -> bool {
        match self {
            Self::Unresolved => false,
            Self::Host(name, port) => *name == host && *port == address.port(),
            Self::Network(network, bits) => {
                let shift = address_bits(*network).saturating_sub(*bits);
                match (network.to_canonical(), address.ip().to_canonical()) {
                    (IpAddr::V4(a), IpAddr::V4(b)) => {
                        shift >= 32 || (a.to_bits() ^ b.to_bits()) >> shift == 0
                    }
                    (IpAddr::V6(a), IpAddr::V6(b)) => {
                        shift >= 128 || (a.to_bits() ^ b.to_bits()) >> shift == 0
                    }
                    (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => false,
                }
            }
        }
    }
}

fn address_bits(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

/// Returns whether a webhook to `host`, in lowercase, may connect to `address`.
pub(super) fn may_reach(allowed: &[Allowed], host: &str, address: SocketAddr) -> bool {
    is_public(address.ip()) || allowed.iter().any(|entry| entry.matches_target(host, address))
}

/// Returns whether a name, in lowercase, could be in the public DNS. A proxy may read other text as an address.
pub(super) fn is_public_name(host: &str) -> bool {
    const PRIVATE: [&str; 9] =
        ["arpa", "corp", "home", "internal", "lan", "local", "localdomain", "localhost", "svc"];
    let Some((_, top)) = host.trim_end_matches('.').rsplit_once('.') else { return false };
    host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        && top.starts_with(|c: char| c.is_ascii_alphabetic())
        && !PRIVATE.contains(&top)
}

/// Returns whether an address is public, according to the IANA special-purpose registries (RFC 6890 and its
/// updates).
fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => is_public_v4(v4),
        IpAddr::V6(v6) => is_public_v6(v6),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    let is_special = address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_multicast()
        || address.is_documentation()
        || matches!((a, b, c), (0 | 240..=255, _, _) | (100, 64..=127, _) | (198, 18 | 19, _))
        || matches!((a, b, c), (192, 0, 0) | (192, 88, 99));
    !is_special
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    let bits = address.to_bits();
    // Extracts the IPv4 address that is followed by `after` bits.
    let embedded_v4 =
        |after: u32| Ipv4Addr::from_bits(u32::try_from((bits >> after) & 0xffff_ffff).unwrap_or(0));
    let [first, second, ..] = address.segments();
    match (first, second) {
        // NAT64 and 6to4 (RFC 6052, RFC 3056): the embedded IPv4 address decides.
        (0x64, 0xff9b) => (bits >> 32) & ((1 << 64) - 1) == 0 && is_public_v4(embedded_v4(0)),
        (0x2002, _) => is_public_v4(embedded_v4(80)),
        // Protocol assignments, including Teredo, and documentation ranges.
        (0x2001, 0..=0x1ff | 0xdb8) | (0x3fff, 0..=0xfff) => false,
        // Global unicast. Everything else is local, multicast or unassigned.
        (0x2000..=0x3fff, _) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> SocketAddr {
        SocketAddr::new(address.parse().unwrap(), 80)
    }

    #[test]
    fn only_public_addresses_are_allowed_by_default() {
        for address in
            ["1.1.1.1", "93.184.216.34", "172.32.0.1", "2606:4700::1111", "64:ff9b::101:101"]
        {
            assert!(may_reach(&[], "host", at(address)), "{address}");
        }
        let internal = "127.0.0.1 127.9.9.9 0.0.0.0 10.1.2.3 172.16.0.1 172.31.255.255 192.168.0.1 \
                      169.254.169.254 100.64.0.1 192.0.0.192 198.18.0.1 224.0.0.1 \
                      239.255.255.255 255.255.255.255 240.0.0.1 192.0.2.1 198.51.100.1 \
                      203.0.113.1 192.88.99.1 :: ::1 ::ffff:127.0.0.1 ::ffff:10.0.0.1 \
                      ::ffff:169.254.169.254 ::127.0.0.1 fe80::1 fec0::1 fc00::1 fd00:ec2::254 \
                      ff02::1 2001:db8::1 2001::1 100::1 64:ff9b::a00:1 64:ff9b:1::1 \
                      2002:7f00:1::1 2002:a9fe:a9fe::1 4000::1";
        for address in internal.split(' ') {
            assert!(!may_reach(&[], "host", at(address)), "{address}");
        }
    }

    #[test]
    fn internal_names_are_recognized() {
        assert!(is_public_name("hooks.example.org."));
        for host in
            ["wiki", "localhost.", "a.localhost", "db.internal.", "10.0.0.1.", "10.0x1", "::1%a.b"]
        {
            assert!(!is_public_name(host), "{host}");
        }
    }

    #[test]
    fn the_allowlist_matches_networks_and_hosts() {
        let allowed: Vec<Allowed> = ["10.0.0.0/8", "127.0.0.1", "Hooks.internal:80", "fd00::/8"]
            .map(|text| text.parse().unwrap())
            .into();
        for (host, address, is_allowed) in [
            ("x", "10.255.0.1", true),
            ("x", "::ffff:10.0.0.1", true),
            ("x", "11.0.0.1", true),
            ("x", "127.0.0.1", true),
            ("x", "127.0.0.2", false),
            ("x", "fd12::1", true),
            ("x", "fc12::1", false),
            ("hooks.internal", "192.168.7.7", true),
            ("other.internal", "192.168.7.7", false),
        ] {
            assert_eq!(may_reach(&allowed, host, at(address)), is_allowed, "{host} {address}");
        }
        let other_port = SocketAddr::new("192.168.7.7".parse().unwrap(), 81);
        assert!(!may_reach(&allowed, "hooks.internal", other_port));
        let everything: Allowed = "0.0.0.0/0".parse().unwrap();
        assert!(may_reach(&[everything], "x", at("127.0.0.1")));
        for text in
            ["", "10.0.0.0/33", "10.0.0/8", "host", "host:", ":80", "http://host:80", "a b:80"]
        {
            assert!(text.parse::<Allowed>().is_err(), "{text}");
        }
    }
}
