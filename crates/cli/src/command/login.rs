//! `stint login`: verifies a cluster and a token, and saves both as the current context.

pub(crate) mod check;
mod single_sign_on;

use std::io::Write as _;

use anyhow::{Context as _, anyhow, bail};
use stint_client::v0::GetClusterStatusResponse;
use stint_client::{Client, Code, Context, Error};
use stint_console::args::Global;
use stint_console::args::context::Login;
use stint_console::connect::{client, is_loopback};
use stint_console::contexts::{self, NewContext};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::usage::Usage;
use stint_credentials::Secret;
use tempfile::NamedTempFile;

use super::{is_interactive, read_hidden_line};

pub(crate) async fn run(global: &Global, mut args: Login) -> anyhow::Result<Exit> {
    let mut global = global.clone();
    if args.replicas.is_empty() {
        let (name, saved) = saved_context(args.name)?;
        (args.name, args.replicas) = (Some(name), saved.addresses);
        global.ca = global.ca.or(saved.ca);
    }
    if args.sso && global.token_file.is_some() {
        bail!(Usage("--sso cannot be combined with --token-file".to_owned()));
    }
    let name = args.name.clone().map_or_else(|| default_name(&args.replicas), Ok)?;
    let authority = authority(&global, &args).await?;
    let ca = authority.as_deref().map(write_temp_file).transpose()?;
    let connect = |token: Option<&str>| {
        client(&args.replicas, ca.as_ref().map(NamedTempFile::path), token, global.timeout)
    };
    let mut token = global.token()?.filter(|token| !token.is_empty() && !args.sso);
    if token.is_none() && needs_token(&connect(None)?).await.map_err(explain)? {
        let page = if args.sso || is_interactive() {
            single_sign_on::find_page(&args.replicas, authority.as_deref()).await
        } else {
            None
        };
        token = Some(match page {
            Some(page) => {
                let secret = Secret::generate()
                    .map_err(|error| anyhow!("cannot generate a token: {error}"))?;
                let client = connect(Some(&secret.reveal()))?;
                single_sign_on::wait(&page, &secret, &client, global.timeout).await?;
                secret.reveal()
            }
            None if args.sso => bail!(Usage(
                "this cluster has no single sign-on; an administrator can enable it under [oidc]"
                    .to_owned()
            )),
            None => ask_for_token()?,
        });
    }
    let client = connect(token.as_deref())?;
    let caller = client.caller().await.map_err(explain)?;
    let status = client.cluster_status().await.unwrap_or_default();
    let addresses = with_other_replicas(&status, args.replicas);
    contexts::save(&name, NewContext { addresses, authority: authority.as_deref(), token }, true)?;
    let user = match caller.user.as_str() {
        "" => String::new(),
        user if caller.role.is_empty() => format!(" as {user}"),
        user => format!(" as {user} ({})", caller.role),
    };
    print::note(&format!("logged in{user}; the current context is now {name}"));
    Ok(Exit::Done)
}

/// Returns the context to log in to again: the named one, the one in `STINT_CONTEXT`, or the current one.
fn saved_context(name: Option<String>) -> anyhow::Result<(String, Context)> {
    let variable = std::env::var("STINT_CONTEXT").ok().filter(|name| !name.is_empty());
    let name = name.or(variable).or(contexts::read(&contexts::file()?)?.current);
    let missing = || Usage("no context to log in to again; use: stint login HOST:PORT".to_owned());
    let name = name.ok_or_else(missing)?;
    let saved = Context::load(Some(&name)).ok().flatten().ok_or_else(missing)?;
    Ok((name, saved))
}

/// Replaces the errors whose general advice does not apply to `stint login`.
fn explain(error: Error) -> anyhow::Error {
    if matches!(error, Error::Refused { code: Code::NotAuthenticated, .. }) {
        return anyhow!(
            "this token is not valid: it is mistyped, expired, revoked or for another cluster; an \
             administrator can create one with `stint token create`"
        );
    }
    if error.needs_tls() {
        let advice = "this cluster uses TLS; pass --fingerprint (see `stint cluster authority`) \
                      or --ca, and an address without http://";
        return Usage(advice.to_owned()).into();
    }
    error.into()
}

