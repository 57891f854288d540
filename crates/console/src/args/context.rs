//! Arguments of `stint login`, `stint sso` and `stint context`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use stint_tls::Fingerprint;

/// `stint login`.
#[derive(Debug, Args)]
pub struct Login {
    /// Replica addresses, separated by commas. If they are the ones that replicas advertise, the other replicas
    /// are saved too [default: those of the context that --name gives, or of the current one].
    #[arg(value_name = "HOST:PORT", value_delimiter = ',')]
    pub replicas: Vec<String>,
    /// Fetch the cluster's CA and verify it against this fingerprint, instead of --ca. `stint cluster
    /// authority` prints it, and invitations end with it.
    #[arg(long, value_name = "sha256:HEX")]
    pub fingerprint: Option<Fingerprint>,
    /// Fetch the cluster's CA and verify it with a copy of the replicas' `cluster.admin_token_file` or
    /// `cluster.worker_secret_file`, instead of --ca.
    #[arg(long, value_name = "FILE", conflicts_with = "fingerprint")]
    pub secret_file: Option<PathBuf>,
    /// The name of the context. An existing one is replaced [default: the first host].
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub name: Option<String>,
    /// Use single sign-on, even without a terminal or if `STINT_TOKEN` is set.
    #[arg(long)]
    pub sso: bool,
}

/// `stint sso ...`.
#[derive(Debug, Subcommand)]
pub enum SsoCommand {
    /// Sign in once, and show the claims that arrived and the rules that matched.
    ///
    /// It needs no token and creates none. The exit code is 1 if the sign-in would be refused.
    Check,
}

/// `stint context ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the saved contexts. Tokens are not shown.
    List,
    /// Switch to a saved context, so that later commands call its cluster.
    Use {
        /// The name of the context.
        name: String,
    },
    /// Replace the addresses of a context that reaches no replica any more. Its token and CA stay.
    Readdress {
        /// The name of the context.
        name: String,
        /// New replica addresses, separated by commas. Later commands add the other replicas.
        #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
        replicas: Vec<String>,
    },
    /// Clear the current context, so that commands go to the local default addresses again.
    Unset,
    /// Delete a context from this host. Its token stays valid until `stint token revoke`.
    Delete {
        /// The name of the context.
        name: String,
    },
}

/// Validates a context name, which also names a file.
pub fn name(text: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let starts_alphanumeric = text.starts_with(|c: char| c.is_ascii_alphanumeric());
    if starts_alphanumeric
        && text.chars().all(is_allowed)
        && text.len() <= stint_core::limits::NAME_BYTES_MAX
    {
        return Ok(text.to_owned());
    }
    Err("expected a short name of letters, digits and . _ -, which starts with a letter or digit"
        .to_owned())
}
