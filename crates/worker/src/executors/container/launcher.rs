//! Keeps stored secrets out of the container engine's files, by starting the job through `launcher` in
//! `stint-guardian`.
//!
//! The launcher is the guardian executable. Nothing is known about the image, so a dynamically linked guardian
//! brings the host's loader and libraries. They are uploaded and not mounted, because the engine may not see the
//! worker's files, and the data directory may be mounted `noexec`.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use hyper::body::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use stint_guardian::{Launch, launcher};

use crate::host::guardian::Program;

/// The directory of the launcher's libraries in a container.
const LIBRARIES: &str = "/.stint/lib";

/// The name of the dynamic loader in that directory.
const LOADER: &str = "ld.so";

/// The files of the launcher.
#[derive(Clone)]
struct Bundle {
    archive: Bytes,
    is_static: bool,
}

/// The launcher of one container. It has no `Debug`, because it holds secrets.
pub(super) struct Launcher {
    bundle: Bundle,
    /// The job's program and its arguments. Empty for the image's default.
    command: Vec<String>,
    environment: BTreeMap<String, String>,
}

impl Launcher {
    /// Prepares the launcher for a job. Reads the disk.
    pub(super) fn new(
        program: &Program,
        command: Vec<String>,
        environment: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let bundle = Bundle::cached(program).map_err(|error| {
            format!(
                "cannot prepare the launcher that a container needs for stored secrets and require_fencing: \
                 {error}; install the static build of stint"
            )
        })?;
        Ok(Self { bundle, command, environment })
    }

    /// Returns the tar archive to extract in the container's root directory.
    pub(super) fn archive(&self) -> Bytes {
        self.bundle.archive.clone()
    }

    /// Makes a creation request start the launcher, and returns the launcher's input. `image` is the engine's
    /// description of the image.
    pub(super) fn wrap(&self, body: &mut Value, image: &Value) -> Result<String, String> {
        let mut command = self.command.clone();
        if command.is_empty() {
            let parts = ["/Config/Entrypoint", "/Config/Cmd"];
            command.extend(parts.iter().flat_map(|part| texts(image, part)).map(str::to_owned));
        }
        let (name, arguments) = command.split_first().ok_or_else(|| {
            "the image has no ENTRYPOINT or CMD: set `command` in the action".to_owned()
        })?;
        // Variables such as LD_PRELOAD are meant for the image's programs, and could break the launcher.
        let mut environment = self.environment.clone();
        let mut visible = vec![super::plan::SIGNAL_GROUP.to_owned()];
        let inherited = texts(image, "/Config/Env").filter_map(|entry| entry.split_once('='));
        for (name, value) in inherited.filter(|(name, _)| name.starts_with("LD_")) {
            visible.push(format!("{name}="));
            environment.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
        let loader = format!("{LIBRARIES}/{LOADER}");
        let entrypoint = if self.bundle.is_static {
            json!([launcher::PATH])
        } else {
            json!([loader, "--library-path", LIBRARIES, launcher::PATH])
        };
        let changes = [
            // The tag may move to an image with another default command.
            ("Image", json!(image.get("Id"))),
            ("Entrypoint", entrypoint),
            // The launcher ignores its arguments. This one shows in `docker ps`, and replaces the image's CMD.
            ("Cmd", json!([name])),
            ("Env", json!(visible)),
            ("OpenStdin", json!(true)),
            ("StdinOnce", json!(true)),
        ];
        let fields = body.as_object_mut().expect("the plan's body is an object");
        fields.extend(changes.map(|(key, value)| (key.to_owned(), value)));
        let (name, arguments) = (name.clone(), arguments.to_vec());
        Ok(launcher::encode(&Launch { name, arguments, environment, ..Launch::default() }))
    }
}

fn texts<'a>(value: &'a Value, pointer: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
}

impl Bundle {
    /// Packs the files on first use. The guardian executable stays the same for the life of a process.
    fn cached(program: &Program) -> io::Result<Self> {
        static CACHED: Mutex<Option<Bundle>> = Mutex::new(None);
        let mut cached = CACHED.lock();
        if let Some(bundle) = &*cached {
            return Ok(bundle.clone());
        }
        Ok(cached.insert(Self::pack(program)?).clone())
    }

    fn pack(program: &Program) -> io::Result<Self> {
        // This is how `ldd` works. A static executable ignores the variable, and exits for lack of input.
        let mut trace = program.command();
        let trace = trace.arg0(launcher::PATH).env("LD_TRACE_LOADED_OBJECTS", "1").output()?;
        let trace = String::from_utf8_lossy(&trace.stdout);
        let libraries: Vec<_> = trace.lines().filter_map(library).collect();
        let is_static = !libraries.iter().any(|(name, _)| *name == LOADER);
        if is_static && !cfg!(target_feature = "crt-static") {
            return Err(io::Error::other(
                "the dynamic loader does not list the guardian's libraries",
            ));
        }
        let mut archive = tar::Builder::new(Vec::new());
        append(&mut archive, launcher::PATH, program.path())?;
        for (name, source) in libraries {
            append(&mut archive, &format!("{LIBRARIES}/{name}"), &source)?;
        }
        Ok(Self { archive: archive.into_inner()?.into(), is_static })
    }
}

/// Parses a line of the loader's trace into a file's name in the container and its path on the host. Only the
/// loader is named by an absolute path.
fn library(line: &str) -> Option<(&str, PathBuf)> {
    let (entry, _address) = line.trim().rsplit_once(" (")?;
    let (name, path) = entry.split_once(" => ").unwrap_or((entry, entry));
    let name = if name.starts_with('/') { LOADER } else { name };
    path.starts_with('/').then(|| (name, path.into()))
}

fn append(archive: &mut tar::Builder<Vec<u8>>, target: &str, source: &Path) -> io::Result<()> {
    let bytes = fs::read(source)
        .map_err(|error| io::Error::other(format!("cannot read {}: {error}", source.display())))?;
    let mut header = tar::Header::new_gnu();
    header.set_size(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
    header.set_mode(0o555);
    header.set_uid(0);
    header.set_gid(0);
    archive.append_data(&mut header, target.trim_start_matches('/'), bytes.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loaders_trace_is_parsed() {
        for (line, expected) in [
            ("\tlinux-vdso.so.1 (0x7f)", None),
            ("\tlibc.so.6 => /a b/libc.so.6 (0x7f)", Some(("libc.so.6", "/a b/libc.so.6"))),
            ("\t/lib/ld-linux.so.2 (0x7f)", Some((LOADER, "/lib/ld-linux.so.2"))),
            ("\t/lib/ld-linux.so.2 => /usr/lib/ld.so (0x7f)", Some((LOADER, "/usr/lib/ld.so"))),
        ] {
            assert_eq!(library(line), expected.map(|(name, path)| (name, path.into())), "{line}");
        }
    }
}
