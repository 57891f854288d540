//! The browser's side of single sign-on, for the web page and for `stint login`.
//!
//! A sign-in begins with a link or, for a terminal, with a confirmation form. Both put an [`Attempt`] in a cookie and
//! send the browser to the provider, which sends it back to the callback at any replica.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use serde_json::json;
use stint_core::{Span, Timestamp};
use stint_credentials::{SIGN_IN_METHODS_PATH, SIGN_IN_TIMEOUT, Secret, SignInReport, TerminalKey};
use stint_oidc::{Attempt, CLOCK_SKEW_MAX, Person};
use stint_web::{ConfirmTerminal, Message};

use super::{LOGIN_PATH, encode, html, is_form, local_path, redirect};
use crate::api::{Api, ApiError, RequestContext, SignIn, SignIns};
use crate::config::single_sign_on::SingleSignOn;
use crate::http::query::Query;
use crate::http::{answer, body, status};
use crate::identity::session::{RequestSite, Session};
use crate::limits::SIGN_IN_NEXT_BYTES_MAX;
use crate::parse::shown;

const START_PATH: &str = "/login/sso";
const TERMINAL_PATH: &str = "/login/terminal";

/// A request that belongs to single sign-on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignInStep {
    Methods,
    Start,
    AskForCode,
    ConfirmCode,
    Callback,
}

impl SignInStep {
    pub(super) fn from_request<B>(request: &Request<B>) -> Option<Self> {
        let is_get = *request.method() == Method::GET;
        let is_post = *request.method() == Method::POST && is_form(request.headers());
        match request.uri().path() {
            SIGN_IN_METHODS_PATH if is_get => Some(Self::Methods),
            SingleSignOn::CALLBACK_PATH if is_get => Some(Self::Callback),
            START_PATH if is_get => Some(Self::Start),
            path if is_get && path.split('.').next() == Some(TERMINAL_PATH) => {
                Some(Self::AskForCode)
            }
            TERMINAL_PATH if is_post => Some(Self::ConfirmCode),
            _ => None,
        }
    }
}

/// A failed step, as the person sees it.
struct Failure {
    status: StatusCode,
    reason: String,
}

/// The context of one step.
struct Flow<'a> {
    api: &'a Api,
    sign_ins: &'a SignIns,
    session: Session<'a>,
    context: RequestContext,
}

/// Returns the link that starts a sign-in, or an empty string without single sign-on. It is absolute, because the
/// cookie must be set on the host that the provider returns to.
pub(super) fn start_url(api: &Api, next: &str) -> String {
    let url =
        |sign_ins: &SignIns| format!("{}{START_PATH}?next={}", sign_ins.config.url, encode(next));
    api.sign_ins.as_ref().map_or_default(url)
}

pub(super) async fn receive(
    api: &Api,
    session: Session<'_>,
    step: SignInStep,
    context: RequestContext,
    request: Request<Body>,
) -> Response {
    let Some(sign_ins) = &api.sign_ins else {
        let reason =
            "single sign-on is not configured on this replica; see [oidc] in its configuration";
        return Failure::new(StatusCode::NOT_FOUND, reason).page(api, LOGIN_PATH);
    };
    let flow = Flow { api, sign_ins, session, context };
    let query = query_with_key_suffix(request.uri());
    let query = match Query::parse(&query) {
        Ok(query) => query,
        Err(error) => return Failure::from(error).page(api, LOGIN_PATH),
    };
    let outcome = match step {
        SignInStep::Methods => Ok(flow.methods(request.headers())),
        SignInStep::AskForCode if terminal_key(&query).is_ok_and(|key| flow.has_expired(key)) => {
            Err(expired_link())
        }
        SignInStep::Start => {
            let next = Some(query.text("next")).filter(|next| next.len() <= SIGN_IN_NEXT_BYTES_MAX);
            flow.begin(local_path(next.unwrap_or_default()).to_owned(), redirect).await
        }
        SignInStep::AskForCode => {
            terminal_key(&query).map(|key| ask_for_code(api, StatusCode::OK, key, ""))
        }
        SignInStep::ConfirmCode => flow.confirm_code(request).await,
        SignInStep::Callback => {
            let attempt = session.attempt(request.headers());
            flow.callback(attempt, &query).await
        }
    };
    outcome.unwrap_or_else(|failure| failure.page(api, LOGIN_PATH))
}

