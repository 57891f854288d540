//! Validates the `[outbound]` table, which sets the proxy for requests that leave the cluster.

use std::net::IpAddr;

use stint_outbound::Outbound;

use super::source::ConfigText;
use super::{Error, file};

pub(super) fn outbound(source: ConfigText<'_>, raw: file::Outbound) -> Result<Outbound, Error> {
    let mut exceptions = Vec::new();
    for entry in raw.no_proxy {
        let text = entry.get_ref().trim();
        if !is_exception(text) {
            let message = format!(
                "outbound.no_proxy: expected a domain like .example.org, an address, or a network like \
                 10.0.0.0/8, without a scheme or port, got {text:?}"
            );
            return Err(source.error_at(&entry.span(), &message));
        }
        if raw.proxy.is_none() {
            return Err(
                source.error_at(&entry.span(), "outbound.no_proxy: has no effect without `proxy`")
            );
        }
        exceptions.push(text.to_owned());
    }
    let Some(proxy) = raw.proxy.filter(|proxy| !proxy.get_ref().is_empty()) else {
        return Ok(Outbound::default());
    };
    Outbound::new(proxy.get_ref().trim(), &exceptions)
        .map_err(|why| source.error_at(&proxy.span(), &format!("outbound.proxy: {why}")))
}

/// Returns whether an entry of `no_proxy` can match a host.
fn is_exception(text: &str) -> bool {
    if text.contains('/') {
        return text.parse::<stint_worker::Allowed>().is_ok();
    }
    let domain = text.trim_start_matches("*.");
    let is_domain = domain.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    is_domain || text == "*" || text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}
