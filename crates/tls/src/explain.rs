//! Rewrites handshake errors so that they say which side needs fixing.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// Returns the error with a clearer message, if one is known.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let text = error.get_ref().and_then(|inner| inner.downcast_ref()).and_then(text);
    match text {
        Some(text) => io::Error::new(error.kind(), text),
        None => error,
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other errors keep their own message")]
fn text(error: &Error) -> Option<String> {
    let text = match error {
        Error::InvalidCertificate(CertificateError::Other(other)) => other.to_string(),
        // A CA that was recreated under its old name causes a bad signature.
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "the certificate of the other side is not signed by an authority that is trusted here"
            .to_owned(),
        Error::NoCertificatesPresented => "the other side presented no certificate".to_owned(),
        Error::InvalidMessage(_) => "the other side does not speak TLS".to_owned(),
        Error::AlertReceived(AlertDescription::UnknownCA) => {
            "the other side does not know the authority that signed this side's certificate"
                .to_owned()
        }
        Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::CertificateRequired
            | AlertDescription::DecryptError
            | AlertDescription::AccessDenied),
        ) => {
            format!("the other side rejected this side's certificate ({alert:?}); its log says why")
        }
        _ => return None,
    };
    Some(text)
}