impl Flow<'_> {
    /// Returns the links for a terminal and, if the terminal sends its secret, the report that is waiting for it.
    fn methods(&self, headers: &HeaderMap) -> Response {
        let [terminal, check] = [false, true].map(|is_check| {
            let suffix = TerminalKey::suffix(self.api.now(), is_check);
            format!("{}{TERMINAL_PATH}{suffix}", self.sign_ins.config.url)
        });
        let bearer = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let secret = bearer.and_then(|text| Secret::parse(text.strip_prefix("Bearer ")?));
        let report = secret.and_then(|secret| self.sign_ins.take_report(secret.hash()));
        let body = json!({ "terminalURL": terminal, "checkURL": check, "report": report });
        let mut response = answer::json(StatusCode::OK, &body);
        response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }

    fn has_expired(&self, key: TerminalKey) -> bool {
        let now = self.api.now();
        key.issued_at.is_none_or(|at| {
            at > now.plus(CLOCK_SKEW_MAX.into()) || now > at.plus(SIGN_IN_TIMEOUT.into())
        })
    }

    /// Gives a terminal its token or its report, and returns the title and the text for the browser.
    async fn answer_terminal(
        &self,
        key: TerminalKey,
        person: &Person,
        attempt: &Attempt,
    ) -> Result<(&'static str, String), Failure> {
        if self.has_expired(key) {
            return Err(expired_link());
        }
        if key.is_check {
            let report = self.api.check_sign_in(self.sign_ins, person).await?;
            let text = report.text();
            self.sign_ins.keep_report(key.hash, report);
            return Ok(("Sign-in check", text));
        }
        let request =
            SignIn { person, attempt, hash: key.hash, description: "single sign-on, terminal" };
        let user = self.api.sign_in(self.sign_ins, &self.context, request).await?;
        Ok(("Signed in", format!("Your terminal is signed in as {user}. You can close this page.")))
    }

    /// Passes a failure on to the terminal, if that waits for a report.
    fn report_failure(&self, terminal: Option<TerminalKey>, failure: &Failure) {
        if let Some(key) = terminal.filter(|key| key.is_check) {
            self.sign_ins.keep_report(key.hash, SignInReport::failed(failure.reason.clone()));
        }
    }

    /// Sends the browser to the provider. The purpose is a local path to return to, or a terminal's key.
    async fn begin(
        &self,
        purpose: String,
        send_to: impl FnOnce(&str) -> Response,
    ) -> Result<Response, Failure> {
        let attempt = Attempt::generate(self.api.now().as_ms(), purpose).map_err(ApiError::from)?;
        let url = self.sign_ins.config.provider.authorization_url(&attempt).await;
        let terminal = TerminalKey::parse(attempt.purpose());
        let url = url.map_err(Failure::from).inspect_err(|it| self.report_failure(terminal, it))?;
        let mut response = send_to(&url);
        response.headers_mut().insert(header::SET_COOKIE, self.session.begin_attempt(&attempt));
        Ok(response)
    }

    async fn confirm_code(&self, request: Request<Body>) -> Result<Response, Failure> {
        if RequestSite::from_request(&request) == RequestSite::CrossOrigin {
            return Err(Failure::new(StatusCode::FORBIDDEN, "the form was sent from another site"));
        }
        let form = body::read_form(request).await?;
        let form = Query::parse(&form)?;
        let key = terminal_key(&form)?;
        if self.has_expired(key) {
            return Err(expired_link());
        }
        if !key.has_code(form.text("code")) {
            let problem =
                "That is not the code of this link. Type the code that your terminal shows.";
            return Ok(ask_for_code(self.api, StatusCode::BAD_REQUEST, key, problem));
        }
        let begun = self.begin(key.to_string(), |url| leave_after_form(self.api, url)).await;
        Ok(begun.unwrap_or_else(|failure| {
            failure.page(self.api, &format!("{TERMINAL_PATH}?key={key}"))
        }))
    }

    /// Finishes the attempt in the browser's cookie, if the provider's redirect belongs to it.
    async fn callback(
        &self,
        attempt: Option<Attempt>,
        query: &Query<'_>,
    ) -> Result<Response, Failure> {
        let Some(attempt) = attempt.filter(|attempt| attempt.state() == query.text("state")) else {
            return Err(Failure::new(
                StatusCode::BAD_REQUEST,
                "this sign-in has expired, was already used, or was started in another browser or tab; \
                 start a new one",
            ));
        };
        let terminal = TerminalKey::parse(attempt.purpose());
        let retry = match terminal {
            Some(key) => format!("{TERMINAL_PATH}?key={key}"),
            None => format!("{LOGIN_PATH}?next={}", encode(attempt.purpose())),
        };
        let outcome = self.finish(&attempt, terminal, query).await;
        let mut response = outcome.unwrap_or_else(|failure| failure.page(self.api, &retry));
        response.headers_mut().append(header::SET_COOKIE, self.session.end_attempt());
        Ok(response)
    }

    async fn finish(
        &self,
        attempt: &Attempt,
        terminal: Option<TerminalKey>,
        query: &Query<'_>,
    ) -> Result<Response, Failure> {
        let outcome = self.redeem(attempt, terminal, query).await;
        outcome.inspect_err(|failure| self.report_failure(terminal, failure))
    }

    async fn redeem(
        &self,
        attempt: &Attempt,
        terminal: Option<TerminalKey>,
        query: &Query<'_>,
    ) -> Result<Response, Failure> {
        let age = self.api.now().since(Timestamp::from_ms(attempt.started_at_ms()));
        if age > Span::from(SIGN_IN_TIMEOUT) {
            return Err(Failure::new(
                StatusCode::BAD_REQUEST,
                "this sign-in has expired; start a new one",
            ));
        }
        let code = query.text("code");
        if code.is_empty() {
            let [error, detail] =
                ["error", "error_description"].map(|name| shown(query.text(name)));
            let reason =
                format!("the identity provider sent no authorization code: {error} {detail}");
            return Err(Failure::new(StatusCode::FORBIDDEN, reason.trim_end()));
        }
        let used = self.api.role_sources(self.sign_ins).await?;
        let person = &self.sign_ins.config.provider.identify(attempt, code, used).await?;
        if let Some(key) = terminal {
            let (title, text) = self.answer_terminal(key, person, attempt).await?;
            let message = Message { title, text: &text, link: "", link_text: "" };
            return Ok(html(StatusCode::OK, message.html(&self.api.prefix)));
        }
        let secret = Secret::generate().map_err(ApiError::from)?;
        let description = "single sign-on, browser";
        let request = SignIn { person, attempt, hash: secret.hash(), description };
        self.api.sign_in(self.sign_ins, &self.context, request).await?;
        let mut response = redirect(local_path(attempt.purpose()));
        response.headers_mut().insert(header::SET_COOKIE, self.session.begin(&secret));
        Ok(response)
    }
}

