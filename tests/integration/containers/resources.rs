//! A container's CPUs, shared memory, GPUs and labels, and the worker's policy for them.

use serde_json::json;

use super::Engine;
use crate::integration::actions::scripts::{run, start_job};
use crate::integration::workers::capabilities::submit_blocked;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r"
[actions.sized]
container = { image = '$IMAGE', cpus = 0.5, shm_size = '100MiB' }
shell = '$QUOTA; grep -o size=102400k /proc/mounts'
[actions.plain]
container.image = '$IMAGE'
shell = '$QUOTA'
[actions.labeled]
container = { image = '$IMAGE', volumes = ['$DIR:/data:ro,Z'] }
shell = 'touch /data/file 2> /dev/null || echo up; sleep 600'
[actions]
gpu.container = { image = '$IMAGE', gpus = 1 }
many-cpus.container = { image = '$IMAGE', cpus = 2 }
much-memory.container = { image = '$IMAGE', shm_size = '2GiB' }
many-gpus.container = { image = '$IMAGE', gpus = 2 }
";

/// Prints the CPU quota with either version of cgroups.
const QUOTA: &str = r#"cd /sys/fs/cgroup; cat cpu.max cpu/cpu.cfs_quota_us | cut -d " " -f 1"#;

#[test]
#[ignore = "needs root and a container engine"]
fn containers_get_resources_within_the_workers_policy() {
    let engine = Engine::shared("stint-test-resources");
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().to_str().unwrap();
    let worker = format!(
        "declared_actions = true\ncontainers = {{ socket = '{}', volumes = ['{dir}:Z'], selinux = true, \
         cpus_max = 1.5, shm_size_max = '1GiB', gpus = ['GPU-absent'] }}",
        engine.socket
    );
    let cluster = Cluster::start(&Options { worker: worker.leak(), ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(
        &ACTIONS.replace("$IMAGE", engine.image).replace("$DIR", dir).replace("$QUOTA", QUOTA),
    );

    assert_eq!(run(&cluster, "sized", "").out, ["50000", "size=102400k"]);
    assert_eq!(run(&cluster, "plain", "").out, ["150000"]);
    // The engine has understood the request if it fails for lack of that GPU.
    run(&cluster, "gpu", "").assert_failed("device");
    submit_blocked(&cluster, "many-cpus", "cpus_max");
    submit_blocked(&cluster, "much-memory", "shm_size_max");
    submit_blocked(&cluster, "many-gpus", "worker.containers.gpus");

    let id = start_job(&cluster, &json!({"action": "labeled"}));
    let format = "{{range .Mounts}}{{.Destination}}:{{.Mode}} {{end}}";
    let mounts = engine
        .shell(&format!("docker inspect -f '{format}' $(docker ps -qf label=stint.job={id})"));
    assert!(mounts.contains("/data:ro,Z") && mounts.contains("/run/stint/result:z"), "{mounts}");
}
