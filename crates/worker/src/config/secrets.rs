//! The host's secrets, which actions reference as `{secret:NAME}` in a variable or an argument. They are read
//! when a job starts, and passed only to its process.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, fs};

use crate::config::webhooks::Webhooks;

/// The start of a placeholder.
const PLACEHOLDER_PREFIX: &str = "{secret:";

/// The sources of this worker's secrets.
#[derive(Clone, Default)]
pub(crate) struct Secrets {
    /// The secrets from `secret_files`, which also sign webhooks.
    pub(crate) files: Arc<Webhooks>,
    /// A directory with one file per secret, as systemd and Kubernetes provide.
    pub(crate) directory: Option<PathBuf>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets")
    }
}

impl Secrets {
    /// Looks up a secret. May read a file.
    pub(crate) fn get(&self, name: &str) -> Result<String, String> {
        let describe = |why: &str| format!("the secret \"{name}\" {why}");
        let text =
            |bytes: Vec<u8>| String::from_utf8(bytes).map_err(|_| describe("is not UTF-8 text"));
        if let Some(secret) = self.files.secrets.get(name) {
            return text(secret.bytes().to_vec());
        }
        let Some(directory) = &self.directory else {
            return Err(describe(
                "is not in `secret_files` of this worker, and it has no `secrets_dir`",
            ));
        };
        if name.starts_with('.') || name.contains('/') {
            return Err(describe(
                "has an invalid name: it must not start with \".\" or contain \"/\"",
            ));
        }
        let file = directory.join(name);
        let bytes = fs::read(&file).map_err(|error| {
            describe(&format!("cannot be read from {}: {error}", file.display()))
        })?;
        let read = text(bytes)?;
        // Most editors, and `echo`, add a final newline.
        let line = read.strip_suffix('\n').unwrap_or(&read);
        Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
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
    use crate::config::webhooks::Secret;

    #[test]
    fn secrets_are_looked_up_by_name() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("smtp"), "pass word\r\n").unwrap();
        fs::write(dir.path().join("bytes"), [0xff, 0xfe]).unwrap();
        let named = [("key".to_owned(), Secret::new(b"0123456789abcdef".to_vec()))].into();
        let files = Arc::new(Webhooks::new(Vec::new(), named, None));
        let secrets = Secrets { files, directory: Some(dir.path().to_owned()) };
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
