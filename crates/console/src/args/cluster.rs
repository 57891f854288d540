//! Arguments of `stint cluster`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use stint_client::{Address, Timestamp};
use stint_core::WorkerId;

use super::setup::{Create, Join};
use super::{Layered, duration_text, selector};
use crate::local::parse_past_time;

/// `stint cluster ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a NEW cluster with TLS on this host, and print the commands for the other hosts.
    ///
    /// Generates the IDs, the certificate authority, the configuration and the first admin token. Start the
    /// replica afterwards. It is safe to repeat the command after an interruption.
    Create(Box<Create>),
    /// Show the replicas, the leader and replication lag. Exits with 1 if there is no leader.
    Status {
        /// Also exit with 1 if there is any warning.
        #[arg(long)]
        strict: bool,
    },
    /// Test failover: run canary jobs while you cause a fault, and report a verdict. Requires an admin token.
    ///
    /// The drill causes no fault itself, and removes its canaries afterwards. Ctrl-C ends it early with a report.
    /// It exits with 1 if a promise broke, no fault happened, too many calls failed, or the cluster did not recover.
    Drill(Box<Drill>),
    /// Show recent counts of submitted, finished and waiting jobs, in 30-second intervals.
    ///
    /// The responding replica keeps them in memory, so they reset when it restarts.
    Statistics {
        /// Since a time, such as 2026-03-04T05:06:07Z, or within a duration, such as 2h. The last 24h are
        /// kept.
        #[arg(long, value_name = "TIME", value_parser = parse_past_time, default_value = "10m")]
        since: Timestamp,
    },
    /// Create an invitation for one new replica. Requires an admin token.
    ///
    /// Only the invitation goes to standard output. Keep it secret: anyone who has it can join once.
    Invite {
        /// How long the invitation is valid, at most 168h.
        #[arg(long, alias = "expires", value_name = "DURATION", value_parser = duration_text, default_value = "1h")]
        expires_in: String,
    },
    /// List the invitations for replicas and workers that can still be used. Requires an admin token.
    Invitations,
    /// Revoke an invitation for a replica or for workers. Requires an admin token.
    ///
    /// Hosts that have already joined with it are not affected.
    RevokeInvitation {
        /// Invitation ID, from `stint cluster invitations`.
        id: String,
    },
    /// Print the CA certificates that clients pass with --ca, if the cluster manages its own certificates.
    Authority,
    /// Replace the CA of a cluster that manages its own certificates. Requires an admin token.
    ///
    /// Work continues meanwhile. The rotation takes a few seconds, and waits for replicas that are down.
    RotateAuthority {
        /// Wait until the rotation is complete, up to --timeout.
        #[arg(long)]
        wait: bool,
    },
    /// Return log time to the clocks, after they were ahead and have been corrected. Requires an admin token.
    ///
    /// Until then schedules stall, delayed jobs run at once and tokens do not expire. All data is kept, and no tick
    /// fires twice. Does nothing if log time is not ahead.
    ResetTime {
        /// Do not ask for confirmation on a terminal.
        #[arg(short, long)]
        yes: bool,
    },
    /// Join a NEW replica on this host to a running cluster. Start it afterwards with `stint serve`.
    ///
    /// Initializes the data directory, and writes the configuration if the cluster was made by `stint cluster
    /// create`. For other clusters, write it first. The replica starts as a learner and becomes a voter when it
    /// has caught up. It is safe to repeat the command after an interruption.
    Join(Box<Join>),
    /// Give the stopped replica or remote worker on this host the replicas' new addresses.
    ///
    /// When all addresses have changed, run it with the same arguments on every host, and start them. It needs no
    /// quorum, loses no data and can be repeated. It also updates a replica's configuration file. If only some
    /// replicas move, run it just on those: they announce their addresses to the rest.
    Readdress(Readdress),
    /// Remove a live or dead replica. Its ID is never reused. Requires an admin token.
    ///
    /// A live replica first finishes its jobs, for which the command waits up to --timeout. The removed replica
    /// logs the reason and exits.
    Remove {
        /// Replica ID (12 hexadecimal digits).
        id: String,
        /// Do not wait for its jobs, which run again elsewhere, or until another replica has its job output.
        #[arg(long)]
        force: bool,
    },
    /// Transfer leadership to a replica. Requires an admin token.
    TransferLeader {
        /// Replica ID (12 hexadecimal digits).
        id: String,
    },
}

