//! The secrets that actions reference as `{secret:NAME}`: the host's files, which take precedence, and the values
//! that the cluster stores. They are read when a job starts, and passed only to its process.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::config::webhooks::{Secret, Webhooks};

/// The start of a placeholder.
const PLACEHOLDER_PREFIX: &str = "{secret:";

/// The sources of this worker's secrets.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Secrets")]
pub(crate) struct Secrets {
    /// The secrets from `secret_files`, which also sign webhooks.
    pub(crate) files: Arc<Webhooks>,
    /// A directory with one file per secret, as systemd and Kubernetes provide.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) scope: Scope,
    /// The stored secrets that the cluster has sent for one run.
    pub(crate) fetched: BTreeMap<String, String>,
}

/// The secrets within reach of one action. The default is for an action of the worker's own configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The action's team. Its files are in a subdirectory of that name, and it can read no others.
    pub(crate) team: Option<String>,
    /// The names of the stored secrets that the cluster gives to its jobs.
    pub(crate) stored: Vec<String>,
}

impl Secrets {
    /// Returns the same sources, for an action with this scope.
    pub(crate) fn within(&self, scope: Scope) -> Self {
        Self { scope, ..self.clone() }
    }

    /// Returns whether the value has to come from the cluster. May read the disk.
    pub(crate) fn is_stored(&self, name: &str) -> bool {
        self.scope.stored.iter().any(|stored| stored == name) && !self.has_file(name)
    }

    /// Returns whether the host has a file for the secret. One that cannot be read counts, so that a wrong
    /// permission does not silently select another value. May read the disk.
    pub(crate) fn has_file(&self, name: &str) -> bool {
        let exists = |file: PathBuf| match fs::metadata(file) {
            Ok(found) => !found.is_dir(),
            Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        self.signing_key(name).is_some() || self.file(name).is_ok_and(exists)
    }

    fn signing_key(&self, name: &str) -> Option<&Secret> {
        self.files.secrets.get(name).filter(|_| self.scope.team.is_none())
    }

    /// Returns the path of a secret in the directory, or why it has none.
    fn file(&self, name: &str) -> Result<PathBuf, &'static str> {
        let Some(directory) = &self.directory else {
            return Err("has no file on this worker, which has no `secrets_dir`");
        };
        let parts = || self.scope.team.as_deref().into_iter().chain([name]);
        if parts().any(|part| part.is_empty() || part.starts_with('.') || part.contains('/')) {
            return Err("has an invalid name: it must not start with \".\" or contain \"/\"");
        }
        Ok(parts().fold(directory.clone(), |path, part| path.join(part)))
    }

    /// Looks up a secret. May read a file.
    pub(crate) fn get(&self, name: &str) -> Result<String, String> {
        let describe = |why: &str| format!("the secret \"{name}\" {why}");
        let text =
            |bytes: Vec<u8>| String::from_utf8(bytes).map_err(|_| describe("is not UTF-8 text"));
        if let Some(value) = self.fetched.get(name) {
            return Ok(value.clone());
        }
        if let Some(secret) = self.signing_key(name) {
            return text(secret.bytes().to_vec());
        }
        let missing = |why: &str| {
            if self.has_file(name) {
                return describe(why);
            }
            let team = self.scope.team.as_ref().map(|team| format!(" --team {team}"));
            let command = format!("stint secret set {name}{}", team.unwrap_or_default());
            describe(&format!("{why}; a declared action can also get it from `{command}`"))
        };
        let file = self.file(name).map_err(missing)?;
        let bytes = fs::read(&file).map_err(|error| {
            missing(&format!("cannot be read from {}: {error}", file.display()))
        })?;
        let value = match String::from_utf8(bytes) {
            // Editors add a byte-order mark and a final newline. Line endings within the value are kept.
            Ok(read) => {
                let read = read.strip_prefix('\u{feff}').unwrap_or(&read);
                let line = read.strip_suffix('\n').unwrap_or(read);
                line.strip_suffix('\r').unwrap_or(line).to_owned()
            }
            Err(error) => {
                let decoded = text(stint_text::secret(error.as_bytes()))?;
                if decoded.is_empty() {
                    return Err(describe("is not UTF-8 text"));
                }
                decoded
            }
        };
        warn_once(file, &value);
        Ok(value)
    }
}

