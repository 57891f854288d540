//! Signs in through a browser, which may be on another machine.
//!
//! The token is generated here, and the link has only its hash. The token becomes valid when the person has signed in,
//! so this command needs no port of its own, and polls the cluster instead.

use std::time::Duration;

use anyhow::{anyhow, bail};
use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use serde_json::Value;
use stint_client::{Address, Client, Code, Error};
use stint_console::print;
use stint_credentials::{SIGN_IN_METHODS_PATH, SIGN_IN_TIMEOUT, Secret, TerminalKey};
use stint_outbound::{HttpConnection, HttpVersion, Origin};
use stint_tls::Outgoing;
use tokio::time::{Instant, sleep, timeout};

/// The interval between checks whether the token is valid yet.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for asking one replica whether it has single sign-on.
const METHODS_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of that answer, which may have a report with all claims.
const METHODS_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Returns the URL of the page that signs in a terminal, if any of the replicas has single sign-on.
pub(super) async fn find_page(addresses: &[String], authority: Option<&str>) -> Option<String> {
    let url = find_field(addresses, authority, "terminalURL", None).await?;
    url.as_str().map(stint_text::plain)
}

/// Returns a field of the sign-in methods, from the first replica that has it.
pub(super) async fn find_field(
    addresses: &[String],
    authority: Option<&str>,
    field: &str,
    secret: Option<&Secret>,
) -> Option<Value> {
    for address in addresses {
        let request = ask_for_methods(address, authority, secret);
        if let Ok(Ok(methods)) = timeout(METHODS_TIMEOUT, request).await
            && let Some(value) = methods.get(field).filter(|value| !value.is_null())
        {
            return Some(value.clone());
        }
    }
    None
}

/// Uses HTTP/2, because any balancer that passes gRPC calls supports it.
async fn ask_for_methods(
    address: &str,
    authority: Option<&str>,
    secret: Option<&Secret>,
) -> anyhow::Result<Value> {
    let Address { is_tls, host, port, prefix, .. } =
        Address::parse(address).ok_or_else(|| anyhow!("{address} is not a valid address"))?;
    let scheme = if is_tls.unwrap_or(authority.is_some()) { "https" } else { "http" };
    let url = format!("{scheme}://{host}:{port}{prefix}{SIGN_IN_METHODS_PATH}").parse()?;
    let origin = Origin::of(&url);
    let mut stream = origin.dial().await?;
    if origin.is_encrypted {
        let tls =
            authority.map_or_else(|| Outgoing::to_replicas(None, None), Outgoing::trusting)?;
        stream = origin.secure(stream, &tls).await?;
    }
    let mut connection = HttpConnection::open(stream, HttpVersion::Two).await?;
    let request = Request::get(url);
    let request = match secret {
        Some(secret) => request.header("authorization", format!("Bearer {}", secret.reveal())),
        None => request,
    };
    let body = connection.send(request.body(String::new())?).await?.into_body();
    let body =
        Limited::new(body, METHODS_BYTES_MAX).collect().await.map_err(|error| anyhow!(error))?;
    Ok(serde_json::from_slice(&body.to_bytes())?)
}

/// Returns how long to wait for the person, which is at most as long as a link is valid.
pub(super) fn wait_limit(wanted: Option<Duration>) -> Duration {
    wanted.unwrap_or(Duration::MAX).min(SIGN_IN_TIMEOUT)
}

/// Asks the person to open `page`, and waits until `client`, which uses `secret`, is signed in.
pub(super) async fn wait(
    page: &str,
    secret: &Secret,
    client: &Client,
    limit: Option<Duration>,
) -> anyhow::Result<()> {
    let key = TerminalKey::new(secret.hash());
    print::note("To sign in, open this link in a browser on any computer:");
    print::note(&format!("  {page}?key={key}"));
    print::note(&format!(
        "and enter the code {}. To use a token instead, pass --token-file.",
        key.code()
    ));
    let (limit, started) = (wait_limit(limit), Instant::now());
    while started.elapsed() < limit {
        sleep(POLL_INTERVAL).await;
        match client.caller().await {
            Ok(_) => return Ok(()),
            Err(Error::Refused { code: Code::NotAuthenticated, .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    bail!(
        "the sign-in was not completed within {}; if it failed, the browser shows why",
        stint_text::in_two_units(limit)
    )
}
