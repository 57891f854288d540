//! The CA certificates that replica certificates are verified against.

use std::fs;
use std::path::Path;

use tonic::transport::{Certificate, ClientTlsConfig};

use crate::error::Error;

/// The CA certificates from one PEM file.
#[derive(Debug, Clone)]
pub(crate) struct Authority(Certificate);

impl Authority {
    pub(crate) fn read(file: &Path) -> Result<Self, Error> {
        let bad = |reason: String| Error::BadCertificate { file: file.to_owned(), reason };
        let bytes = fs::read(file).map_err(|error| {
            bad(format!("the CA certificate cannot be read: {error}; expected a PEM file"))
        })?;
        let text = stint_text::pem(&bytes)
            .map_err(|error| bad(format!("not a CA certificate in PEM format: {error}")))?;
        // A file without a certificate would trust nothing, and only fail on the first call.
        if !text.contains("-----BEGIN CERTIFICATE-----") {
            let reason = "the file contains no certificate; a CA certificate in PEM format \
                 starts with -----BEGIN CERTIFICATE-----";
            return Err(bad(reason.to_owned()));
        }
        let authority = Self(Certificate::from_pem(text));
        tonic::transport::Endpoint::from_static("https://localhost")
            .tls_config(authority.config())
            .map_err(|error| {
                bad(format!("not a CA certificate in PEM format: {}", describe(&error)))
            })?;
        Ok(authority)
    }

    /// Returns the TLS settings. A replica's certificate must match the host name used to reach it.
    pub(crate) fn config(&self) -> ClientTlsConfig {
        ClientTlsConfig::new().ca_certificate(self.0.clone())
    }

    #[cfg(test)]
    pub(crate) fn empty() -> Self {
        Self(Certificate::from_pem(""))
    }
}

/// Returns the innermost cause of an error, which is the most specific.
pub(crate) fn describe(error: &dyn std::error::Error) -> String {
    let mut innermost = error;
    while let Some(cause) = innermost.source() {
        innermost = cause;
    }
    innermost.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_a_file_without_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("ca.pem");
        let error = |file: &Path| Authority::read(file).unwrap_err().to_string();
        assert!(error(&file).contains("cannot be read"), "{}", error(&file));
        for text in ["", "nothing", "-----BEGIN CERTIFICATE-----\n???\n"] {
            fs::write(&file, text).unwrap();
            let error = error(&file);
            assert!(error.starts_with(&file.display().to_string()), "{error}");
            assert!(error.contains("PEM"), "{error}");
        }
    }
}
