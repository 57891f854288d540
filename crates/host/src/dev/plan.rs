//! The directories, ports and actions of a `stint dev` cluster.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use stint_console::args::Dev;
use stint_console::usage::ConfigError;
use stint_worker::Action;
use tempfile::TempDir;

use super::replica::Replica;

/// The number of replicas: the fewest that survive the loss of one.
const REPLICA_COUNT: u16 = 3;

/// The default actions, which demonstrate output, capacity and failure.
const DEMO_ACTIONS: &str = r#"# Counts to N, one line per second. N is passed as STINT_PARAM_N; {{ and }} are literal braces.
[actions.count]
command = ["sh", "-c", 'for i in $(seq "${{STINT_PARAM_N:-10}}"); do echo "$i"; sleep 1; done']

# Two actions for trying out capacity: stint job submit scan --capacity scan=1
[actions.scan]
command = ["sh", "-c", 'echo "scanning"; sleep 5; echo "nothing found"']
stop_timeout = "2s"

[actions.scanCheck]
command = ["sh", "-c", 'echo "checking"; sleep 2; echo "checked"']

# Fails two times out of three. Try: stint job submit flaky --retries 5
[actions.flaky]
command = ["sh", "-c", 'echo "attempt under lease $STINT_LEASE"; [ $(($$ % 3)) -eq 0 ]']
backoff = "1s"
"#;

/// Everything that is decided before the replicas start.
pub(super) struct Plan {
    dir: PathBuf,
    temporary: Option<TempDir>,
    pub(super) layouts: Vec<ReplicaLayout>,
    /// The value of `--apply`.
    pub(super) jobs_file: Option<PathBuf>,
    /// The value of `--actions`.
    pub(super) actions_file: Option<PathBuf>,
    secrets_dir: Option<PathBuf>,
    pub(super) capacity: BTreeMap<String, u64>,
    lease_ttl: Duration,
    pub(super) has_default_ports: bool,
    /// Whether the client ports listen on all addresses.
    pub(super) is_exposed: bool,
}

/// The ports and paths of one replica.
#[derive(Debug, Clone)]
pub(super) struct ReplicaLayout {
    pub(super) id: String,
    pub(super) client_port: u16,
    pub(super) peer_port: u16,
    pub(super) config: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) log: PathBuf,
    /// Whether its peers reach it through the relay of a drill.
    is_relayed: bool,
}

impl Plan {
    pub(super) fn new(args: &Dev) -> anyhow::Result<Self> {
        let actions_file = args.actions.as_deref().map(absolute).transpose()?;
        if let Some(file) = &args.actions {
            stint_server::config::read_actions(file)?;
        }
        args.apply.as_deref().map(stint_cli::check_apply_path).transpose()?;
        let (client_ports, peer_ports) = (ports(args.client_port)?, ports(args.peer_port)?);
        if client_ports.iter().any(|port| peer_ports.contains(port)) {
            bail!(
                "--client-port and --peer-port overlap: each is the first of {REPLICA_COUNT} \
                 consecutive ports"
            );
        }
        let (dir, temporary) = if let Some(dir) = &args.data_dir {
            (absolute(dir)?, None)
        } else {
            let dir = temporary_dir()?;
            (dir.path().to_owned(), Some(dir))
        };
        let layout = |(n, (client_port, peer_port)): (u16, (u16, u16))| {
            let id = format!("{n:012x}");
            ReplicaLayout {
                config: dir.join(format!("{id}.toml")),
                data_dir: dir.join(&id),
                log: dir.join(format!("{id}.log")),
                is_relayed: args.drill,
                id,
                client_port,
                peer_port,
            }
        };
        let layouts = (1..).zip(client_ports.into_iter().zip(peer_ports)).map(layout).collect();
        Ok(Self {
            dir,
            temporary,
            layouts,
            jobs_file: args.apply.clone(),
            actions_file,
            secrets_dir: args.secrets_dir.as_deref().map(absolute).transpose()?,
            capacity: args.capacity.iter().cloned().collect(),
            lease_ttl: args.lease_ttl,
            has_default_ports: args.client_port == 7401,
            is_exposed: args.expose,
        })
    }

