//! Runs jobs in containers on the real engine that `DOCKER_HOST` names, and tests their fencing, termination,
//! limits and pulls. `DOCKER_HOST=$(tests/external/tools/docker-engine start DIRECTORY)` starts an engine.
//!
//! Needs root and Debian's `docker.io`, `docker-registry` and `busybox-static`.

#![cfg(all_tests)]

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{Cluster, Options, wait_for};

mod fenced;
mod host_login;
mod outage;
mod pulled;
mod resources;
mod runs;
mod secrets;
mod teams;
mod workspace;

/// Builds the image `$1` from busybox and `flock` with its libraries.
const IMPORT: &str = r#"
root=$(mktemp -d); trap 'rm -r "$root"' EXIT; chmod 755 "$root"; cd "$root"
cp --parents /bin/busybox /usr/bin/flock $(ldd /usr/bin/flock | grep -o '/[^ ]*') .
for name in $(bin/busybox --list); do [ -e "bin/$name" ] || ln -s busybox "bin/$name"; done
tar c . | docker import -c 'ENV PATH=/usr/bin:/bin' -c 'ENTRYPOINT ["echo"]' -c 'CMD ["of the image"]' - "$1"
"#;

/// A container engine and an image that only this test uses.
pub(crate) struct Engine {
    pub(crate) socket: String,
    image: &'static str,
}

impl Engine {
    pub(crate) fn shared(image: &'static str) -> Self {
        let host = std::env::var("DOCKER_HOST");
        Self::at(
            &host.expect("DOCKER_HOST=$(tests/external/tools/docker-engine start DIRECTORY)"),
            image,
        )
    }

    fn at(host: &str, image: &'static str) -> Self {
        let socket = host.strip_prefix("unix://").expect("not a unix socket").to_owned();
        let engine = Self { socket, image };
        engine.shell(IMPORT);
        engine
    }

    /// Runs a script against this engine, with the image as `$1`, and returns its stdout.
    fn shell(&self, script: &str) -> String {
        let host = format!("unix://{}", self.socket);
        stdout_of(
            Command::new("sh").args(["-ec", script, "-", self.image]).env("DOCKER_HOST", host),
        )
    }

    /// Starts a cluster whose workers use this engine and may mount `dir`.
    /// Substitutes `$IMAGE` and `$DIR` in the actions.
    fn cluster(&self, dir: &Path, options: &Options) -> Cluster {
        let (socket, dir) = (&self.socket, dir.to_str().expect("invalid path"));
        let worker = format!(
            "secrets_dir = 'secrets'\ndeclared_actions = true\nfinish_limit = '0s'\n\
             containers = {{ socket = '{socket}', volumes = ['{dir}'], networks = ['bridge'] }}"
        );
        let actions = options.actions.replace("$IMAGE", self.image).replace("$DIR", dir);
        let cluster = Cluster::start(&Options {
            worker: worker.leak(),
            actions: actions.leak(),
            ..options.clone()
        });
        cluster.wait_for_newest_level();
        cluster
    }

    /// Lists the containers of this image, including stopped ones.
    fn containers(&self) -> String {
        self.shell(r#"docker ps --all --filter "ancestor=$1" --format '{{.Names}} {{.Status}}'"#)
    }

    fn wait_until_empty(&self) {
        wait_for("all containers to be removed", || {
            let remaining = self.containers();
            if remaining.is_empty() { Ok(()) } else { Err(remaining) }
        });
    }
}

fn write_secret(cluster: &Cluster, name: &str, value: &str) {
    let dir = cluster.dir().join("secrets");
    fs::create_dir_all(&dir).and_then(|()| fs::write(dir.join(name), value)).expect("I/O error");
}

fn stdout_of(command: &mut Command) -> String {
    let output = command.output().expect("spawn failed");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
