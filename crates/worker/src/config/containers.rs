//! The operator's policy for containers. Mounting an arbitrary path amounts to root on the host, so anything
//! that is not listed is denied.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::thread::CapabilitySet;
use stint_declare::{Action, Container, Cpus, MountOptions, Volume};
use stint_guardian::engine;

use crate::host::service;
use crate::limits::{CLEANUP_INTERVAL, KEEP_IMAGES_DEFAULT};

mod resources;

pub(crate) use resources::Resources;

/// The container settings of a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Containers {
    /// The Docker or Podman socket. Containers are disabled if it is not set.
    pub socket: Option<PathBuf>,
    /// The host paths and named volumes that may be mounted. The suffix `:ro` makes a path and everything
    /// below it read-only, and `:z` or `:Z` allows that label.
    pub volumes: Vec<String>,
    /// The networks that a container may join.
    pub networks: Vec<String>,
    /// How long an unused image that the worker has pulled is kept.
    pub keep_images: Duration,
    /// Whether a container may run only if the kernel kills it when its guardian dies. `None` requires this
    /// only if the worker has `CAP_SYS_PTRACE`.
    pub require_fencing: Option<bool>,
    /// Whether pulls without `credentials` use the host's `docker login` and credential helpers.
    pub host_credentials: bool,
    /// By team, the repositories that it may pull with those, including the ones below them.
    pub team_images: BTreeMap<String, Vec<String>>,
    /// The largest `cpus`, which also applies to containers without it.
    pub cpus_max: Option<Cpus>,
    /// The largest `shm_size`.
    pub shm_bytes_max: Option<u64>,
    /// The GPUs that containers may use, by index, UUID or CDI name.
    pub gpus: Vec<String>,
    /// Whether the engine labels the files that the worker mounts from its data directory.
    pub selinux: bool,
}

impl Default for Containers {
    fn default() -> Self {
        Self {
            socket: None,
            volumes: Vec::new(),
            networks: Vec::new(),
            keep_images: KEEP_IMAGES_DEFAULT,
            require_fencing: None,
            host_credentials: false,
            team_images: BTreeMap::new(),
            cpus_max: None,
            shm_bytes_max: None,
            gpus: Vec::new(),
            selinux: false,
        }
    }
}