    pub(super) fn count(&self) -> usize {
        self.layouts.len()
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Prevents the removal of a temporary directory.
    pub(super) fn keep(&mut self) {
        drop(self.temporary.take().map(TempDir::keep));
    }

    pub(super) fn is_kept(&self) -> bool {
        self.temporary.is_none()
    }

    /// Returns whether the workers get the demo actions, whose names could collide with the user's.
    pub(super) fn has_demo_actions(&self) -> bool {
        self.actions_file.is_none() && self.jobs_file.is_none()
    }

    /// Returns the replicas' client addresses.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.layouts.iter().map(ReplicaLayout::client_address).collect()
    }

    /// Returns the address on which a replica listens for clients.
    pub(super) fn listen_address(&self, layout: &ReplicaLayout) -> String {
        let host = if self.is_exposed { "0.0.0.0" } else { "127.0.0.1" };
        format!("{host}:{}", layout.client_port)
    }

    /// Starts all replicas. If one fails to start, the others are dropped and stop.
    pub(super) fn spawn_all(&self) -> anyhow::Result<Vec<Replica>> {
        self.layouts.iter().map(Replica::spawn).collect()
    }

    /// Reads the actions file again. Returns `None` if there is none.
    pub(super) fn actions(&self) -> Result<Option<BTreeMap<String, Action>>, ConfigError> {
        self.actions_file.as_deref().map(stint_server::config::read_actions).transpose()
    }

    /// Returns the FIFO that a manually restarted replica uses as standard input, so that it exits with this
    /// process.
    pub(super) fn fifo_path(&self) -> PathBuf {
        self.dir.join("line")
    }

    /// Creates and opens the FIFO. Keep it open for as long as the cluster should run.
    pub(super) fn open_fifo(&self) -> anyhow::Result<File> {
        let fifo = self.fifo_path();
        let open = || {
            match std::fs::remove_file(&fifo) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
            mknodat(CWD, &fifo, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
            // Open for reading too, or the call would block until there is a reader.
            File::options().read(true).write(true).open(&fifo)
        };
        open().with_context(|| format!("cannot create {}", fifo.display()))
    }

    /// Generates one replica's configuration.
    pub(super) fn config(&self, layout: &ReplicaLayout, cluster: [u8; 16]) -> String {
        let mut text = format!(
            "# Generated by `stint dev` and overwritten on each start.\n\n\
             [replica]\nid = \"{}\"\ndata_dir = {}\nclient_address = \"{}\"\n\
             peer_address = \"{}\"\ninsecure_open = true\ninsecure_plain_text = {}\n\n\
             [cluster]\nid = \"{}\"\n\n",
            layout.id,
            quoted(&layout.data_dir.to_string_lossy()),
            self.listen_address(layout),
            layout.peer_address(),
            self.is_exposed,
            hex::encode(cluster),
        );
        let mut add = |part: std::fmt::Arguments<'_>| {
            text.write_fmt(part).expect("writing to a String cannot fail");
        };
        for member in &self.layouts {
            add(format_args!(
                "[[cluster.members]]\nid = \"{}\"\nclient_address = \"{}\"\n\
                 peer_address = \"{}\"\n\n",
                member.id,
                member.client_address(),
                member.advertised_peer_address()
            ));
        }
        let ttl = self.lease_ttl.as_millis();
        add(format_args!(
            "[worker]\nlease_ttl = \"{ttl}ms\"\ndrain_limit = \"2s\"\ndeclared_actions = true\n"
        ));
        // All replicas stop together, so no majority would be left to record the results of jobs.
        add(format_args!("finish_limit = \"0s\"\n"));
        // The jobs are the developer's own.
        add(format_args!("require_isolation = false\npass_environment = [\"PATH\"]\n"));
        if let Ok(cores) = std::thread::available_parallelism() {
            add(format_args!("cores = {}\n", cores.get().div_ceil(self.layouts.len())));
        }
        if let Some(file) = &self.actions_file {
            add(format_args!("actions_file = {}\n", quoted(&file.to_string_lossy())));
        }
        if let Some(dir) = &self.secrets_dir {
            add(format_args!("secrets_dir = {}\n", quoted(&dir.to_string_lossy())));
        }
        add(format_args!("\n[worker.capacity]\n"));
        for (name, amount) in &self.capacity {
            add(format_args!("{} = {amount}\n", quoted(name)));
        }
        if self.has_demo_actions() {
            add(format_args!("\n{DEMO_ACTIONS}"));
        }
        text
    }
}

