//! `stint sso check`: signs in like `stint login`, but gets a report instead of a token.
//!
//! Only the replica that served the browser has the report. Each poll therefore asks every address on a new
//! connection, which a load balancer may pass to another replica.

use anyhow::{anyhow, bail};
use stint_console::args::Global;
use stint_console::connect::client;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::usage::Usage;
use stint_credentials::{Secret, SignInReport, TerminalKey};
use tokio::time::{Instant, sleep};

use super::single_sign_on::{POLL_INTERVAL, find_field, wait_limit};
use crate::print::Printer;

pub(crate) async fn run(global: &Global) -> anyhow::Result<Exit> {
    let (addresses, ca) = (&global.address, global.ca.as_deref());
    // This reports an unreachable cluster or a wrong CA as other commands do.
    super::needs_token(&client(addresses, ca, None, global.timeout)?).await?;
    let authority = ca.map(stint_text::read).transpose()?;
    let page = find_field(addresses, authority.as_deref(), "checkURL", None).await;
    let Some(page) = page.and_then(|url| url.as_str().map(stint_text::plain)) else {
        bail!(Usage(
            "this cluster has no single sign-on, or is too old to check it; see [oidc] in its configuration".to_owned()
        ));
    };
    let secret = Secret::generate().map_err(|error| anyhow!("cannot generate a key: {error}"))?;
    let key = TerminalKey::new(secret.hash());
    print::note("To check your sign-in, open this link in a browser on any host:");
    print::note(&format!("  {page}?key={key}"));
    print::note(&format!("and enter the code {}.", key.code()));
    let (limit, started) = (wait_limit(global.timeout), Instant::now());
    while started.elapsed() < limit {
        sleep(POLL_INTERVAL).await;
        if let Some(report) =
            find_field(addresses, authority.as_deref(), "report", Some(&secret)).await
        {
            let report: SignInReport = serde_json::from_value(report)?;
            Printer(global.output).show(&report, SignInReport::text)?;
            return Ok(if report.error.is_some() { Exit::Failed } else { Exit::Done });
        }
    }
    bail!(
        "no report arrived within {}; if you have signed in, the browser shows it",
        stint_text::in_two_units(limit)
    )
}
