//! The replicas that a client knows, and which one to try first.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tonic::transport::{Channel, ClientTlsConfig};

use crate::contexts::{JOB_WITHOUT_CLUSTER, is_in_job};
use crate::error::Error;
use crate::limits;
use crate::transport::address::{Address, Prefixed};
use crate::transport::authority::{Authority, describe};
use crate::transport::delivery::Delivery;
use crate::transport::dial::Dialer;
use crate::transport::hedge::Hedging;
use crate::transport::leader::Leader;

/// A non-empty list of replicas, and the one that responded last.
#[derive(Debug)]
pub(crate) struct Endpoints {
    all: Vec<Endpoint>,
    last_good: AtomicUsize,
    /// Whether any endpoint has ever responded.
    has_ever_responded: AtomicBool,
    pub(crate) leader: Mutex<Leader>,
    pub(crate) hedging: Hedging,
}

/// The address of one replica and the connection to it.
#[derive(Debug)]
pub(crate) struct Endpoint {
    /// The URL, as shown in errors.
    pub(crate) url: String,
    dialer: Arc<Dialer>,
    connector: tonic::transport::Endpoint,
    prefix: Option<Arc<str>>,
    /// Created on first use, because that needs a Tokio runtime.
    channel: OnceLock<Channel>,
}

impl Endpoints {
    pub(crate) fn new(texts: &[String], authority: Option<&Authority>) -> Result<Self, Error> {
        let bad = |text: &str, reason: &str| Error::BadEndpoint {
            endpoint: text.to_owned(),
            reason: reason.to_owned(),
        };
        if texts.is_empty() && is_in_job() {
            return Err(bad("", JOB_WITHOUT_CLUSTER));
        }
        if texts.is_empty() {
            return Err(bad(
                "",
                "a client needs at least one endpoint, such as http://127.0.0.1:7400",
            ));
        }
        if texts.len() > limits::ENDPOINTS_MAX {
            let last = texts.last().map_or("", String::as_str);
            return Err(bad(
                last,
                &format!("at most {} endpoints are allowed", limits::ENDPOINTS_MAX),
            ));
        }
        let all =
            texts.iter().map(|text| Endpoint::new(text, authority)).collect::<Result<_, _>>()?;
        Ok(Self {
            all,
            last_good: AtomicUsize::new(0),
            has_ever_responded: AtomicBool::new(false),
            leader: Mutex::new(Leader::new(texts.len())),
            hedging: Hedging::default(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns the endpoint at this index, wrapping around.
    pub(crate) fn get(&self, number: usize) -> &Endpoint {
        let index = number % self.all.len();
        self.all.get(index).expect("the index is reduced modulo the non-zero length")
    }

    /// Returns the index of the endpoint that responded last.
    pub(crate) fn last_good(&self) -> usize {
        self.last_good.load(Ordering::Relaxed)
    }

    pub(crate) fn record_response(&self, number: usize) {
        self.last_good.store(number % self.all.len(), Ordering::Relaxed);
        self.has_ever_responded.store(true, Ordering::Relaxed);
    }

    /// Returns whether any endpoint has ever responded.
    pub(crate) fn has_ever_responded(&self) -> bool {
        self.has_ever_responded.load(Ordering::Relaxed)
    }
}

impl Endpoint {
    /// Parses `host:port` or a URL. Without a scheme, TLS is used if there is a CA.
    fn new(text: &str, authority: Option<&Authority>) -> Result<Self, Error> {
        let bad =
            |reason: &str| Error::BadEndpoint { endpoint: text.to_owned(), reason: reason.into() };
        let Address { is_tls, host, port, prefix } = Address::parse(text).ok_or_else(|| {
            bad("expected a host and a port, like 127.0.0.1:7400, or a URL, like https://example.org/stint")
        })?;
        let is_tls = is_tls.unwrap_or(authority.is_some());
        let scheme = if is_tls { "https" } else { "http" };
        let url = format!("{scheme}://{host}:{port}{prefix}");
        let connector = tonic::transport::Endpoint::from_shared(url.clone())
            .map_err(|error| bad(&error.to_string()))?
            .http2_keep_alive_interval(limits::PING_INTERVAL)
            .keep_alive_timeout(limits::PING_TIMEOUT);
        let connector = match authority {
            _ if !is_tls => connector,
            Some(authority) => {
                authority.secure(connector).map_err(|error| bad(&describe(&error)))?
            }
            None => connector.tls_config(ClientTlsConfig::new().with_native_roots()).map_err(
                |error| {
                    let why = describe(&error);
                    bad(&format!(
                        "cannot use the system's CAs: {why}; install them, or pass --ca FILE"
                    ))
                },
            )?,
        };
        let prefix = (!prefix.is_empty()).then(|| prefix.into());
        Ok(Self { url, dialer: Arc::default(), connector, prefix, channel: OnceLock::new() })
    }

    /// Returns the channel, which connects on first use and reconnects after a failure.
    pub(crate) fn channel(&self, delivery: Option<Delivery>) -> Prefixed {
        let connect = || {
            let dialer = Arc::clone(&self.dialer);
            let dial = tower::service_fn(move |uri| Arc::clone(&dialer).dial(uri));
            self.connector.connect_with_connector_lazy(dial)
        };
        Prefixed {
            channel: self.channel.get_or_init(connect).clone(),
            prefix: self.prefix.clone(),
            delivery,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Result<String, String> {
        Endpoint::new(text, None).map(|endpoint| endpoint.url).map_err(|error| error.to_string())
    }

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        for text in ["127.0.0.1:7400", "http://127.0.0.1:7400", " http://127.0.0.1:7400/ "] {
            assert_eq!(url(text).unwrap(), "http://127.0.0.1:7400", "{text}");
        }
        assert_eq!(url("[::1]:7400").unwrap(), "http://[::1]:7400");
        assert!(url("").unwrap_err().contains("host"));
        for text in [
            "localhost",
            ":7400",
            "host:",
            "host:seventy",
            "ftp://host:1",
            "host:1/a",
            "http://host/a?b",
            "http://ann@host",
        ] {
            assert!(url(text).unwrap_err().contains("not a valid endpoint"), "{text}");
        }
    }

    #[test]
    fn a_ca_enables_tls() {
        let authority = Authority::empty();
        let url = |text: &str| Endpoint::new(text, Some(&authority)).unwrap().url;
        assert_eq!(url("https://[::1]:7400/"), "https://[::1]:7400");
        assert_eq!(url("https://[::1]/a/b/"), "https://[::1]:443/a/b");
        assert_eq!(url("replica-1.example:7400"), "https://replica-1.example:7400");
        assert_eq!(
            url("http://127.0.0.1:7400"),
            "http://127.0.0.1:7400",
            "an explicit scheme wins"
        );
    }

    #[test]
    fn endpoint_index_wraps_around() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:2".into()], None).unwrap();
        let urls: Vec<&str> = (0..3).map(|n| endpoints.get(n).url.as_str()).collect();
        assert_eq!(urls, ["http://a:1", "http://b:2", "http://a:1"]);
        endpoints.record_response(3);
        assert_eq!(endpoints.last_good(), 1);
    }

    #[test]
    fn client_needs_an_endpoint() {
        assert!(matches!(Endpoints::new(&[], None), Err(Error::BadEndpoint { .. })));
    }
}