impl ReplicaLayout {
    /// Returns whether any process is using this replica's data directory.
    pub(super) fn is_in_use(&self) -> bool {
        stint_storage::is_in_use(&self.data_dir)
    }

    pub(super) fn client_address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    pub(super) fn advertised_peer_address(&self) -> String {
        if self.is_relayed { format!("127.0.0.2:{}", self.peer_port) } else { self.peer_address() }
    }

    pub(super) fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.peer_port)
    }
}

fn ports(first: u16) -> anyhow::Result<Vec<u16>> {
    let ports: Option<Vec<_>> = (0..REPLICA_COUNT).map(|i| first.checked_add(i)).collect();
    match ports {
        Some(ports) if first > 0 => Ok(ports),
        _ => {
            bail!("invalid port {first}: it must be the first of {REPLICA_COUNT} consecutive ports")
        }
    }
}

/// Creates the directory of a temporary cluster. It avoids `/tmp`, where Landlock would then allow jobs no new files.
fn temporary_dir() -> anyhow::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("stint-dev-");
    let parent = std::env::var_os("TMPDIR").unwrap_or_else(|| "/var/tmp".into());
    let created = builder.tempdir_in(parent).or_else(|_| builder.tempdir());
    created.context("cannot create a temporary directory")
}

/// Makes a path absolute, because a replica can be restarted from any directory.
fn absolute(dir: &Path) -> anyhow::Result<PathBuf> {
    std::path::absolute(dir).with_context(|| format!("invalid path {}", dir.display()))
}

/// Formats a TOML string.
fn quoted(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use stint_server::config::Config;

    pub(in crate::dev) fn plan(dir: &Path) -> Plan {
        Plan::new(&Dev {
            data_dir: Some(dir.to_owned()),
            client_port: 7401,
            peer_port: 7501,
            expose: false,
            drill: false,
            report: None,
            apply: None,
            actions: None,
            secrets_dir: None,
            capacity: vec![("scan".into(), 1), ("scan.check".into(), 2)],
            lease_ttl: Duration::from_millis(1_500),
        })
        .unwrap()
    }

    #[test]
    fn generated_configurations_are_valid() {
        let dir = tempfile::tempdir().unwrap();
        let plan = plan(&dir.path().join("with \"quotes\""));
        std::fs::create_dir(plan.dir()).unwrap();
        for layout in &plan.layouts {
            std::fs::write(&layout.config, plan.config(layout, [7; 16])).unwrap();
            let config = Config::of_file(&layout.config).unwrap();
            assert_eq!(config.id.to_string(), layout.id);
            assert_eq!(config.cluster, [7; 16]);
            assert_eq!(config.data_dir, layout.data_dir);
            assert_eq!(config.client_address.port(), layout.client_port);
            assert!(config.client_address.ip().is_loopback());
            assert_eq!(config.initial_members.len(), 3);
            let cores = std::thread::available_parallelism().unwrap().get();
            assert_eq!(config.worker.unwrap().cores.unwrap().get(), cores.div_ceil(3));
        }
    }

    #[test]
    fn invalid_or_overlapping_ports_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        for (client_port, peer_port) in [(65_534, 7501), (0, 7501), (7401, 7403), (7403, 7401)] {
            let args = Dev {
                data_dir: Some(dir.path().to_owned()),
                client_port,
                peer_port,
                expose: false,
                drill: false,
                report: None,
                apply: None,
                actions: None,
                secrets_dir: None,
                capacity: Vec::new(),
                lease_ttl: Duration::from_secs(5),
            };
            assert!(Plan::new(&args).is_err(), "{client_port} {peer_port}");
        }
    }
}
