//! Parses the `container` key of an action. Each worker decides separately whether it allows the container.

use std::fmt;
use std::path::{Component, Path};

use derive_more::Display;
use serde::Deserialize;

use crate::limits::{IMAGE_BYTES_MAX, VOLUMES_MAX};
use crate::schema::{Table as _, table, value, variants};
use crate::text::Size;
use crate::toml_text::{line, list};

mod resources;

pub use resources::{Cpus, Gpus};

/// The container in which the jobs of an action run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(try_from = "Raw")]
pub struct Container {
    /// The image reference, as `docker pull` accepts it.
    pub image: String,
    pub volumes: Vec<Volume>,
    /// The engine network to join. `None` means no network.
    pub network: Option<String>,
    pub pull: Pull,
    /// The name of the secret that holds `USER:PASSWORD` for the image's registry.
    pub credentials: Option<String>,
    pub cpus: Option<Cpus>,
    /// The size of `/dev/shm`.
    pub shm_bytes: Option<u64>,
    pub gpus: Option<Gpus>,
}

/// A host path or named volume that is mounted into a container.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Display)]
#[serde(try_from = "String")]
#[display("{source}:{target}{options}")]
pub struct Volume {
    /// An absolute host path, or the name of an engine volume.
    pub source: String,
    /// The mount point in the container.
    pub target: String,
    pub options: MountOptions,
}

/// The options after a volume's last colon, as in `:ro,z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MountOptions {
    pub is_read_only: bool,
    pub label: Option<SelinuxLabel>,
}

/// The label that the engine gives to a volume's files on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum SelinuxLabel {
    /// All containers may use the files.
    #[display("z")]
    Shared,
    /// Only this container may.
    #[display("Z")]
    Private,
}

/// The image pull policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Pull {
    /// Pull the image if the engine does not have it.
    #[default]
    Missing,
    /// Pull the image before each run.
    Always,
    /// Never pull. The image must already be present.
    Never,
}

table! {
    #[serde(expecting = "a table like { image = \"alpine:3\" }")]
    struct Raw for container: Container, default Container::default();
    image: String => image,
    #[serde(default)]
    volumes: Vec<Volume> => volumes,
    network: Option<String> => network,
    pull: Option<PullName> => pull,
    credentials: Option<String> =
        container.credentials.as_ref().map(|name| line(&format!("{{secret:{name}}}"))),
    cpus: Option<Cpus> => cpus,
    shm_size: Option<Size> => shm_bytes,
    gpus: Option<Gpus> => gpus,
}

variants!(PullName => Pull { Missing, Always, Never });
value!(Vec<Volume> => Vec<Volume>, |all| all, |all| list(all.iter().map(Volume::to_string)));
value!(Container => Container, |container| container, |container| container.definition());

impl TryFrom<Raw> for Container {
    type Error = String;

    fn try_from(mut raw: Raw) -> Result<Self, String> {
        let Raw { image, volumes, network, .. } = &raw;
        if image.len() > IMAGE_BYTES_MAX || !image.split(['/', ':', '@']).all(is_name) {
            return Err(format!(
                "{image:?} is not an image: write it like \"alpine:3\" or \
                 \"registry.example.org/team/app:1.2\", without placeholders"
            ));
        }
        if volumes.len() > VOLUMES_MAX {
            return Err(format!(
                "too many volumes ({}); the limit is {VOLUMES_MAX}",
                volumes.len()
            ));
        }
        for (index, Volume { target, .. }) in volumes.iter().enumerate() {
            if volumes.iter().take(index).any(|other| Path::new(&other.target) == Path::new(target))
            {
                return Err(format!("two volumes are mounted at {target}: remove one"));
            }
        }
        if let Some(network) = network.as_ref().filter(|network| !is_name(network)) {
            return Err(format!(
                "{network:?} is not a network: use \"none\", \"bridge\" or the name of another engine network"
            ));
        }
        if raw.shm_size.is_some_and(|Size(bytes)| bytes == 0 || i64::try_from(bytes).is_err()) {
            return Err("shm_size is out of range: write it like \"1GiB\"".to_owned());
        }
        raw.network.take_if(|network| network == "none");
        let credentials = raw.credentials.as_deref().map(secret).transpose()?;
        Ok(raw.read(Self { credentials, ..Self::default() }))
    }
}

impl Container {
    /// Serializes the container as a TOML inline table.
    pub fn definition(&self) -> String {
        Raw::write(self).into_inline()
    }
}

impl MountOptions {
    pub const READ_ONLY: Self = Self { is_read_only: true, label: None };

    /// Parses a list of `ro` or `rw`, and `z` or `Z`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut is_read_only = None;
        let mut label = None;
        for word in text.split(',') {
            match word {
                "ro" | "rw" if is_read_only.is_none() => is_read_only = Some(word == "ro"),
                "z" if label.is_none() => label = Some(SelinuxLabel::Shared),
                "Z" if label.is_none() => label = Some(SelinuxLabel::Private),
                _ => return None,
            }
        }
        Some(Self { is_read_only: is_read_only.unwrap_or(false), label })
    }
}

impl fmt::Display for MountOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.is_read_only, self.label) {
            (false, None) => Ok(()),
            (true, None) => f.write_str(":ro"),
            (false, Some(label)) => write!(f, ":{label}"),
            (true, Some(label)) => write!(f, ":ro,{label}"),
        }
    }
}

