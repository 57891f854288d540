//! Arguments of `stint cluster create`, `stint cluster join` and `stint worker join`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};

use super::{pair, path_parser};

/// The options that describe the new replica on this host.
#[derive(Debug, Args)]
pub struct Host {
    /// The configuration file to write.
    #[arg(long, env = "STINT_CONFIG", value_name = "FILE", value_parser = path_parser(), default_value = "/etc/stint/stint.toml")]
    pub config: PathBuf,
    /// The name or IP address at which the other hosts and clients reach this host [default: its IP address].
    #[arg(long, value_name = "HOST")]
    pub advertise: Option<String>,
    /// The replica's data directory [default: /var/lib/stint].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The port for clients and workers [default: 7400].
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    pub client_port: Option<u16>,
    /// The port for other replicas [default: 7500].
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    pub peer_port: Option<u16>,
    /// Accept a loopback address for --advertise, for a cluster that stays on this host.
    #[arg(long)]
    pub allow_loopback: bool,
    /// Set one configuration key, such as `--set worker.enabled=false`. deploy/stint.example.toml describes
    /// every key.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub set: Vec<(String, String)>,
    /// Succeed without changes if this host is already set up, for scripts that run at every start.
    #[arg(long)]
    pub if_needed: bool,
}

/// `stint cluster create`.
#[derive(Debug, Args)]
pub struct Create {
    #[command(flatten)]
    pub host: Host,
    /// The planned number of replicas, including this one. Each of the others gets an invitation.
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = value_parser!(u8).range(1..=9))]
    pub replicas: u8,
    /// The number of workers that can join with the worker invitation. With 0, no worker invitation is created.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    pub workers: u32,
    /// How long the invitations are valid, at most 168h.
    #[arg(long, value_name = "DURATION", value_parser = stint_declare::length, default_value = "1h")]
    pub expires_in: Duration,
    /// The file for the first admin token [default: admin.token beside the configuration].
    #[arg(long, value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
    /// Write the invitations and ca.pem to this directory, in place of printing them. Anyone who can read the
    /// directory can join.
    #[arg(long, value_name = "DIR")]
    pub invitations_dir: Option<PathBuf>,
    /// Start from the contents of a backup, as `stint restore` does.
    #[arg(long, value_name = "FILE")]
    pub from_backup: Option<PathBuf>,
    /// A copy of the previous cluster's authority.json, for a backup that lacks the authority or has an older one.
    #[arg(long, value_name = "FILE", requires = "from_backup")]
    pub authority: Option<PathBuf>,
    /// A file with the recovery key from `stint secret rotate-key`. It unlocks the stored secrets, and the
    /// authority that existing clients and workers trust.
    #[arg(long, value_name = "FILE", requires = "from_backup")]
    pub recovery_key_file: Option<PathBuf>,
}

/// `stint cluster join`.
#[derive(Debug, Args)]
pub struct Join {
    #[command(flatten)]
    pub invitation: InvitationSource,
    #[command(flatten)]
    pub host: Host,
}

/// The ways to pass an invitation.
#[derive(Debug, Args)]
pub struct InvitationSource {
    /// The invitation. Arguments are visible to other users of this host, so on a shared one the
    /// environment variable or --invitation-file is safer.
    #[arg(
        long,
        env = "STINT_INVITATION",
        hide_env_values = true,
        value_name = "INVITATION",
        required_unless_present_any = ["invitation_file", "text"]
    )]
    pub invitation: Option<String>,
    /// Read the invitation from this file, or from standard input with `-`.
    #[arg(long, value_name = "FILE")]
    pub invitation_file: Option<PathBuf>,
    /// The invitation, as with --invitation.
    #[arg(value_name = "INVITATION", conflicts_with = "invitation_file")]
    pub text: Option<String>,
}

/// The configuration file of the packaged worker units.
pub const WORKER_CONFIG: &str = "/etc/stint/worker.toml";

/// `stint worker join`.
#[derive(Debug, Args)]
#[command(mut_arg("invitation", |arg| arg.required_unless_present("secret_file")))]
pub struct JoinWorker {
    #[command(flatten)]
    pub invitation: InvitationSource,
    /// Join with the cluster's worker secret instead of an invitation. The worker then runs without the secret.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["invitation_file", "text"])]
    pub secret_file: Option<PathBuf>,
    /// The configuration file. It is written unless it exists.
    #[arg(long, env = "STINT_CONFIG", value_name = "FILE", value_parser = path_parser(), default_value = WORKER_CONFIG)]
    pub config: PathBuf,
    /// Directory for the worker's identity [default: /var/lib/stint-worker for root, otherwise
    /// ~/.local/state/stint-worker].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Set one key in the new configuration, such as `--set worker.labels.zone=eu`.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub set: Vec<(String, String)>,
    /// Move this host's worker to the invitation's cluster with the same ID, for example after a restore.
    #[arg(long)]
    pub keep_id: bool,
}
