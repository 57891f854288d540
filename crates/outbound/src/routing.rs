//! Decides which connections use a proxy.
//!
//! The usual variables count only if the configuration says so. Hosts often set them for other programs, and
//! following them by default would reroute requests that work.

use std::sync::Arc;
use std::{env, io};

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use stint_tls::Outgoing;

use crate::Connection;
use crate::origin::Origin;
use crate::proxy::Proxy;

/// The proxy settings. The default connects directly.
#[derive(Debug, Clone, Default)]
pub struct Outbound(Option<Arc<Matchers>>);

#[derive(Debug)]
struct Matchers {
    all: Matcher,
    /// One for each exception with a port, which the library does not support.
    by_port: Vec<(u16, Matcher)>,
}

impl Outbound {
    /// Creates the settings from the URL of a proxy, or from the process's variables if `proxy` is `environment`.
    ///
    /// # Errors
    /// If a proxy's URL is invalid. The message omits the URL, which may contain a password.
    pub fn new(proxy: &str, no_proxy: &[String]) -> Result<Self, String> {
        let mut exceptions = no_proxy.join(",");
        let builder = if proxy == "environment" {
            let url = |name: &str| match variable(name) {
                Some(text) => proxy_url(&text).map_err(|why| format!("{name}: {why}")),
                None => Ok(String::new()),
            };
            exceptions = format!("{exceptions},{}", variable("NO_PROXY").unwrap_or_default());
            Matcher::builder().https(url("HTTPS_PROXY")?).http(url("HTTP_PROXY")?)
        } else {
            Matcher::builder().all(proxy_url(proxy)?)
        };
        // The matcher knows no `*.` prefix, and applies `*` only to names.
        let hosts = |entry: &str| match entry {
            "*" => "*,0.0.0.0/0,::/0".to_owned(),
            _ => entry.trim_start_matches("*.").trim_matches(['[', ']']).to_owned(),
        };
        let (mut plain, mut by_port) = (Vec::new(), Vec::new());
        for entry in exceptions.split([',', ' ']) {
            let split = entry
                .rsplit_once(':')
                .filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
            match split.and_then(|(host, port)| Some((host, port.parse().ok()?))) {
                Some((host, port)) => by_port.push((
                    port,
                    Matcher::builder().all("http://proxy").no(hosts(host)).build_lossy(),
                )),
                None => plain.push(hosts(entry)),
            }
        }
        Ok(Self(Some(Arc::new(Matchers {
            all: builder.no(plain.join(",")).build_lossy(),
            by_port,
        }))))
    }

    /// Returns the proxy for a destination. Loopback never has one, because it would mean the proxy's own host.
    pub fn proxy_for(&self, to: &Origin) -> Option<Proxy> {
        let Matchers { all, by_port } = &**self.0.as_ref()?;
        if to.is_loopback() {
            return None;
        }
        let scheme = if to.is_encrypted { "https" } else { "http" };
        let uri = format!("{scheme}://{}", to.authority()).parse().ok()?;
        let is_excepted =
            by_port.iter().any(|(port, it)| *port == to.port && it.intercept(&uri).is_none());
        let found = all.intercept(&uri).filter(|_| !is_excepted)?;
        Some(Proxy { server: Origin::of(found.uri()), authorization: found.basic_auth().cloned() })
    }

    /// Connects directly or through a tunnel, and performs any TLS handshake.
    pub async fn connect(&self, to: &Origin, tls: &Outgoing) -> io::Result<Connection> {
        let connection: Connection = if let Some(proxy) = self.proxy_for(to) {
            proxy.tunnel(to).await?
        } else {
            to.dial().await.map_err(|error| io::Error::other(format!("{error}{}", self.hint())))?
        };
        to.secure(connection, tls).await
    }

    /// Returns a suffix for the error of a failed connection or a timeout. It is empty unless the environment names a
    /// proxy that is ignored.
    pub fn hint(&self) -> String {
        match ["HTTPS_PROXY", "HTTP_PROXY"].into_iter().find(|name| variable(name).is_some()) {
            Some(name) if self.0.is_none() => {
                format!(
                    "; {name} is set, but is used only with proxy = \"environment\" in [outbound]"
                )
            }
            Some(_) | None => String::new(),
        }
    }
}

/// Reads a variable in upper or lower case. An empty one counts as unset.
fn variable(name: &str) -> Option<String> {
    let values = [env::var(name), env::var(name.to_ascii_lowercase())];
    values.into_iter().flatten().find(|value| !value.trim().is_empty())
}

/// Validates the URL of a proxy. The matcher would ignore an invalid one, and connect directly.
fn proxy_url(text: &str) -> Result<String, String> {
    let text = text.trim();
    let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
    if !scheme.is_empty() && !scheme.eq_ignore_ascii_case("http") {
        return Err("only http:// proxies are supported; they also carry HTTPS".to_owned());
    }
    let rest = rest.trim_end_matches('/');
    let url = format!("http://{rest}");
    let is_valid = url.parse::<Uri>().is_ok_and(|uri| {
        let host = uri.host().unwrap_or_default();
        // A bare word is more likely a misspelling of "environment" than a host.
        let has_default_port = !scheme.is_empty() && rest.ends_with(host);
        !host.is_empty() && (uri.port_u16().is_some() || has_default_port)
    });
    if is_valid && !rest.contains(['/', '?', '#']) && rest.matches('@').count() < 2 {
        return Ok(url);
    }
    Err("expected http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT with special characters percent-encoded"
        .to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy_for(outbound: &Outbound, url: &str) -> Option<Proxy> {
        outbound.proxy_for(&Origin::of(&url.parse().unwrap()))
    }

    #[test]
    fn exceptions_bypass_the_proxy() {
        for (exception, url, is_direct) in [
            ("", "https://chat.example", false),
            ("", "http://[2001:db8::1]", false),
            ("", "http://LOCALHOST:4317", true),
            ("", "https://[::1]", true),
            (".internal", "https://a.b.internal", true),
            ("*.internal", "https://a.internal", true),
            ("example.org", "https://a.example.org:8443", true),
            ("example.org", "https://notexample.org", false),
            ("a.org b.org, c.org", "https://b.org", true),
            ("10.0.0.0/8", "http://10.1.2.3", true),
            ("[fd00::1]", "http://[fd00::1]", true),
            ("*", "http://10.1.2.3", true),
            ("example.org:443", "https://a.example.org", true),
            ("example.org:8443", "https://example.org", false),
            ("[fd00::1]:4317", "http://[fd00::1]:4317", true),
            ("fd00::1:80", "http://[fd00::1]", false),
        ] {
            let outbound = Outbound::new("proxy:3128", &[exception.to_owned()]).unwrap();
            assert_eq!(proxy_for(&outbound, url).is_none(), is_direct, "{exception} {url}");
        }
    }

    #[test]
    fn credentials_are_percent_decoded() {
        let outbound = Outbound::new(" HTTP://ann:p%40ss@[fd00::1]/", &[]).unwrap();
        let proxy = proxy_for(&outbound, "https://chat.example").unwrap();
        assert_eq!(proxy.server.authority(), "[fd00::1]:80");
        assert_eq!(proxy.authorization.unwrap(), "Basic YW5uOnBAc3M=");
    }

    #[test]
    fn an_unusable_proxy_is_an_error() {
        let urls = "env http:// socks5://p:1 https://p:1 http://p:99999 http://p:x http://p/proxy.pac \
                    http://a:b@c@p:1 http://a:1#b@p:1";
        for url in urls.split(' ') {
            assert!(Outbound::new(url, &[]).is_err(), "{url}");
        }
    }
}
