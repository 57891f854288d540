//! Rewrites handshake errors so that they say which side needs fixing.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// Returns the error with a clearer message, if one is known.
pub(crate) fn explain(error: io::Error) -> io::Error {
    match cause(&error).and_then(|cause| Some((clearer_message(cause)?, cause.clone()))) {
        Some((text, cause)) => io::Error::new(error.kind(), Explained { text, cause }),
        None => error,
    }
}

/// Like [`explain`], but only for a certificate with an unsupported algorithm.
pub(crate) fn explain_algorithm(error: io::Error) -> io::Error {
    if describe_unsupported_algorithm(&error.to_string()).is_some() {
        explain(error)
    } else {
        error
    }
}

/// Rewrites a message in which rustls reports an unsupported signature algorithm as a list of OIDs. It takes text,
/// because tonic does not export the error's type.
pub fn describe_unsupported_algorithm(message: &str) -> Option<String> {
    let (context, _) = message.split_once("UnsupportedSignatureAlgorithm")?;
    Some(format!(
        "{context}it is signed with an unsupported algorithm; have it signed with Ed25519, or with RSA or ECDSA \
         (P-256, P-384 or P-521) and SHA-256, SHA-384 or SHA-512"
    ))
}

/// Returns the error of rustls in a failed handshake, explained or not.
pub(crate) fn cause(error: &io::Error) -> Option<&Error> {
    let inner = error.get_ref()?;
    inner.downcast_ref::<Explained>().map(|it| &it.cause).or_else(|| inner.downcast_ref())
}

/// Returns whether an explained error says that the remote end does not know the local CA.
pub(crate) fn is_local_ca_untrusted(error: &io::Error) -> bool {
    let explained = error.get_ref().and_then(|inner| inner.downcast_ref::<Explained>());
    explained.is_some_and(|it| it.cause == Error::AlertReceived(AlertDescription::UnknownCA))
}

/// A handshake error with a clearer message.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Explained {
    text: String,
    cause: Error,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other errors keep their own message")]
fn clearer_message(error: &Error) -> Option<String> {
    let text = match error {
        Error::InvalidCertificate(CertificateError::Other(other)) => other.to_string(),
        // A CA that was recreated under its old name causes a bad signature.
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "the remote certificate is not signed by a trusted CA".to_owned(),
        Error::NoCertificatesPresented => "the remote end presented no certificate".to_owned(),
        Error::InvalidMessage(_) => "the remote end does not speak TLS".to_owned(),
        Error::AlertReceived(AlertDescription::UnknownCA) => {
            "the remote end does not trust the CA that signed the local certificate".to_owned()
        }
        Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::CertificateRequired
            | AlertDescription::DecryptError
            | AlertDescription::AccessDenied),
        ) => {
            format!("the remote end rejected the local certificate ({alert:?}); its log says why")
        }
        _ => return describe_unsupported_algorithm(&error.to_string()),
    };
    Some(text)
}
