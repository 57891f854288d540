//! First contact with a cluster that manages its own certificates.
//!
//! The host fetches the authorities without verifying the server, and keeps only the one that has the
//! invitation's fingerprint, or those that a shared secret proves. Everything else, and every secret,
//! uses a connection that this authority verifies.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper_util::rt::TokioIo;
use stint_proto::work::v1 as pb;
use stint_proto::work::v1::work_client::WorkClient;
use stint_tls::{Fingerprint, Outgoing, SharedSecret};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::limits::{DISCOVERY_TIMEOUT, ENROLL_TIMEOUT};
use crate::proof;

type Client = WorkClient<Channel>;

/// The first contact has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No replica has answered, and a retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A server cannot be verified, or has rejected the request.
    #[error("{0}")]
    Refused(String),
}

/// The means by which a host recognizes its cluster.
#[derive(Clone, Copy)]
enum Anchor<'a> {
    Fingerprint(Fingerprint),
    Secret(&'a SharedSecret),
}

/// A verified connection to a replica.
#[derive(Debug)]
pub struct Discovered {
    /// The authorities to trust, in PEM.
    pub authorities: String,
    /// This host's address on the connection.
    pub local_ip: IpAddr,
    /// The difference between this host's clock and the cluster's.
    pub clock_difference: Duration,
    client: Client,
}

/// A new replica's request for a certificate.
#[derive(Debug)]
pub struct Application {
    /// The new replica's ID.
    pub replica: u64,
    /// The result of [`stint_tls::Applicant::public_key`].
    pub public_key: Vec<u8>,
    /// The advertised peer address, at which the new replica must be listening.
    pub peer_address: String,
    /// The advertised client address, at which it must also be listening.
    pub client_address: String,
}

/// The cluster's answer to an [`Application`].
#[derive(Debug)]
pub struct Enrolled {
    /// The new replica's certificate, in PEM. `None` if it has already used the invitation.
    pub certificate: Option<String>,
    /// The authorities between replicas, in PEM.
    pub authorities: String,
    /// The ID and peer address of each member.
    pub peers: Vec<(u64, String)>,
    /// The lifetime of the answering replica's certificates.
    pub lifetime: Duration,
}

/// Connects to the first of `addresses` that proves to belong to the authority with this fingerprint.
///
/// # Errors
/// [`Error::Refused`] if the servers that answered have other authorities or cannot be verified, and
/// [`Error::Unavailable`] if none answered.
pub async fn discover(addresses: &[String], fingerprint: Fingerprint) -> Result<Discovered, Error> {
    discover_any(addresses, Anchor::Fingerprint(fingerprint)).await
}

/// Connects to the first of `addresses` that proves its authorities with `secret`.
///
/// # Errors
/// As for [`discover`].
pub async fn discover_by_secret(
    addresses: &[String],
    secret: &SharedSecret,
) -> Result<Discovered, Error> {
    discover_any(addresses, Anchor::Secret(secret)).await
}

async fn discover_any(addresses: &[String], anchor: Anchor<'_>) -> Result<Discovered, Error> {
    let attempt = async |address| {
        (address, timeout(DISCOVERY_TIMEOUT, Box::pin(discover_at(address, anchor))).await)
    };
    let mut attempts: FuturesUnordered<_> =
        addresses.iter().map(String::as_str).map(attempt).collect();
    let (mut failures, mut is_refused) = (Vec::new(), false);
    while let Some((address, outcome)) = attempts.next().await {
        match outcome {
            Ok(Ok(discovered)) => return Ok(discovered),
            Ok(Err(status)) => {
                is_refused |= status.code() == Code::FailedPrecondition;
                failures.push(format!("{address}: {}", reason(&status)));
            }
            Err(_) => failures.push(format!("{address}: no answer")),
        }
    }
    let failures = failures.join("; ");
    Err(if is_refused { Error::Refused(failures) } else { Error::Unavailable(failures) })
}