/// Logs a likely mistake in a secret file, once until it is corrected. Every job reads the file again.
fn warn_once(file: PathBuf, value: &str) {
    static REPORTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let mut reported = REPORTED.lock();
    match stint_text::secret_warning(value.as_bytes()) {
        Some(_) if reported.contains(&file) => {}
        Some(warning) => {
            tracing::warn!(file = %file.display(), "the secret {warning}");
            reported.insert(file);
        }
        None => {
            reported.remove(&file);
        }
    }
}

/// Replaces secret placeholders with their values. Other braces are left alone.
pub(crate) fn fill(
    text: &str,
    secret: &dyn Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(PLACEHOLDER_PREFIX) {
        let Some((name, after)) = after.split_once('}') else { break };
        filled.push_str(before);
        filled.push_str(&secret(name)?);
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_replicas_recognize_a_missing_secret() {
        let reason = Secrets::default().get("smtp").unwrap_err();
        assert!(reason.starts_with("the secret \"smtp\" "), "{reason}");
    }

    #[test]
    fn secrets_are_looked_up_by_name() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("smtp"), "\u{feff}pass word\r\n").unwrap();
        fs::write(dir.path().join("bytes"), [0xff, 0xfe]).unwrap();
        let named = [("key".to_owned(), Secret::new(b"0123456789abcdef".to_vec()))].into();
        let files = Arc::new(Webhooks::new(Vec::new(), named, None));
        let secrets =
            Secrets { files, directory: Some(dir.path().to_owned()), ..Secrets::default() };
        assert_eq!(secrets.get("key").as_deref(), Ok("0123456789abcdef"));
        assert_eq!(secrets.get("smtp").as_deref(), Ok("pass word"));
        for (name, why) in [
            ("bytes", "not UTF-8"),
            ("other", "cannot be read"),
            ("../smtp", "invalid name"),
            ("..", "invalid name"),
        ] {
            let refused = secrets.get(name).unwrap_err();
            assert!(refused.contains(why), "{name}: {refused}");
        }
        assert!(Secrets::default().get("smtp").unwrap_err().contains("secrets_dir"));

        let scope = Scope { team: Some("data".to_owned()), stored: vec!["smtp".to_owned()] };
        let of_team = secrets.within(scope);
        assert!(
            of_team.get("key").is_err() && of_team.get("smtp").is_err(),
            "not the team's files"
        );
        assert!(of_team.is_stored("smtp"));
        fs::create_dir(dir.path().join("data")).unwrap();
        fs::write(dir.path().join("data/smtp"), "the team's").unwrap();
        assert_eq!(of_team.get("smtp").as_deref(), Ok("the team's"));
        assert!(!of_team.is_stored("smtp"), "the file takes precedence");
    }

    #[test]
    fn only_secret_placeholders_are_replaced() {
        let secret = |name: &str| {
            if name == "none" {
                Err("none".to_owned())
            } else {
                Ok(format!("<{name}{{secret:x}}>"))
            }
        };
        for (text, expected) in [
            ("{secret:a}", "<a{secret:x}>"),
            ("u:{secret:a}@h/{secret:b}", "u:<a{secret:x}>@h/<b{secret:x}>"),
            ("${HOME} {}{{ {secret", "${HOME} {}{{ {secret"),
            ("{secret:a", "{secret:a"),
        ] {
            assert_eq!(fill(text, &secret).as_deref(), Ok(expected));
        }
        assert!(fill("{secret:none}", &secret).is_err());
    }
}
