//! Serves the web UI: pages, static assets, sign-in and sign-out.
//!
//! Pages are served only to requests that accept HTML, so API clients see no difference at `/`. A page
//! request without a valid session is redirected to the sign-in form.

mod single_sign_on;

use std::fmt::Write as _;

use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use stint_credentials::Secret;
use stint_web::{Asset, Frame, Login, Notice, Page, VERSION as ASSETS};

use super::query::Query;
use super::{answer, body};
use crate::VERSION;
use crate::api::{Api, ApiError, Caller, RequestContext, Resource};
use crate::identity::session::{RequestSite, Session};
use crate::identity::{Credentials, PresentedToken};
use crate::operation::Operation;
use single_sign_on::SignInStep;

const ASSETS_PATH: &str = "/assets/";
const LOGIN_PATH: &str = "/login";
const LOGOUT_PATH: &str = "/logout";
const HIGHLIGHT_PATH: &str = "/highlight";

/// The content security policy: only resources from this replica, and nothing inline.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
     connect-src 'self'; worker-src 'self'; form-action 'self'; base-uri 'none'; \
     frame-ancestors 'none'";

/// A request for the web UI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Visit {
    Page(Page),
    /// A redirect to the page's current address.
    Moved(String),
    Asset(Asset, bool),
    Login,
    SignIn,
    SignOut,
    SingleSignOn(SignInStep),
    /// A request of the editor for the colors of a text.
    Highlight,
}

impl Visit {
    /// Classifies a request. Returns `None` if it is not for the web UI.
    pub(crate) fn from_request<B>(request: &Request<B>) -> Option<Self> {
        let path = request.uri().path();
        let is_read = [Method::GET, Method::HEAD].contains(request.method());
        if let Some(rest) = path.strip_prefix(ASSETS_PATH).filter(|_| is_read) {
            let (version, name) = rest.split_once('/')?;
            return Some(Self::Asset(Asset::named(name)?, version == *ASSETS));
        }
        if let Some(step) = SignInStep::from_request(request) {
            return Some(Self::SingleSignOn(step));
        }
        if *request.method() == Method::POST && path == HIGHLIGHT_PATH {
            return Some(Self::Highlight);
        }
        if *request.method() == Method::POST && is_form(request.headers()) {
            return match path {
                LOGIN_PATH => Some(Self::SignIn),
                LOGOUT_PATH => Some(Self::SignOut),
                _ => None,
            };
        }
        if !is_read || !wants_html(request.headers()) {
            return None;
        }
        // Old bookmarks have filtered job lists at `/`, which no longer takes a query.
        if let Some(query) = request.uri().query().filter(|query| path == "/" && !query.is_empty())
        {
            return Some(Self::Moved(format!("{}?{query}", Page::Jobs.path()?)));
        }
        if path == LOGIN_PATH { Some(Self::Login) } else { Page::at(path).map(Self::Page) }
    }
}

fn is_form(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    kind.is_some_and(|kind| kind.starts_with(b"application/x-www-form-urlencoded"))
}

fn wants_html(headers: &HeaderMap) -> bool {
    let mut kinds = headers.get_all(header::ACCEPT).iter().filter_map(|kind| kind.to_str().ok());
    kinds.any(|kinds| kinds.contains("text/html"))
}

/// Returns whether the client accepts gzip. Browsers send it without a weight. A client that adds one gets
/// uncompressed text, which is always acceptable.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let codings = headers.get(header::ACCEPT_ENCODING).and_then(|all| all.to_str().ok());
    codings.is_some_and(|all| all.split(',').any(|coding| coding.trim() == "gzip"))
}

/// Handles a request for the web UI.
pub(crate) async fn receive(
    api: &Api,
    session: Session<'_>,
    visit: Visit,
    context: RequestContext,
    request: Request<Body>,
) -> Response {
    let mut response = match visit {
        Visit::Asset(asset, is_current) => return serve(asset, is_current, request.headers()),
        Visit::Page(page) => {
            let credentials = session.for_navigation(request.headers());
            let caller = api.authenticate(context, credentials).await;
            let url = request.uri().path_and_query().map_or("/", |url| url.as_str());
            show(api, page, caller, url).await
        }
        Visit::Moved(address) => redirect(&address),
        Visit::Login if api.is_open() => redirect("/"),
        Visit::Login => {
            let query = Query::parse(request.uri().query().unwrap_or_default());
            let next = query.map_or_default(|query| query.text("next").to_owned());
            login(api, StatusCode::OK, "", &next)
        }
        Visit::SignIn => sign_in(api, session, context, request).await,
        Visit::SignOut if RequestSite::from_request(&request) == RequestSite::CrossOrigin => {
            redirect("/")
        }
        Visit::SignOut => {
            let credentials = session.for_navigation(request.headers());
            sign_out(api, session, context, credentials).await
        }
        Visit::Highlight => match Box::pin(highlight(api, session, context, request)).await {
            Ok(tokens) => answer::json(StatusCode::OK, &tokens),
            Err(_) => answer::empty(StatusCode::FORBIDDEN),
        },
        Visit::SingleSignOn(step) => {
            Box::pin(single_sign_on::receive(api, session, step, context, request)).await
        }
    };
    add_prefix(&api.prefix, response.headers_mut());
    protect(response.headers_mut());
    response
}