impl TryFrom<String> for Volume {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let err = |what: &str| Err(format!("the volume {text:?}: {what}"));
        let parts: Vec<_> = text.split(':').collect();
        let (source, target, options) = match *parts.as_slice() {
            [source, target] => (source, target, "rw"),
            [source, target, options] => (source, target, options),
            _ => return err("write it like \"/srv/data:/data\" or \"/srv/data:/data:ro\""),
        };
        let Some(options) = MountOptions::parse(options) else {
            return err("its options must be ro or rw, and z or Z, as in \":ro,z\"");
        };
        if text.contains("{param") || text.contains("{secret") {
            return err("placeholders are not allowed in a volume");
        }
        if !is_plain_path(source) && !is_name(source) {
            return err("its source must be an absolute path without \"..\", or a volume's name");
        }
        if !is_plain_path(target) || Path::new(target).parent().is_none() {
            return err("its target must be an absolute path below /, without \"..\"");
        }
        Ok(Self { source: source.to_owned(), target: target.to_owned(), options })
    }
}

/// Checks that `text` is a name that engines accept, which also needs no escaping in a URL.
fn is_name(text: &str) -> bool {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    text.starts_with(is_word) && text.chars().all(|c| is_word(c) || c == '.' || c == '-')
}

fn is_plain_path(text: &str) -> bool {
    text.starts_with('/')
        && !text.contains(char::is_control)
        && Path::new(text).components().all(|part| part != Component::ParentDir)
}

/// Extracts the name from `{secret:NAME}`. The error omits the input, which may be a password.
fn secret(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("{secret:").and_then(|rest| rest.strip_suffix('}'));
    let name = name.filter(|name| !name.is_empty() && !name.contains(['{', '}']));
    name.map(str::to_owned).ok_or_else(|| {
        "credentials must be \"{secret:NAME}\": the name of a worker secret that contains USER:PASSWORD"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(value: &str) -> Result<Container, String> {
        let read = toml::from_str::<BTreeMap<String, Container>>(&format!("c = {value}"));
        read.map(|mut all| all.remove("c").unwrap()).map_err(|error| error.message().to_owned())
    }

    #[test]
    fn a_container_round_trips() {
        let full = r#"{ image = "r.example.org:5000/a/b@sha256:0f", volumes = ["/a b:/a:ro", "cache:/c"], network = "jobs", pull = "always", credentials = "{secret:r}" }"#;
        assert_eq!(read(full).unwrap().definition(), full);
        assert_eq!(read("{ image = 'a', network = 'none' }"), read("{ image = 'a' }"));
    }

    #[test]
    fn resources_and_labels_have_one_canonical_form() {
        for (given, canonical) in [
            ("cpus = 10", "cpus = 10"),
            ("cpus = 2.0", "cpus = 2"),
            ("cpus = '0.070'", "cpus = 0.07"),
            ("shm_size = '1024MiB'", "shm_size = \"1GiB\""),
            ("gpus = 'all'", "gpus = \"all\""),
            ("gpus = 2", "gpus = 2"),
            ("gpus = ['1']", "gpus = [\"1\"]"),
            ("volumes = ['/a:/a:z,ro', '/b:/b:rw,Z']", "volumes = [\"/a:/a:ro,z\", \"/b:/b:Z\"]"),
        ] {
            let container = read(&format!("{{ image = 'a', {given} }}")).unwrap();
            assert_eq!(container.definition(), format!("{{ image = \"a\", {canonical} }}"));
        }
    }

    #[test]
    fn container_errors_suggest_a_fix() {
        for (value, expected) in [
            ("'alpine'", "a table like"),
            ("{ image = '' }", "not an image"),
            ("{ image = 'a/../b' }", "not an image"),
            ("{ image = 'a:{param:tag}' }", "without placeholders"),
            ("{ image = 'a', volumes = ['/a'] }", "write it like"),
            ("{ image = 'a', volumes = ['./a:/a'] }", "its source"),
            ("{ image = 'a', volumes = ['/a/../b:/a'] }", "its source"),
            ("{ image = 'a', volumes = ['/a:/'] }", "its target"),
            ("{ image = 'a', volumes = ['/a:/c', '/b:/c/'] }", "two volumes"),
            ("{ image = 'a', network = 'container:b' }", "not a network"),
            ("{ image = 'a', credentials = 'me:hunter2' }", "{secret:NAME}"),
            ("{ image = 'a', volumes = ['/a:/a:z,Z'] }", "its options"),
            ("{ image = 'a', cpus = 0 }", "number of CPUs"),
            ("{ image = 'a', cpus = -1 }", "number of CPUs"),
            ("{ image = 'a', cpus = nan }", "number of CPUs"),
            ("{ image = 'a', cpus = 0.0625 }", "three decimals"),
            ("{ image = 'a', cpus = '500m' }", "number of CPUs"),
            ("{ image = 'a', shm_size = '0B' }", "out of range"),
            ("{ image = 'a', gpus = 0 }", "a positive number"),
            ("{ image = 'a', gpus = '0' }", "in a list"),
            ("{ image = 'a', gpus = [] }", "in a list"),
            ("{ image = 'a', privileged = true }", "unknown field"),
        ] {
            let error = read(value).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{value}: {error}");
        }
    }
}