/// Returns the query, with the end of a terminal link's path as the parameter `suffix`.
fn query_with_key_suffix(uri: &Uri) -> String {
    let query = uri.query().unwrap_or_default();
    match uri.path().strip_prefix(TERMINAL_PATH) {
        Some(suffix) => format!("suffix={}&{query}", encode(suffix)),
        None => query.to_owned(),
    }
}

fn expired_link() -> Failure {
    Failure::new(
        StatusCode::BAD_REQUEST,
        "this link has expired; run the command in your terminal again",
    )
}

fn terminal_key(query: &Query<'_>) -> Result<TerminalKey, Failure> {
    let reason = "this link is incomplete; copy the whole link that `stint login` prints";
    TerminalKey::parse(&[query.text("key"), query.text("suffix")].concat())
        .ok_or_else(|| Failure::new(StatusCode::BAD_REQUEST, reason))
}

fn ask_for_code(api: &Api, status: StatusCode, key: TerminalKey, problem: &str) -> Response {
    html(status, ConfirmTerminal { key: &key.to_string(), problem }.html(&api.prefix))
}

/// Sends the browser to another site with a refresh. The content security policy forbids that a form redirects there.
fn leave_after_form(api: &Api, url: &str) -> Response {
    let text = "Your identity provider will now confirm who you are.";
    let message = Message { title: "Signing in", text, link: url, link_text: "Continue" };
    let mut response = html(StatusCode::OK, message.html(&api.prefix));
    if let Ok(refresh) = HeaderValue::try_from(format!("0; url={url}")) {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    response
}

impl Failure {
    fn new(status: StatusCode, reason: &str) -> Self {
        Self { status, reason: reason.to_owned() }
    }

    /// Logs the failure and renders it, with a link to `retry`.
    fn page(&self, api: &Api, retry: &str) -> Response {
        let retry = &format!("{}{retry}", api.prefix);
        let reason = self.reason.as_str();
        tracing::info!(reason, "single sign-on failed");
        let message =
            Message { title: "Sign-in failed", text: reason, link: retry, link_text: "Try again" };
        html(self.status, message.html(&api.prefix))
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self { status: status::response(&error).status(), reason: error.to_string() }
    }
}

impl From<stint_oidc::Error> for Failure {
    fn from(error: stint_oidc::Error) -> Self {
        let status = match error {
            stint_oidc::Error::Unavailable(_) => StatusCode::BAD_GATEWAY,
            stint_oidc::Error::Refused(_) | stint_oidc::Error::InvalidToken(_) => {
                StatusCode::FORBIDDEN
            }
        };
        Self { status, reason: error.to_string() }
    }
}