/// Renders a page for a signed-in user, and redirects anyone else to the sign-in form.
async fn show(
    api: &Api,
    page: Page,
    caller: Result<Caller, ApiError>,
    current_url: &str,
) -> Response {
    let caller = match caller {
        Ok(caller) => caller,
        Err(ApiError::NotAuthenticated(_)) => {
            return redirect(&format!("{LOGIN_PATH}?next={}", encode(current_url)));
        }
        Err(error) => return error_page(api, &error),
    };
    if caller.user().is_some() && caller.role().is_none() {
        let problem = "This token has no role in the cluster or in a team, which the web page requires. \
                       Sign in with another token.";
        return login(api, StatusCode::FORBIDDEN, problem, current_url);
    }
    let mut allowed = Vec::new();
    for operation in Operation::ALL {
        if api.authorize(&caller, operation, Resource::Any).await.is_ok() {
            allowed.push(operation.grpc().1);
        }
    }
    let frame = Frame {
        page,
        user: caller.user().unwrap_or_default(),
        role: caller.role().map_or("", stint_core::Role::name),
        may: &allowed.join(" "),
        rights: &api.page_rights(&caller),
        is_open: caller.user().is_none(),
        replica: &api.cluster_status().status.id.to_string(),
        version: VERSION,
    };
    html(StatusCode::OK, frame.html(&api.prefix))
}

/// Returns the tokens of a jobs file, for a user who may apply one. The editor shows plain text after any error.
async fn highlight(
    api: &Api,
    session: Session<'_>,
    context: RequestContext,
    request: Request<Body>,
) -> Result<Vec<stint_web::Token>, ApiError> {
    if RequestSite::from_request(&request) == RequestSite::CrossOrigin {
        return Err(ApiError::NotAuthorized("the text was sent from another site".to_owned()));
    }
    let caller = api.authenticate(context, session.for_navigation(request.headers())).await?;
    api.authorize(&caller, Operation::Declare, Resource::Any).await?;
    let (parts, text) = request.into_parts();
    let text = body::read(&parts.headers, text, stint_web::HIGHLIGHTED_BYTES_MAX).await?;
    Ok(stint_web::highlight(&String::from_utf8_lossy(&text)))
}

/// Handles the sign-in form, and starts a session if the token is valid.
async fn sign_in(
    api: &Api,
    session: Session<'_>,
    context: RequestContext,
    request: Request<Body>,
) -> Response {
    if matches!(RequestSite::from_request(&request), RequestSite::CrossOrigin) {
        return login(api, StatusCode::FORBIDDEN, "The form was sent from another site.", "/");
    }
    let form = match body::read_form(request).await {
        Ok(form) => form,
        Err(error) => return login(api, StatusCode::BAD_REQUEST, &error.to_string(), "/"),
    };
    let (token, next) = match Query::parse(&form) {
        Ok(form) => (form.text("token").trim().to_owned(), form.text("next").to_owned()),
        Err(error) => return login(api, StatusCode::BAD_REQUEST, &error.to_string(), "/"),
    };
    let Some(secret) = Secret::from_text(&token) else {
        api.audit_refused_token(&context, None).await;
        let problem = "Invalid token format. A token is stint_ followed by 43 characters.";
        return login(api, StatusCode::UNAUTHORIZED, problem, &next);
    };
    let credentials = Credentials { user: None, token: PresentedToken::of(&secret) };
    match api.authenticate(context, Some(credentials)).await {
        Ok(_) => {
            let mut response = redirect(local_path(&next));
            response.headers_mut().insert(header::SET_COOKIE, session.begin(&secret));
            response
        }
        Err(ApiError::NotAuthenticated(_)) => {
            let problem = "That token is not valid. It is unknown, revoked or expired.";
            login(api, StatusCode::UNAUTHORIZED, problem, &next)
        }
        Err(error) => login(api, StatusCode::SERVICE_UNAVAILABLE, &error.to_string(), &next),
    }
}

/// Removes the session cookie, even if its token cannot be revoked right now.
async fn sign_out(
    api: &Api,
    session: Session<'_>,
    context: RequestContext,
    credentials: Option<Credentials>,
) -> Response {
    if let Ok(caller) = api.authenticate(context, credentials).await
        && let Err(error) = api.sign_out(&caller).await
    {
        tracing::warn!(%error, "cannot revoke the token of a user who signed out");
    }
    let mut response = redirect(LOGIN_PATH);
    response.headers_mut().insert(header::SET_COOKIE, session.end());
    response
}

/// Returns `next` if it is a local path and `/` otherwise, to prevent open redirects.
fn local_path(next: &str) -> &str {
    let is_local = next.starts_with('/')
        && !next.starts_with("//")
        && next.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if is_local { next } else { "/" }
}

