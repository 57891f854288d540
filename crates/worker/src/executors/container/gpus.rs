//! Asks the engine for GPUs: by CDI name, such as `nvidia.com/gpu=0`, or by index or UUID, as `docker run --gpus` does.

use serde_json::{Value, json};

use super::api::{Api, text};

/// The first version of Podman that reads device requests.
const PODMAN_MIN: [u32; 2] = [5, 4];

/// Returns the `DeviceRequests` for these GPUs.
pub(super) fn requests(names: &[String]) -> Vec<Value> {
    let (cdi, others): (Vec<_>, Vec<_>) = names.iter().partition(|name| is_cdi(name));
    let mut requests = Vec::new();
    if !cdi.is_empty() {
        requests.push(json!({ "Driver": "cdi", "DeviceIDs": cdi }));
    }
    if !others.is_empty() {
        requests.push(json!({ "Capabilities": [["gpu"]], "DeviceIDs": others }));
    }
    requests
}

/// Fails if the engine would ignore the requests, and run the job without its GPUs.
pub(super) async fn check_engine(api: &Api, names: &[String]) -> Result<(), String> {
    if names.is_empty() || api.get("/libpod/_ping".to_owned()).await.is_err() {
        return Ok(());
    }
    let found = api.get("/version".to_owned()).await.map_err(|error| error.to_string())?;
    check_podman(text(&found, "/Version").unwrap_or_default(), names)
}

fn check_podman(version: &str, names: &[String]) -> Result<(), String> {
    let numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    if numbers.ge(PODMAN_MIN) && names.iter().all(|name| is_cdi(name)) {
        return Ok(());
    }
    Err(format!(
        "Podman {version} would ignore the GPUs {names:?}: it needs version 5.4, and names like \
         \"nvidia.com/gpu=0\" in worker.containers.gpus"
    ))
}

fn is_cdi(name: &str) -> bool {
    name.contains('=')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn podman_needs_cdi_names_and_a_recent_version() {
        for (version, name, is_ok) in [
            ("5.4.0", "a/gpu=0", true),
            ("5.10.1", "a/gpu=0", true),
            ("4.9.4-rhel", "a/gpu=0", false),
            ("6.0.0", "0", false),
        ] {
            assert_eq!(check_podman(version, &[name.to_owned()]).is_ok(), is_ok, "{version}");
        }
    }
}
