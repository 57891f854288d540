//! Validates the `[traces]` table.

use stint_core::WorkerId;
use stint_outbound::Outbound;
use stint_tls::Outgoing;

use super::Error;
use super::check::relative_to;
use super::file;
use super::source::ConfigText;

/// The default sampling ratio.
pub(super) const DEFAULT_SAMPLING_RATIO: f64 = 1.0;

/// Validates the table and loads its CA file. Returns `None` if there is no endpoint.
pub(super) fn traces(
    source: ConfigText<'_>,
    replica: WorkerId,
    outbound: Outbound,
    raw: file::Traces,
) -> Result<Option<stint_trace::Config>, Error> {
    let file::Traces { endpoint, ca, share } = raw;
    if let Some(share) = &share
        && !(0.0..=1.0).contains(share.get_ref())
    {
        let message = format!("traces.share: must be from 0.0 to 1.0, got {}", share.get_ref());
        return Err(source.error_at(&share.span(), &message));
    }
    let Some(endpoint) = endpoint else {
        // Without an endpoint, `share` and `ca` would be silently ignored.
        let place = share.map(|share| share.span()).or(ca.map(|ca| ca.span()));
        return place.map_or(Ok(None), |place| {
            let message = "traces: nothing is sent without an endpoint, such as \
                           \"http://127.0.0.1:4317\"";
            Err(source.error_at(&place, message))
        });
    };
    let place = endpoint.span();
    let endpoint = endpoint.into_inner();
    let host = endpoint.strip_prefix("http://").or_else(|| endpoint.strip_prefix("https://"));
    if host.is_none_or(|host| host.is_empty() || host.contains(['/', '@', ' '])) {
        let message = "traces.endpoint: expected the http://HOST:PORT or https://HOST:PORT of \
             an OTLP/gRPC collector";
        return Err(source.error_at(&place, message));
    }
    let path = ca.as_ref().map(|ca| relative_to(source.file, ca.get_ref()));
    let tls = Outgoing::load(path.as_deref()).map_err(|error| {
        source.error_at(&ca.map_or(place, |ca| ca.span()), &format!("traces.ca: {error}"))
    })?;
    let share = share.map_or(DEFAULT_SAMPLING_RATIO, toml::Spanned::into_inner);
    Ok(Some(stint_trace::Config { endpoint, tls, outbound, share, replica }))
}
