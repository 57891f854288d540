//! The configured secrets that a replica accepts on its client port.

use stint_dispatch::SecretFiles;
use stint_program::usage::Usage;
use stint_tls::SharedSecret;

use crate::config::Config;

/// The secrets for the workers' service and for the gateway.
pub struct ClientSecrets {
    pub(crate) files: SecretFiles,
    pub(crate) metrics_token: Option<SharedSecret>,
}

impl ClientSecrets {
    /// Reads the files, and checks that no secret gives the rights of another.
    pub fn load(config: &Config) -> Result<Self, Usage> {
        let peers = config.peers.as_ref();
        let admin = peers.and_then(|peers| peers.admin_token_file.clone());
        let files = SecretFiles { worker: config.worker_secret_file.clone(), admin };
        let mut loaded: Vec<(&str, SharedSecret)> = Vec::new();
        for (key, file) in [
            ("secret_file", peers.map(|peers| &peers.secret_file)),
            ("admin_token_file", files.admin.as_ref()),
            ("worker_secret_file", files.worker.as_ref()),
            ("metrics_token_file", config.metrics_token_file.as_ref()),
        ] {
            let Some(file) = file else { continue };
            let secret = SharedSecret::read(file)
                .map_err(|error| Usage(format!("cluster.{key}: {error}")))?;
            if let Some((other, _)) = loaded.iter().find(|(_, other)| other.overlaps(&secret)) {
                return Err(Usage(format!(
                    "cluster.{key} has the same secret as cluster.{other}; generate another with: openssl rand -hex 32"
                )));
            }
            loaded.push((key, secret));
        }
        let metrics = loaded.into_iter().find(|(key, _)| *key == "metrics_token_file");
        Ok(Self { files, metrics_token: metrics.map(|(_, token)| token) })
    }
}
