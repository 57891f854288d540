//! Image pulls. The test runs its own registry on loopback and its own engine, whose disk can fill up and
//! which can hang.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::SystemTime;

use rustix::process::Signal;

use super::{Engine, stdout_of};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::integration::actions::scripts::run;
use crate::support::guardians::signal;
use crate::support::{Options, wait_for};

const ENGINE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/external/tools/docker-engine");

/// The user `me` with the password `open:sesame`.
const USERS: &str = "me:$2b$04$Vfzg3qlucIW..GSj8znAheztagQsLSOS0fqYsosZXJHwUTYWcNr6O";

const REGISTRY: &str = "
version: 0.1
storage: { inmemory: {} }
http: { addr: '127.0.0.1:5000' }
auth: { htpasswd: { realm: test, path: users } }
";

const PUSH: &str = r#"
DOCKER_CONFIG=$(mktemp -d); export DOCKER_CONFIG; trap 'rm -r "$DOCKER_CONFIG"' EXIT
echo open:sesame | docker login --username me --password-stdin 127.0.0.1:5000 > /dev/null || exit 0
tar c /bin/busybox | docker import -c 'CMD ["/bin/busybox", "echo", "pulled"]' - 127.0.0.1:5000/app
docker push 127.0.0.1:5000/app
docker rmi 127.0.0.1:5000/app
"#;

const ACTIONS: &str = r#"
container = { image = "$IMAGE", volumes = ["$DIR:$DIR"] }

[actions]
app.container = { image = "127.0.0.1:5000/app", credentials = "{secret:right}" }
wrong.container = { image = "127.0.0.1:5000/app", credentials = "{secret:wrong}", pull = "always" }
absent.container = { image = "127.0.0.1:5000/app:none", credentials = "{secret:right}" }
"#;

/// The test's engine and registry. Dropping this stops them, even if the test fails.
struct PrivateEngine {
    disk: PathBuf,
    registry: Option<Child>,
}

impl PrivateEngine {
    fn script(&self, verb: &str) -> Command {
        let mut command = Command::new(ENGINE);
        command.arg(verb).arg(self.disk.join("e"));
        command
    }

    fn signal(&self, kind: Signal) {
        let pid = fs::read_to_string(self.disk.join("e/pid")).unwrap_or_default();
        signal(pid.trim().parse().ok().as_slice(), kind);
    }
}

impl Drop for PrivateEngine {
    fn drop(&mut self) {
        if let Some(registry) = &mut self.registry {
            registry.kill().and_then(|()| registry.wait()).ok();
        }
        self.signal(Signal::CONT);
        self.script("stop").status().ok();
        Command::new("umount").arg("--lazy").arg(&self.disk).status().ok();
    }
}

#[test]
#[ignore = "needs root, docker.io and docker-registry"]
fn images_are_pulled_and_a_hung_engine_keeps_fencing() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut private = PrivateEngine { disk: disk.path().to_owned(), registry: None };
    stdout_of(
        Command::new("mount").args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(&private.disk),
    );
    let engine = Engine::at(&stdout_of(&mut private.script("start")), "stint-test-pulled");
    for (name, text) in [("users", USERS), ("r.yml", REGISTRY)] {
        fs::write(dir.path().join(name), text).unwrap();
    }
    stdout_of(Command::new("docker-registry").arg("--version"));
    let mut registry = private.script("enter");
    registry.args(["docker-registry", "serve", "r.yml"]).current_dir(&dir);
    private.registry = Some(registry.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    wait_for(
        "the registry",
        || if engine.shell(PUSH).is_empty() { Err("no login") } else { Ok(()) },
    );
    let heartbeats = Heartbeats::new(dir.path());
    let options =
        Options { actions: (heartbeats.action() + ACTIONS).leak(), ..Options::one_replica() };
    let mut cluster = engine.cluster(dir.path(), &options);
    super::write_secret(&cluster, "right", "me:open:sesame\n");
    super::write_secret(&cluster, "wrong", "me:no");

    run(&cluster, "absent", "").assert_failed("check the name and the tag");
    let filler = private.disk.join("filler");
    engine
        .shell(&format!("head -c 64M /dev/zero > {0} || truncate -s -300K {0}", filler.display()));
    run(&cluster, "app", "").assert_failed("free up space on the engine's disk");
    fs::remove_file(filler).unwrap();
    let first = run(&cluster, "app", "");
    assert_eq!(first.out, ["pulled"], "{first:?}");
    assert!(first.rest.contains("of 1 layers downloaded"), "{first:?}");
    assert_eq!(run(&cluster, "app", "").rest, "", "the image was pulled again");
    run(&cluster, "wrong", "").assert_failed("`credentials`");
    super::teams::assert_cache_needs_credentials(&engine, &cluster, "127.0.0.1:5000/app");

    let (id, _) = heartbeats.start(&cluster, r#"{"action":"beat"}"#);
    assert_ne!(heartbeats.alive(&id).len(), 0);
    private.signal(Signal::STOP);
    cluster.kill(0);
    wait_for("the container to exit", || heartbeats.alive(&id).pop().map_or(Ok(()), Err));
    private.signal(Signal::CONT);

    for note in fs::read_dir(cluster.replicas[0].data_dir.join("images")).unwrap() {
        File::open(note.unwrap().path()).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    cluster.spawn(0);
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
    wait_for("all pulled images to be removed", || {
        let images = engine.shell("docker images --format '{{.Repository}}'");
        if images == engine.image { Ok(()) } else { Err(images) }
    });
    engine.wait_until_empty();
    super::host_login::assert_pulls_use_the_hosts_login(&engine);
}