/// `stint cluster drill`.
#[derive(Debug, Args)]
pub struct Drill {
    /// How long to run, up to 6h.
    #[arg(long = "for", value_name = "DURATION", value_parser = up_to_minutes::<360>, default_value = "5m")]
    pub length: Duration,
    /// Also write the report as one HTML file with a timeline.
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Run canaries only on the workers whose labels match, such as 'pool == batch'.
    #[arg(long = "where", value_name = "CONDITION", value_parser = selector)]
    pub selector: Option<String>,
    /// Run the canaries of each worker in one process, as for an action with `concurrency`.
    #[arg(long)]
    pub concurrency: bool,
    /// How long the long canaries run, up to 10m. To reveal overlaps, use about three times the workers' lease.
    #[arg(long, value_name = "DURATION", value_parser = up_to_minutes::<10>, default_value = "30s")]
    pub job_time: Duration,
    /// How long to wait for the first canary, and for the cluster and the last canaries at the end.
    #[arg(long, value_name = "DURATION", value_parser = up_to_minutes::<60>, default_value = "2m")]
    pub settle: Duration,
    /// Fail if calls stop working for longer than this.
    #[arg(long, value_name = "DURATION", value_parser = up_to_minutes::<360>, default_value = "10s")]
    pub max_outage: Duration,
    /// Fail if a larger share of first attempts fails or is slow, apart from the first 2 s of a fault.
    #[arg(long, value_name = "PERCENT", value_parser = percentage, default_value = "1%")]
    pub max_errors: f64,
    /// Receive the canaries' reports here [default: a free port of this host's address towards the cluster].
    #[arg(long, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The address at which workers reach --listen, if it is translated.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port, requires = "listen")]
    pub advertise: Option<(String, u16)>,
}

fn up_to_minutes<const MAX: u64>(text: &str) -> Result<Duration, String> {
    let length = stint_declare::length(text)?;
    let is_valid = (Duration::from_secs(1)..=Duration::from_mins(MAX)).contains(&length);
    if is_valid { Ok(length) } else { Err(format!("expected 1s to {MAX}m")) }
}

fn percentage(text: &str) -> Result<f64, &'static str> {
    let number = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
    number.filter(|it| (0.0..=100.0).contains(it)).ok_or("expected 0% to 100%, such as 0.5%")
}

fn host_and_port(text: &str) -> Result<(String, u16), &'static str> {
    const EXPECTED: &str = "expected HOST:PORT, such as 10.0.1.5:7600";
    let address = Address::parse(text).ok_or(EXPECTED)?;
    let host = address.host.trim_matches(['[', ']']);
    let is_valid = address.is_tls.is_none()
        && address.port != 0
        && !host.starts_with('-')
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    if is_valid { Ok((host.to_owned(), address.port)) } else { Err(EXPECTED) }
}

/// `stint cluster readdress`.
#[derive(Debug, Args)]
pub struct Readdress {
    #[command(flatten)]
    pub layered: Layered,
    /// A replica's ID and its new name or IP address. The ports stay. Without any, print the recorded hosts.
    #[arg(value_name = "ID=HOST", value_parser = new_host)]
    pub hosts: Vec<(WorkerId, String)>,
}

/// Parses `ID=HOST`. An IPv6 address gets brackets, so that a port can follow it.
fn new_host(text: &str) -> Result<(WorkerId, String), String> {
    const DNS_NAME_BYTES_MAX: usize = 253;
    let (id, host) =
        text.split_once('=').ok_or("expected ID=HOST, such as 00000000002a=10.0.1.5")?;
    let id: WorkerId = id.parse().map_err(|error| format!("{id}: {error}"))?;
    let is_name = host.len() <= DNS_NAME_BYTES_MAX
        && host.contains(|c: char| c.is_ascii_alphabetic())
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => {
            Err("other hosts cannot dial a wildcard address".to_owned())
        }
        Ok(IpAddr::V4(ip)) => Ok((id, ip.to_string())),
        Ok(IpAddr::V6(ip)) => Ok((id, format!("[{ip}]"))),
        Err(_) if is_name => Ok((id, host.to_owned())),
        Err(_) => Err("expected a name or IP address without a port".to_owned()),
    }
}
