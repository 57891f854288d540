//! Validates the `[oidc]` table, which enables single sign-on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use stint_core::Role;
use stint_gateway::{PublicUrl, SingleSignOn};
use stint_oidc::{ClaimRules, Profile, Provider};
use stint_outbound::Outbound;
use stint_tls::Outgoing;
use toml::Spanned;

use super::Error;
use super::check::relative_to;
use super::source::ConfigText;
use crate::limits::{SIGN_IN_LIFETIME_DEFAULT, SIGN_IN_LIFETIMES};

/// The `[oidc]` table.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Oidc {
    issuer: Option<Spanned<String>>,
    client_id: Option<String>,
    client_secret_file: Option<Spanned<PathBuf>>,
    url: Option<Spanned<String>>,
    ca: Option<Spanned<PathBuf>>,
    scopes: Option<Vec<String>>,
    user_claim: Option<String>,
    groups_claim: Option<String>,
    profile: Option<Profile>,
    trusted_audiences: Vec<String>,
    trust_email: bool,
    skip_user_info: Option<bool>,
    token_lifetime: Option<Spanned<String>>,
    groups: BTreeMap<String, Spanned<String>>,
}

/// Validates the table and loads its files, without contacting the provider. `own_url` is this replica's.
pub(super) fn single_sign_on(
    source: ConfigText<'_>,
    own_url: &str,
    outbound: &Outbound,
    table: Option<Spanned<Oidc>>,
) -> Result<Option<Arc<SingleSignOn>>, Error> {
    let Some(table) = table.filter(|table| *table.get_ref() != Oidc::default()) else {
        return Ok(None);
    };
    let (place, raw) = (table.span(), table.into_inner());
    let (Some(issuer), Some(client_id)) = (raw.issuer, raw.client_id.filter(|id| !id.is_empty()))
    else {
        return Err(source.error_at(&place, "oidc: single sign-on needs both issuer and client_id"));
    };
    let url =
        raw.url.map_or_else(|| Ok(own_url.to_owned()), |url| page_url(source, &url, own_url))?;
    let ca = raw.ca.as_ref().map(|ca| relative_to(source.file, ca.get_ref()));
    let tls = Outgoing::load(ca.as_deref()).map_err(|error| {
        let place = raw.ca.as_ref().map_or(place, Spanned::span);
        source.error_at(&place, &format!("oidc.ca: {error}"))
    })?;
    let profile = raw.profile.unwrap_or_else(|| Profile::of_issuer(issuer.get_ref()));
    let config = stint_oidc::Config {
        issuer: issuer.get_ref().clone(),
        client_id,
        client_secret: raw
            .client_secret_file
            .map(|file| client_secret(source, &file))
            .transpose()?,
        redirect_url: format!("{url}{}", SingleSignOn::CALLBACK_PATH),
        scopes: raw.scopes.unwrap_or_else(|| profile.scopes()),
        trusted_audiences: raw.trusted_audiences,
        rules: ClaimRules {
            profile,
            user: raw.user_claim.unwrap_or_else(|| profile.user_claim().to_owned()),
            groups: raw.groups_claim.unwrap_or_else(|| profile.groups_claim().to_owned()),
            trusts_email: raw.trust_email,
            skips_user_info: raw.skip_user_info.unwrap_or(!profile.has_user_info()),
        },
        tls,
        outbound: outbound.clone(),
    };
    let provider = Provider::new(config)
        .map_err(|why| source.error_at(&issuer.span(), &format!("oidc.issuer: {why}")))?;
    let token_lifetime = match raw.token_lifetime {
        Some(text) => token_lifetime(source, &text)?,
        None => SIGN_IN_LIFETIME_DEFAULT,
    };
    let groups = groups(source, raw.groups)?;
    Ok(Some(Arc::new(SingleSignOn { provider, url, groups, token_lifetime })))
}

fn page_url(source: ConfigText<'_>, url: &Spanned<String>, own_url: &str) -> Result<String, Error> {
    let text = url.get_ref().trim_end_matches('/');
    let own = own_url.parse::<PublicUrl>().ok();
    match text.parse::<PublicUrl>() {
        Ok(given) if given.prefix() == own.as_ref().map_or("", PublicUrl::prefix) => {
            Ok(text.to_owned())
        }
        Ok(_) => {
            let message =
                "oidc.url: its path differs from that of replica.public_url; set only that key";
            Err(source.error_at(&url.span(), message))
        }
        Err(error) => Err(source.error_at(&url.span(), &format!("oidc.url: {error}"))),
    }
}

fn client_secret(source: ConfigText<'_>, file: &Spanned<PathBuf>) -> Result<String, Error> {
    let path = relative_to(source.file, file.get_ref());
    let invalid = |why: &str| {
        let message = format!("oidc.client_secret_file: {}: {why}", path.display());
        source.error_at(&file.span(), &message)
    };
    let text = stint_text::read(&path).map_err(|error| invalid(&error.to_string()))?;
    match text.trim() {
        "" => Err(invalid("the file is empty; omit this key for a public client")),
        secret => Ok(secret.to_owned()),
    }
}

fn token_lifetime(source: ConfigText<'_>, text: &Spanned<String>) -> Result<Duration, Error> {
    let lifetime = stint_declare::length(text.get_ref()).ok();
    lifetime.filter(|lifetime| SIGN_IN_LIFETIMES.contains(lifetime)).ok_or_else(|| {
        let message = format!("oidc.token_lifetime: expected 1m to 30d, got {:?}", text.get_ref());
        source.error_at(&text.span(), &message)
    })
}

fn groups(
    source: ConfigText<'_>,
    raw: BTreeMap<String, Spanned<String>>,
) -> Result<BTreeMap<String, Role>, Error> {
    let parse = |(group, name): (String, Spanned<String>)| {
        let roles = [Role::Viewer, Role::Operator, Role::Admin];
        let Some(role) = roles.into_iter().find(|role| role.name() == name.get_ref().as_str())
        else {
            let message = format!(
                "oidc.groups: the role of {group:?} must be viewer, operator or admin, got {:?}",
                name.get_ref()
            );
            return Err(source.error_at(&name.span(), &message));
        };
        Ok((group, role))
    };
    raw.into_iter().map(parse).collect()
}
