//! The two steps of a sign-in: sending the browser to the provider, and redeeming the code that it returns with.
//!
//! Each step fetches the provider's metadata and keys again. Without a cache, a key rotation needs no handling, and
//! the provider is contacted only while a person signs in.

use std::pin::Pin;

use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreErrorResponseType,
    CoreGenderClaim, CoreProviderMetadata, CoreRequestTokenError, CoreTokenResponse,
};
use openidconnect::{
    AdditionalClaims, AuthType, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    EndpointMaybeSet, EndpointNotSet, EndpointSet, IssuerUrl, Nonce, OAuth2TokenResponse as _,
    PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope, SubjectIdentifier,
    TokenResponse as _, UserInfoClaims, UserInfoError,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use stint_outbound::Outbound;
use stint_tls::Outgoing;
use tokio::sync::Semaphore;

use crate::attempt::Attempt;
use crate::error::{Error, format_error_chain};
use crate::limits::{CONCURRENT_STEPS_MAX, PROVIDER_TIMEOUT};
use crate::person::{ClaimRules, Claims, Person, RoleSources};
use crate::profile::Profile;
use crate::transport::{Transport, is_https_or_loopback};
use crate::verify::Verifier;

/// The future of one sign-in step. It is boxed so that the library's generic code is compiled in this crate.
type Step<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// A client with the endpoints of the provider's metadata.
type Client = CoreClient<
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// The registration of this program at a provider. It has a secret, and therefore does not implement `Debug`.
pub struct Config {
    /// The provider's issuer URL, exactly as in its ID tokens.
    pub issuer: String,
    /// The client ID, which is also the audience of ID tokens.
    pub client_id: String,
    /// `None` for a public client.
    pub client_secret: Option<String>,
    /// The URL to which the provider sends the browser back.
    pub redirect_url: String,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    /// The audiences that an ID token may have in addition to the client ID.
    pub trusted_audiences: Vec<String>,
    /// The rules for reading a person from claims.
    pub rules: ClaimRules,
    /// The TLS client for the provider.
    pub tls: Outgoing,
    /// The proxy settings.
    pub outbound: Outbound,
}

/// An identity provider.
#[derive(Debug)]
pub struct Provider {
    issuer: IssuerUrl,
    client_id: ClientId,
    client_secret: Option<ClientSecret>,
    redirect_url: RedirectUrl,
    scopes: Vec<Scope>,
    trusted_audiences: Vec<String>,
    rules: ClaimRules,
    transport: Transport,
    steps: Semaphore,
}

/// The claims that the standard does not define.
#[derive(Debug, Serialize, Deserialize)]
struct OtherClaims {
    #[serde(flatten)]
    all: Map<String, Value>,
}

impl AdditionalClaims for OtherClaims {}

impl Provider {
    /// Validates the configuration without contacting the provider.
    pub fn new(config: Config) -> Result<Self, String> {
        let is_valid =
            config.issuer.parse::<http::Uri>().is_ok_and(|uri| is_https_or_loopback(&uri))
                && !config.issuer.contains(['?', '#', '@']);
        let issuer = IssuerUrl::new(config.issuer).ok().filter(|_| is_valid).ok_or(
            "expected the provider's https:// URL, without a query or credentials; http:// is allowed \
             only on loopback",
        )?;
        let redirect_url = RedirectUrl::new(config.redirect_url)
            .map_err(|error| format!("the redirect URL is invalid: {error}"))?;
        let scopes = config.scopes.into_iter().filter(|scope| scope != "openid");
        Ok(Self {
            issuer,
            client_id: ClientId::new(config.client_id),
            client_secret: config.client_secret.map(ClientSecret::new),
            redirect_url,
            scopes: scopes.map(Scope::new).collect(),
            trusted_audiences: config.trusted_audiences,
            rules: config.rules,
            transport: Transport { tls: config.tls, outbound: config.outbound },
            steps: Semaphore::new(CONCURRENT_STEPS_MAX),
        })
    }

    /// Returns the provider's URL at which the person authenticates.
    pub fn authorization_url<'a>(&'a self, attempt: &'a Attempt) -> Step<'a, String> {
        self.with_limits(Box::pin(async move {
            let (client, _) = self.discover().await?;
            let (state, nonce) = (CsrfToken::new(attempt.state()), Nonce::new(attempt.nonce()));
            let verifier = PkceCodeVerifier::new(attempt.verifier());
            let flow = CoreAuthenticationFlow::AuthorizationCode;
            let mut request = client
                .authorize_url(flow, move || state, move || nonce)
                .add_scopes(self.scopes.clone())
                .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier));
            // AD FS applies the claim rules and access policy of a web API only if the request or a scope names it.
            if self.rules.profile == Profile::Adfs
                && !self.scopes.iter().any(|scope| scope.contains('/'))
            {
                request = request.add_extra_param("resource", self.client_id.as_str());
            }
            let (url, _, _) = request.url();
            Ok(String::from(url))
        }))
    }

    /// Redeems an authorization code and verifies the ID token. The caller must have compared the state.
    pub fn identify<'a>(
        &'a self,
        attempt: &'a Attempt,
        code: &'a str,
        used: RoleSources,
    ) -> Step<'a, Person> {
        self.with_limits(Box::pin(async move {
            let (client, has_both_methods) = self.discover().await?;
            let tokens = self.redeem(&client, has_both_methods, attempt, code).await?;
            let verifier =
                Verifier::new(client.id_token_verifier(), &self.client_id, &self.trusted_audiences);
            let (subject, id_token) =
                verifier.id_token(tokens.id_token(), &Nonce::new(attempt.nonce()))?;
            let (mut claims, mut notes) = (Claims { id_token, ..Claims::default() }, Vec::new());
            if self.rules.profile == Profile::Keycloak {
                match verifier.access_token(tokens.access_token().secret(), &subject) {
                    Ok(found) => claims.access_token = found,
                    Err(why) => notes.push(format!("the access token was ignored: {why}")),
                }
            }
            // Many providers keep the ID token small, and have the other claims at their UserInfo endpoint.
            if self.rules.needs_user_info(&claims, used) {
                claims.user_info = self.user_info(&client, &tokens, subject).await?;
            }
            Ok(self.rules.person(claims, used, notes))
        }))
    }

    /// Exchanges the code for tokens. The metadata does not say which of its methods of authentication this client is
    /// registered for, so a refused secret is sent again in the body.
    async fn redeem(
        &self,
        client: &Client,
        has_both_methods: bool,
        attempt: &Attempt,
        code: &str,
    ) -> Result<CoreTokenResponse, Error> {
        let (mut client, mut may_retry) = (client.clone(), has_both_methods);
        loop {
            let request = client
                .exchange_code(AuthorizationCode::new(code.to_owned()))
                .map_err(|error| unavailable(&error))?
                .set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier()));
            let outcome = request.request_async(&self.transport).await;
            match outcome {
                Err(RequestTokenError::ServerResponse(response))
                    if may_retry && *response.error() != CoreErrorResponseType::InvalidGrant => {}
                outcome => return outcome.map_err(code_exchange_error),
            }
            (client, may_retry) = (client.set_auth_type(AuthType::RequestBody), false);
        }
    }

    /// Limits the duration of a step, and the number of concurrent steps.
    fn with_limits<'a, T: 'a>(&'a self, step: Step<'a, T>) -> Step<'a, T> {
        Box::pin(async move {
            let Ok(_permit) = self.steps.try_acquire() else {
                let why =
                    format!("{CONCURRENT_STEPS_MAX} other sign-ins are waiting for it; try again");
                return Err(Error::Unavailable(why));
            };
            tokio::time::timeout(PROVIDER_TIMEOUT, step).await.unwrap_or_else(|_| {
                let (issuer, seconds) = (self.issuer.as_str(), PROVIDER_TIMEOUT.as_secs());
                let hint = self.transport.outbound.hint();
                Err(Error::Unavailable(format!(
                    "{issuer} did not respond within {seconds} s{hint}"
                )))
            })
        })
    }

    /// Returns a client, and whether the provider accepts its secret both in a header and in the body.
    async fn discover(&self) -> Result<(Client, bool), Error> {
        let metadata = CoreProviderMetadata::discover_async(self.issuer.clone(), &self.transport)
            .await
            .map_err(|error| unavailable(&error))?;
        let methods = metadata.token_endpoint_auth_methods_supported();
        let supports = |method| methods.map(|methods| methods.contains(&method));
        let needs_secret_in_body = supports(CoreClientAuthMethod::ClientSecretBasic) == Some(false);
        let has_both_methods = self.client_secret.is_some()
            && !needs_secret_in_body
            && supports(CoreClientAuthMethod::ClientSecretPost) == Some(true);
        let auth_type =
            if needs_secret_in_body { AuthType::RequestBody } else { AuthType::BasicAuth };
        let (id, secret) = (self.client_id.clone(), self.client_secret.clone());
        let client = CoreClient::from_provider_metadata(metadata, id, secret);
        let client = client.set_auth_type(auth_type).set_redirect_uri(self.redirect_url.clone());
        Ok((client, has_both_methods))
    }

    /// Fetches the claims of `subject`. Returns null if the provider has no endpoint for that.
    async fn user_info(
        &self,
        client: &Client,
        tokens: &CoreTokenResponse,
        subject: SubjectIdentifier,
    ) -> Result<Value, Error> {
        let Ok(request) = client.user_info(tokens.access_token().clone(), Some(subject)) else {
            return Ok(Value::Null);
        };
        let claims: UserInfoClaims<OtherClaims, CoreGenderClaim> = match request
            .request_async(&self.transport)
            .await
        {
            Ok(claims) => claims,
            Err(UserInfoError::ClaimsVerification(error)) => {
                let why = format_error_chain(&error);
                return Err(Error::InvalidToken(format!("UserInfo does not confirm it: {why}")));
            }
            Err(error) => {
                return Err(Error::Unavailable(format!(
                    "the ID token lacks a claim that the configuration uses, and the UserInfo request failed: {}; \
                     add the claim to the ID token, or set oidc.skip_user_info",
                    format_error_chain(&error)
                )));
            }
        };
        serde_json::to_value(claims).map_err(|error| unavailable(&error))
    }
}

fn code_exchange_error(error: CoreRequestTokenError<std::io::Error>) -> Error {
    match error {
        RequestTokenError::ServerResponse(response) => {
            let advice = if *response.error() == CoreErrorResponseType::InvalidGrant {
                "the authorization code has expired or was already used; sign in again"
            } else {
                "check the client ID and the client secret"
            };
            let answer = format_error_chain(&std::io::Error::other(response.to_string()));
            Error::Refused(format!("{answer}; {advice}"))
        }
        error @ (RequestTokenError::Request(_)
        | RequestTokenError::Parse(..)
        | RequestTokenError::Other(_)) => unavailable(&error),
    }
}

fn unavailable(error: &(dyn std::error::Error + 'static)) -> Error {
    Error::Unavailable(format_error_chain(error))
}
