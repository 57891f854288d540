//! The CA certificates that replica certificates are verified against.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use stint_tls::Trust;
use tonic::transport::{ClientTlsConfig, Endpoint};

use crate::error::Error;

/// The CA certificates from one PEM file.
#[derive(Debug, Clone)]
pub(crate) struct Authority(Arc<Trust>);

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
        let trust = Trust::from_pem(&text)
            .map_err(|error| bad(format!("not a CA certificate in PEM format: {error}")))?;
        Ok(Self(Arc::new(trust)))
    }

    /// Enables TLS. A replica's certificate must match the host name used to reach it.
    pub(crate) fn secure(&self, endpoint: Endpoint) -> Result<Endpoint, tonic::transport::Error> {
        endpoint.tls_config_with_verifier(ClientTlsConfig::new(), Arc::<Trust>::clone(&self.0))
    }

    #[cfg(test)]
    pub(crate) fn empty() -> Self {
        Self(Arc::new(Trust::from_pem("").unwrap()))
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