impl Containers {
    /// Detects the engine behind the socket: `docker` or `podman`. Blocks.
    pub fn engine(&self) -> Option<String> {
        let socket = self.socket.as_ref()?;
        // Ping instead of asking for the version, which takes Podman seconds.
        let is_podman =
            || matches!(engine::send_request(socket, "GET /libpod/_ping"), Ok((200, _)));
        let why = match engine::send_request(socket, "GET /_ping") {
            Ok((200, _)) if is_podman() => return Some("podman".to_owned()),
            Ok((200, _)) => return Some("docker".to_owned()),
            Ok((status, _)) => format!("status {status}"),
            Err(error) => error.to_string(),
        };
        tracing::warn!(socket = %socket.display(), why, "the container engine does not respond");
        None
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// The invalid key, and the reason.
    pub fn check(&self) -> Result<(), String> {
        if let Some(socket) = self.socket.as_ref().filter(|socket| !socket.is_absolute()) {
            return Err(format!(
                "worker.containers.socket: \"{}\" is not an absolute path like \"/run/docker.sock\"",
                socket.display()
            ));
        }
        if self.keep_images < CLEANUP_INTERVAL {
            return Err(
                "worker.containers.keep_images: must be at least 1h, the interval between \
                        image cleanups"
                    .to_owned(),
            );
        }
        if !self.host_credentials && !self.team_images.is_empty() {
            return Err("worker.containers.team_images: needs host_credentials = true".to_owned());
        }
        let is_invalid = |name: &&String| {
            name.is_empty() || name.contains(['*', ' ', ',']) || name.contains("//")
        };
        if let Some(name) = self.team_images.values().flatten().find(is_invalid) {
            return Err(format!(
                "worker.containers.team_images: {name:?} is not a repository: write it like \
                 \"registry.example.org/team\", which includes those below it"
            ));
        }
        if let Some(name) = self.gpus.iter().find(is_invalid) {
            return Err(format!(
                "worker.containers.gpus: {name:?} is not a GPU: write it like \"0\" or \"nvidia.com/gpu=0\""
            ));
        }
        for allowed in &self.volumes {
            let (source, _) = parse_entry(allowed);
            if source.contains(':') || Volume::try_from(format!("{source}:/target")).is_err() {
                return Err(format!(
                    "worker.containers.volumes: {allowed:?} is neither an absolute path nor the name \
                     of a volume: write it like \"/srv/data\", \"/srv/data:ro\" or \"cache\""
                ));
            }
        }
        Ok(())
    }

    /// Checks that the worker can run a declared action, so that it does not fail jobs that other workers
    /// could run.
    pub(crate) fn check_available(&self, action: &Action) -> Result<(), String> {
        let Some(container) = &action.container else { return Ok(()) };
        self.socket()?;
        self.resources(container).map(drop)
    }

    /// Returns whether an action of this team, or of none, pulls the image with the host's credentials.
    pub(crate) fn lends_credentials(&self, team: Option<&str>, image: &str) -> bool {
        let contains_image = |repository: &String| {
            let repository = repository.trim_end_matches('/');
            // After a registry's name, a colon starts a port and not a tag.
            image.strip_prefix(repository).is_some_and(|rest| {
                rest.is_empty()
                    || rest.starts_with('/')
                    || rest.starts_with([':', '@']) && !rest.contains('/')
            })
        };
        self.host_credentials
            && team.is_none_or(|team| {
                self.team_images.get(team).is_some_and(|all| all.iter().any(contains_image))
            })
    }

    /// Removes the containers that the stopped worker with this data directory has left running.
    ///
    /// # Errors
    /// The first failure to read the run records or to remove a container. All containers are tried.
    pub fn remove_leftovers(data_dir: &Path) -> std::io::Result<()> {
        crate::host::orphans::remove_containers(data_dir)
    }

    /// Returns whether a job fails if the guardian cannot trace the container.
    pub(crate) fn requires_fencing(&self) -> bool {
        self.require_fencing.unwrap_or_else(can_fence)
    }

    /// Warns if the engine is outside this worker's PID namespace. Blocks, and must be called within a runtime.
    pub(crate) fn fencing_warning(&self) -> Option<String> {
        if self.require_fencing == Some(false) {
            return None;
        }
        let stream = UnixStream::connect(self.socket.as_ref()?).ok()?;
        stream.set_nonblocking(true).ok()?;
        let engine = tokio::net::UnixStream::from_std(stream).ok()?.peer_cred().ok()?;
        (engine.pid() == Some(0)).then(|| {
            "containers cannot be fenced, because this worker cannot see the engine's processes: share the \
             engine's PID namespace, or set worker.containers.require_fencing = false"
                .to_owned()
        })
    }

    /// Returns whether a job's program starts only after the guardian has traced its container.
    pub(crate) fn fences_before_start(&self) -> bool {
        self.require_fencing == Some(true)
    }

    fn socket(&self) -> Result<PathBuf, String> {
        if self.socket.is_some() && self.require_fencing == Some(true) && !can_fence() {
            return Err(service::with_sandbox(
                "require_fencing is set, and this worker cannot fence containers \
                 without CAP_SYS_PTRACE; use a worker that runs as root, such as stint-host-worker"
                    .to_owned(),
            ));
        }
        let disabled =
            "this worker runs no containers: set worker.containers.socket in its configuration";
        self.socket.clone().ok_or_else(|| disabled.to_owned())
    }

    /// Checks a container against the policy, and returns the engine's socket and the resolved volumes. Reads
    /// the disk.
    pub(crate) fn admit(&self, container: &Container) -> Result<(PathBuf, Vec<Volume>), String> {
        let socket = self.socket()?;
        if let Some(name) = container.network.as_ref().filter(|name| !self.networks.contains(name))
        {
            return Err(format!(
                "the network \"{name}\" is not allowed on this worker: add it to \
                 worker.containers.networks"
            ));
        }
        let volumes = container.volumes.iter().map(|volume| self.admit_volume(volume));
        Ok((socket, volumes.collect::<Result<_, _>>()?))
    }

    fn admit_volume(&self, volume: &Volume) -> Result<Volume, String> {
        let declared_source = &volume.source;
        let source = resolve(declared_source)
            .map_err(|error| format!("the volume {declared_source}: {error}"))?;
        let allowed = self.volumes.iter().map(|allowed| parse_entry(allowed));
        let ancestors: Vec<_> = allowed
            .filter_map(|(root, options)| Some((resolve(root).ok()?, options)))
            .filter(|(root, _)| source.starts_with(root))
            .collect();
        let shown = source.to_string_lossy().into_owned();
        let refused = |why: &str| Err(format!("the volume {shown} {why}"));
        if ancestors.is_empty() {
            return refused("is not allowed on this worker: add it to worker.containers.volumes");
        }
        if !volume.options.is_read_only && ancestors.iter().all(|(_, it)| it.is_read_only) {
            return refused("is read-only on this worker: mount it with \":ro\"");
        }
        // A new label can lock the host's own services out of the files, even if the mount is read-only.
        if let Some(label) = volume.options.label
            && ancestors.iter().all(|(_, it)| it.label != Some(label))
        {
            return refused(&format!(
                "may not be relabeled on this worker: add the option {label} to it in worker.containers.volumes"
            ));
        }
        // The engine resolves the path again, and by then another container may have replaced it with a
        // symlink.
        if let Some((root, _)) =
            ancestors.iter().find(|(root, it)| !it.is_read_only && *root != source)
        {
            return refused(&format!(
                "is inside {}, where another container could replace it with a symlink: mount that whole \
                 directory, or list its subdirectories instead in worker.containers.volumes",
                root.display()
            ));
        }
        Ok(Volume { source: shown, ..volume.clone() })
    }
}

/// Returns whether guardians can trace a container's init, which runs with different privileges.
fn can_fence() -> bool {
    service::is_capable(CapabilitySet::SYS_PTRACE)
}

/// Splits an allowlist entry into its source and its options.
fn parse_entry(allowed: &str) -> (&str, MountOptions) {
    let parts = allowed.split_once(':');
    parts
        .and_then(|(source, options)| Some((source, MountOptions::parse(options)?)))
        .unwrap_or((allowed, MountOptions::default()))
}

/// Resolves symlinks in a path. A volume name is returned unchanged.
fn resolve(source: &str) -> std::io::Result<PathBuf> {
    let path = Path::new(source);
    if path.is_absolute() { path.canonicalize() } else { Ok(path.to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn teams_get_host_credentials_only_for_their_images() {
        let repositories = ["r.example/amber", "own.example/"].map(str::to_owned).into();
        let team_images = [("amber".to_owned(), repositories)].into();
        let containers =
            Containers { host_credentials: true, team_images, ..Containers::default() };
        for (team, image, expected) in [
            (None, "r.example/cobalt", true),
            (Some("amber"), "r.example/amber:1", true),
            (Some("amber"), "r.example/amber/app", true),
            (Some("amber"), "own.example/app", true),
            (Some("amber"), "r.example/amber-2/app", false),
            (Some("amber"), "own.example:5000/app", false),
            (Some("cobalt"), "r.example/amber/app", false),
        ] {
            assert_eq!(containers.lends_credentials(team, image), expected, "{team:?} {image}");
            assert!(!Containers::default().lends_credentials(team, image));
        }
    }

    #[test]
    fn only_listed_volumes_are_mounted() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["rw/sub", "ro/sub", "rw-other"] {
            std::fs::create_dir_all(dir.path().join(name)).unwrap();
        }
        std::os::unix::fs::symlink("../rw-other", dir.path().join("ro/link")).unwrap();
        let full = |text: &str| text.replace('~', dir.path().to_str().unwrap());
        let volumes = ["~/rw:z", "~/ro:ro", "cache"].map(full).into();
        let containers = Containers { volumes, ..Containers::default() };
        assert_eq!(containers.check(), Ok(()));
        for (volume, expected) in [
            ("~/rw:/a", "mounted"),
            ("~/ro/sub:/a:ro", "mounted"),
            ("~/rw:/a:ro,z", "mounted"),
            ("~/rw:/a:Z", "may not be relabeled"),
            ("~/ro:/a:ro,z", "may not be relabeled"),
            ("cache:/a", "mounted"),
            ("cache2:/a", "not allowed"),
            ("~/rw-other:/a", "not allowed"),
            ("~/ro/link:/a:ro", "not allowed"),
            ("~/ro:/a", "is read-only"),
            ("~/rw/sub:/a:ro", "replace it with a symlink"),
            ("~/ro/none:/a:ro", "No such file"),
        ] {
            let found = containers.admit_volume(&Volume::try_from(full(volume)).unwrap());
            let found = found.err().unwrap_or("mounted".to_owned());
            assert!(found.contains(expected), "{volume}: {found}");
        }
    }
}
