//! The login for a pull: from an action's secret, or from the host, in the order in which `docker pull` looks for one.
//!
//! The engine knows nothing of `docker login`; its client sends a login with each pull. Nothing is cached, because
//! a helper's passwords expire.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::Stdio;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use crate::host::wait::{blocking, in_place};
use crate::limits::{CREDENTIAL_HELPER_BYTES_MAX, CREDENTIAL_HELPER_TIMEOUT};

/// The name under which Docker stores the login for its default registry.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// The user name with which a helper marks its secret as an identity token.
const TOKEN_USER: &str = "<token>";

/// The answer of a helper that has no login for a registry. The protocol fixes this text.
const NOT_FOUND: &str = "credentials not found in native keychain";

/// Encodes `USER:PASSWORD` for the engine, or returns `None` for any other text.
pub(super) fn from_pair(pair: &str, image: &str) -> Option<String> {
    let (user, password) = pair.split_once(':')?;
    Some(encode(user, password, registry_of(image)))
}

/// Returns the host's login for the image's registry, if it has one. Errors contain no secrets.
pub(super) async fn from_host(image: &str) -> Result<Option<String>, String> {
    let config = blocking(read_config).await?;
    let registry = login_name(image);
    match helper_for(&config, registry) {
        Some(helper) => ask_helper(&format!("docker-credential-{helper}"), registry).await,
        None => Ok(stored(&config, registry)),
    }
}

fn registry_of(image: &str) -> Option<&str> {
    let (first, _) = image.split_once('/')?;
    (first.contains(['.', ':']) || first == "localhost" || first.contains(char::is_uppercase))
        .then_some(first)
}

fn login_name(image: &str) -> &str {
    match registry_of(image) {
        None | Some("docker.io" | "index.docker.io") => DOCKER_HUB,
        Some(registry) => registry,
    }
}

fn read_config() -> Result<Value, String> {
    let dir = std::env::var_os("DOCKER_CONFIG").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let dir = dir.or_else(|| Some(std::env::home_dir()?.join(".docker")));
    let file =
        dir.ok_or("the worker has no home directory: set DOCKER_CONFIG")?.join("config.json");
    let failed = |error: &dyn std::error::Error| format!("cannot read {}: {error}", file.display());
    let bytes = std::fs::read(&file).map_err(|error| failed(&error))?;
    let text = stint_text::decode(&bytes).map_err(|error| failed(&error))?;
    serde_json::from_str(&text).map_err(|error| failed(&error))
}

/// Returns the name of the registry's helper. An empty name selects the file, even if there is a default helper.
fn helper_for<'a>(config: &'a Value, registry: &str) -> Option<&'a str> {
    let own = config.get("credHelpers").and_then(|all| all.get(registry));
    own.or(config.get("credsStore"))?.as_str().filter(|name| !name.is_empty())
}

/// Returns the login from the file itself, whose keys may be URLs.
fn stored(config: &Value, registry: &str) -> Option<String> {
    let all = config.get("auths")?.as_object()?;
    let by_host = || all.iter().find(|(key, _)| host_of(key) == host_of(registry));
    let entry = all.get(registry).or_else(|| Some(by_host()?.1))?;
    if let Some(token) = field(entry, "identitytoken") {
        return Some(encode(TOKEN_USER, token, Some(registry)));
    }
    let Some(auth) = field(entry, "auth") else {
        return Some(encode(field(entry, "username")?, field(entry, "password")?, Some(registry)));
    };
    let pair = String::from_utf8(STANDARD.decode(auth).ok()?).ok()?;
    let (user, password) = pair.split_once(':')?;
    Some(encode(user, password, Some(registry)))
}

fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split_once('/').map_or(rest, |(host, _)| host)
}

async fn ask_helper(program: &str, registry: &str) -> Result<Option<String>, String> {
    let answer = timeout(CREDENTIAL_HELPER_TIMEOUT, run_helper(program, registry)).await;
    let answer = answer.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
    let Some(answer) = answer.map_err(|error| format!("{program}: {error}"))? else {
        return Ok(None);
    };
    let answer: Value =
        serde_json::from_str(&answer).map_err(|_| format!("{program}: its answer is not JSON"))?;
    let user = field(&answer, "Username").unwrap_or_default();
    Ok(field(&answer, "Secret").map(|secret| encode(user, secret, Some(registry))))
}

/// Returns the helper's output, or `None` if it has no login.
async fn run_helper(program: &str, registry: &str) -> io::Result<Option<String>> {
    let mut command = Command::new(program);
    command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = in_place(|| command.kill_on_drop(true).spawn())?;
    if let Some(mut stdin) = child.stdin.take() {
        // A helper may exit without reading.
        stdin.write_all(registry.as_bytes()).await.ok();
    }
    let (stdout, stderr) = tokio::join!(read(child.stdout.take()), read(child.stderr.take()));
    let status = child.wait().await?;
    if status.success() {
        return Ok(Some(stdout));
    }
    if stdout == NOT_FOUND {
        return Ok(None);
    }
    // Helpers print their errors on either stream. Those describe the host, and are not for a team's eyes.
    let stdout = if stdout.contains('{') { "" } else { &stdout };
    tracing::warn!(program, registry, stdout, stderr, "a credential helper failed");
    Err(io::Error::other(format!("{status}; see the worker's log")))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(CREDENTIAL_HELPER_BYTES_MAX).read_to_end(&mut bytes).await.ok();
    }
    String::from_utf8_lossy(&bytes).trim().to_owned()
}

/// Returns a field unless it is empty. Docker ignores the case of the name.
fn field<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    let (_, value) = object.as_object()?.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    value.as_str().filter(|text| !text.is_empty())
}

fn encode(user: &str, secret: &str, registry: Option<&str>) -> String {
    let login = if user == TOKEN_USER {
        json!({ "identitytoken": secret, "serveraddress": registry })
    } else {
        json!({ "username": user, "password": secret, "serveraddress": registry })
    };
    URL_SAFE.encode(login.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_login_goes_only_to_its_registry() {
        let config = json!({ "auths": {
            DOCKER_HUB: { "auth": STANDARD.encode("hub:a:b") },
            "https://old.example/v2/": { "username": "old", "password": "c" },
            "azure.example": { "auth": STANDARD.encode("0:"), "identitytoken": "d" },
            "empty.example": {},
        }});
        for (image, expected) in [
            ("alpine:3", Some(("hub", "a:b"))),
            ("docker.io/team/app", Some(("hub", "a:b"))),
            ("old.example/app", Some(("old", "c"))),
            ("azure.example/app", Some((TOKEN_USER, "d"))),
            ("old.example:5000/app", None),
            ("Intranet/app", None),
            ("empty.example/app", None),
        ] {
            let registry = login_name(image);
            let expected = expected.map(|(user, secret)| encode(user, secret, Some(registry)));
            assert_eq!(stored(&config, registry), expected, "{image}");
        }
    }

    #[test]
    fn a_registrys_helper_precedes_the_default() {
        let config = json!({ "credsStore": "pass", "credHelpers": { "a": "ecr-login", "b": "" } });
        let found = ["a", "b", "c"].map(|registry| helper_for(&config, registry));
        assert_eq!(found, [Some("ecr-login"), None, Some("pass")]);
    }
}