/// Returns the CA certificates in PEM, or `None` if the system's CAs apply or the cluster has no TLS.
async fn authority(global: &Global, args: &Login) -> anyhow::Result<Option<String>> {
    let addresses: Vec<_> =
        args.replicas.iter().map(|one| without_scheme(one).to_owned()).collect();
    let discovered = match (args.fingerprint, &args.secret_file) {
        (Some(fingerprint), _) => Some(stint_credentials::discover(&addresses, fingerprint).await),
        (None, Some(file)) => {
            let secret = stint_tls::SharedSecret::read(file).context("--secret-file")?;
            Some(stint_credentials::discover_by_secret(&addresses, &secret).await)
        }
        (None, None) => None,
    };
    if let Some(discovered) = discovered {
        return match discovered {
            Ok(found) => Ok(Some(found.authorities)),
            Err(stint_credentials::Error::Unavailable(why)) => {
                bail!("cannot reach the cluster: {why}")
            }
            Err(error) => bail!(Usage(format!("cannot verify the cluster: {error}"))),
        };
    }
    if let Some(file) = &global.ca {
        // This reports an unusable file under its own name.
        client(&args.replicas, Some(file), None, None)?;
        return Ok(Some(stint_text::read(file).with_context(|| file.display().to_string())?));
    }
    let is_safe = |address: &&String| address.contains("://") || is_loopback(address);
    match args.replicas.iter().find(|address| !is_safe(address)) {
        None => Ok(None),
        Some(address) => bail!(Usage(format!(
            "{address} cannot be verified, so no token was sent; pass --fingerprint (see `stint cluster \
             authority`) or --ca, or write https://{address} to use the system's CAs, or http://{address} if \
             the cluster has no TLS"
        ))),
    }
}

fn write_temp_file(pem: &str) -> anyhow::Result<NamedTempFile> {
    let mut file = NamedTempFile::new().context("cannot create a temporary file")?;
    file.write_all(pem.as_bytes())?;
    Ok(file)
}

async fn needs_token(client: &Client) -> Result<bool, Error> {
    match client.caller().await {
        Ok(_) => Ok(false),
        Err(Error::Refused { code: Code::NotAuthenticated, .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Reads a token from the terminal without showing it.
fn ask_for_token() -> anyhow::Result<String> {
    if !is_interactive() {
        bail!(Usage(
            "this cluster needs a token; pass --token-file, set STINT_TOKEN, or try --sso"
                .to_owned()
        ));
    }
    let line = read_hidden_line("Paste your token (it is not shown) and press Enter:")?;
    Ok(stint_text::pasted_key(&line))
}

/// Adds the other replicas' addresses, for failover. Adds none if a given address is not advertised by any
/// replica: that is probably a load balancer or a tunnel, and the replicas may not be directly reachable.
fn with_other_replicas(
    status: &GetClusterStatusResponse,
    mut addresses: Vec<String>,
) -> Vec<String> {
    let advertised: Vec<_> =
        status.members.iter().map(|member| member.client_address.clone()).collect();
    if addresses.iter().all(|address| advertised.contains(address)) {
        let others: Vec<_> =
            advertised.into_iter().filter(|one| !addresses.contains(one)).collect();
        addresses.extend(others);
    }
    addresses
}

fn default_name(addresses: &[String]) -> Result<String, Usage> {
    let first = addresses.first().map_or("", String::as_str);
    let host = stint_client::Address::parse(first).map_or(first, |address| address.host);
    stint_console::args::context::name(host)
        .map_err(|_| Usage(format!("\"{host}\" is not a valid context name; pass --name")))
}

fn without_scheme(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest).trim_end_matches('/')
}