fn login(api: &Api, status: StatusCode, problem: &str, next: &str) -> Response {
    let replica = api.cluster_status().status.id.to_string();
    let next = local_path(next);
    let single_sign_on_url = &single_sign_on::start_url(api, next);
    html(status, Login { problem, next, single_sign_on_url, replica: &replica }.html(&api.prefix))
}

fn error_page(api: &Api, error: &ApiError) -> Response {
    let title = "This replica cannot verify your sign-in right now";
    let text = error.to_string();
    html(StatusCode::SERVICE_UNAVAILABLE, Notice { title, text: &text }.html(&api.prefix))
}

fn html(status: StatusCode, text: String) -> Response {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("text/html; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

fn redirect(path: &str) -> Response {
    let mut response = answer::empty(StatusCode::SEE_OTHER);
    let location = HeaderValue::try_from(path).unwrap_or_else(|_| HeaderValue::from_static("/"));
    response.headers_mut().insert(header::LOCATION, location);
    response
}

/// Moves a redirect to one of this replica's pages below the proxy's path.
fn add_prefix(prefix: &str, headers: &mut HeaderMap) {
    if let Some(location) =
        headers.get_mut(header::LOCATION).filter(|it| it.as_bytes().starts_with(b"/"))
        && let Ok(moved) =
            HeaderValue::from_bytes(&[prefix.as_bytes(), location.as_bytes()].concat())
    {
        *location = moved;
    }
}

/// Serves a static asset. Its URL changes with its content, so it can be cached forever. A URL from another
/// build gets this build's file, marked as not cacheable.
fn serve(asset: Asset, is_current: bool, request_headers: &HeaderMap) -> Response {
    let is_gzipped = accepts_gzip(request_headers);
    let bytes = if is_gzipped { asset.gzipped() } else { asset.text.as_bytes() };
    let mut response = Response::new(Body::from(bytes));
    let headers = response.headers_mut();
    if is_gzipped {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(asset.kind()));
    let age = if is_current { "public, max-age=31536000, immutable" } else { "no-cache" };
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(age));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Adds the security and caching headers of an HTML response.
fn protect(headers: &mut HeaderMap) {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
        (header::VARY, "accept, cookie"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let name = http::HeaderName::from_static("cross-origin-opener-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}

/// Percent-encodes a query value.
fn encode(text: &str) -> String {
    let is_plain =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'-' | b'_' | b'.');
    let mut encoded = String::new();
    for byte in text.bytes() {
        if is_plain(byte) {
            encoded.push(char::from(byte));
        } else {
            write!(encoded, "%{byte:02X}").expect("writing to memory does not fail");
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_served_only_when_html_is_requested() {
        let visit = |method: &str, path: &str, accept: &str| {
            let request = Request::builder().method(method).uri(path).header("accept", accept);
            Visit::from_request(&request.body(()).unwrap())
        };
        let browser = "text/html,application/xhtml+xml,*/*;q=0.8";
        assert_eq!(visit("GET", "/", browser), Some(Visit::Page(Page::Attention)));
        let moved = Visit::Moved("/jobs?status=done".to_owned());
        assert_eq!(visit("GET", "/?status=done", browser), Some(moved));
        assert_eq!(visit("GET", "/jobs?status=done", browser), Some(Visit::Page(Page::Jobs)));
        assert_eq!(visit("GET", "/login", browser), Some(Visit::Login));
        for (method, path, accept) in [
            ("GET", "/", "*/*"),
            ("GET", "/", "application/json"),
            ("POST", "/", browser),
            ("GET", "/api/v0/jobs", browser),
            ("GET", "/healthz", browser),
            ("GET", "/nothing", browser),
            ("POST", "/login", browser),
            ("GET", "/assets/x/nothing.js", "*/*"),
        ] {
            assert_eq!(visit(method, path, accept), None, "{method} {path} {accept}");
        }
    }

    #[test]
    fn assets_are_gzipped_only_if_accepted() {
        let asset = Asset::named("style.css").unwrap();
        for (codings, is_gzipped) in [("br, gzip", true), ("gzip;q=0", false), ("", false)] {
            let request_headers = [(header::ACCEPT_ENCODING, HeaderValue::from_static(codings))];
            let response = serve(asset, true, &HeaderMap::from_iter(request_headers));
            let has_coding = response.headers().contains_key(header::CONTENT_ENCODING);
            assert_eq!(has_coding, is_gzipped, "{codings}");
        }
    }

    #[test]
    fn sign_in_redirects_only_to_local_paths() {
        for (next, location) in [
            ("/crons?x=1", "/crons?x=1"),
            ("", "/"),
            ("//evil.example", "/"),
            ("/\\evil.example", "/"),
            ("https://evil.example", "/"),
            ("/a\r\nSet-Cookie: x", "/"),
        ] {
            assert_eq!(local_path(next), location, "{next}");
        }
        assert_eq!(encode("/jobs/a?b=c d"), "/jobs/a%3Fb%3Dc%20d");
    }
}