async fn discover_at(address: &str, anchor: Anchor<'_>) -> Result<Discovered, Status> {
    let (mut unverified, _) = open(address, Outgoing::unverified()).await?;
    let request = match anchor {
        Anchor::Fingerprint(_) => pb::GetAuthorityRequest::default(),
        Anchor::Secret(secret) => proof::challenge(secret)?,
    };
    let claimed = unverified.get_authority(request.clone()).await?.into_inner();
    let difference = clock_difference(&claimed);
    let pinned = match anchor {
        Anchor::Fingerprint(fingerprint) => fingerprint.select(&(claimed.trusted + &claimed.previous)).ok_or(
            "the server's authority does not have the expected fingerprint, so no secret was sent; \
             check that the text was copied completely and is for this cluster, or make a new \
             invitation",
        ),
        Anchor::Secret(secret) => proof::is_proven(secret, &request, &claimed).then_some(claimed.trusted).ok_or(
            "the server does not know this secret, which was not sent; compare it with the replicas' \
             cluster.worker_secret_file, or for a login with their cluster.admin_token_file",
        ),
    };
    let pinned = pinned.map_err(Status::failed_precondition)?;
    let tls = Outgoing::trusting(&pinned).map_err(|error| Status::internal(error.to_string()))?;
    let (mut client, local_ip) = open(address, tls).await.map_err(|status| {
        if status.code() != Code::Unauthenticated {
            return status;
        }
        let reason = status.message();
        let advice = if reason.contains("not valid for name") {
            "use one of its names, or add this one to the replicas' tls.names".to_owned()
        } else {
            let seconds = difference.as_secs();
            format!("its clock and this host's differ by {seconds} s, so synchronize them if that is a lot")
        };
        Status::failed_precondition(format!("the server cannot be verified ({reason}); {advice}"))
    })?;
    let verified = client.get_authority(pb::GetAuthorityRequest::default()).await?.into_inner();
    let clock_difference = clock_difference(&verified);
    Ok(Discovered { authorities: verified.trusted, local_ip, clock_difference, client })
}

impl Discovered {
    /// Asks for the certificate with which a new replica can join. It does not use up the invitation.
    ///
    /// # Errors
    /// [`Error::Refused`] with the cluster's reason, or [`Error::Unavailable`] if a retry may succeed.
    pub async fn enroll(&mut self, invitation: &str, new: Application) -> Result<Enrolled, Error> {
        let request = pb::EnrollRequest {
            invitation: invitation.to_owned(),
            replica: new.replica,
            public_key: new.public_key,
            peer_address: new.peer_address,
            client_address: new.client_address,
        };
        let answer = match timeout(ENROLL_TIMEOUT, self.client.enroll(request)).await {
            Ok(Ok(answer)) => answer.into_inner(),
            Ok(Err(status)) if status.code() == Code::InvalidArgument => {
                return Err(Error::Refused(reason(&status)));
            }
            Ok(Err(status)) => return Err(Error::Unavailable(reason(&status))),
            Err(_) => return Err(Error::Unavailable("the replica does not answer".to_owned())),
        };
        let is_signed = !answer.certificate.is_empty();
        Ok(Enrolled {
            certificate: is_signed.then_some(answer.certificate),
            authorities: answer.authorities,
            peers: answer.peers.into_iter().collect(),
            lifetime: Duration::from_millis(answer.lifetime_ms),
        })
    }
}

/// Connects, and returns the client with this host's address on the connection.
async fn open(address: &str, tls: Outgoing) -> Result<(Client, IpAddr), Status> {
    // The connector handles TLS, so the scheme is always `http`.
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|_| Status::failed_precondition("invalid address: use host:port"))?;
    let local_ip = Arc::new(OnceLock::new());
    let (address, seen) = (address.to_owned(), Arc::clone(&local_ip));
    let connector = tower::service_fn(move |_| {
        let (address, tls, seen) = (address.clone(), tls.clone(), Arc::clone(&seen));
        async move {
            let stream = TcpStream::connect(&address).await?;
            stream.set_nodelay(true)?;
            seen.set(stream.local_addr()?.ip()).ok();
            let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
            let stream = tls.connect(stream, host.trim_matches(['[', ']'])).await?;
            Ok::<_, io::Error>(TokioIo::new(stream))
        }
    });
    let channel = endpoint.connect_with_connector(connector).await;
    let channel = channel.map_err(|error| connect_failure(&error))?;
    Ok((Client::new(channel), *local_ip.get().expect("the connector has succeeded")))
}

/// Converts a failure to connect. The code is `Unauthenticated` if the server's certificate failed verification.
fn connect_failure(error: &(dyn std::error::Error + 'static)) -> Status {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    let is_unverified =
        causes.filter_map(|cause| cause.downcast_ref()).any(Outgoing::is_invalid_certificate);
    let code = if is_unverified { Code::Unauthenticated } else { Code::Unavailable };
    Status::new(code, cause(error))
}

/// Returns the root cause of a failed call.
pub fn reason(status: &Status) -> String {
    std::error::Error::source(status).map_or_else(|| status.message().to_owned(), cause)
}

/// Returns the message of an error's innermost source.
pub fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

fn clock_difference(answer: &pb::Authority) -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    now.abs_diff(Duration::from_millis(answer.now_ms))
}
