//! The `stint login` command for the replica on this host.
//!
//! Only the first host has a token, so the command line cannot log in by itself. The fingerprint comes from the
//! replica's files and never from its port, on which any local user could be listening.

use std::path::{Path, PathBuf};

use stint_console::print::shell_word;
use stint_server::config::{Config, Layers};
use stint_tls::{CA_FILE, Fingerprint};

/// Explains how to log in, if the caller can read the configuration of a local replica that uses TLS.
pub(crate) fn local_login_advice() -> Option<String> {
    let file = std::env::var_os("STINT_CONFIG")
        .map_or_else(|| "/etc/stint/stint.toml".into(), PathBuf::from);
    let config = Config::load(&Layers::new(&file, &[]).ok()?).ok()?;
    if config.peers.as_ref().is_some_and(|peers| peers.own_address().is_none()) {
        return None;
    }
    config.tls.client_ca.is_some().then(|| advice(&file, &config))
}

/// Explains how to log in to the replica that `file` configures.
pub(super) fn advice(file: &Path, config: &Config) -> String {
    let word = |path: &Path| shell_word(&path.to_string_lossy());
    let trust = if let (None, Some(ca)) = (&config.tls.managed, &config.tls.client_ca) {
        format!("--ca {}", word(ca))
    } else {
        let pem = stint_text::read(&config.data_dir.join(CA_FILE)).unwrap_or_default();
        let found = Fingerprint::of_first(&pem).map(|fingerprint| fingerprint.to_string());
        format!("--fingerprint {}", found.as_deref().unwrap_or("FINGERPRINT"))
    };
    let command = format!("stint login {} {trust}", shell_word(&config.member.client_address));
    let token = file.with_file_name("admin.token");
    if std::fs::File::open(&token).is_ok() {
        return format!(
            "to use `stint` on this host, log in:\n  {command} --token-file {}",
            word(&token)
        );
    }
    format!(
        "to use `stint` on this host, log in with a token from `stint token create`, or the one in \
         admin.token on the first host:\n  {command}"
    )
}
