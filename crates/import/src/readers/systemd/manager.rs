//! The systemd instance that ran a unit, and the `%` specifiers that it fills in.

use crate::options::Options;
use crate::shell;

/// The system's instance of systemd, or that of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Manager {
    pub(super) is_user_instance: bool,
    pub(super) user: Option<String>,
    pub(super) home: Option<String>,
    host: Option<String>,
}

/// Returns whether a path is in a directory of user units.
pub(super) fn is_user_path(path: &str) -> bool {
    path.contains("/systemd/user/")
}

impl Manager {
    /// Returns the instance that reads the unit file at `path`, unless the options name a user.
    pub(super) fn of(path: Option<&str>, options: &Options) -> Self {
        let host = options.host.clone();
        let path = path.filter(|path| is_user_path(path));
        if path.is_none() && options.unit_user.is_none() {
            let (user, home) = (Some("root".to_owned()), Some("/root".to_owned()));
            return Self { is_user_instance: false, user, home, host };
        }
        let in_home = |path| str::split_once(path, "/.config/").or(path.split_once("/.local/"));
        let home =
            path.and_then(in_home).map(|(home, _)| home).filter(|home| home.starts_with('/'));
        let owner = home.filter(|home| *home == "/root" || home.contains("/home/"));
        let owner = owner.map(shell::base_name);
        let user = options.unit_user.as_deref().or(owner);
        let home = home.filter(|_| owner.is_none() || owner == user);
        Self {
            is_user_instance: true,
            user: user.map(str::to_owned),
            home: home.map(str::to_owned),
            host,
        }
    }

    /// Expands the specifiers for the unit `name`. `home` is the fallback for `%h` if the home directory is
    /// unknown.
    ///
    /// # Errors
    /// Returns the partly expanded text if a specifier has no known value.
    pub(super) fn expand(
        &self,
        text: &str,
        name: Option<&str>,
        home: Option<&str>,
    ) -> Result<String, String> {
        let (mut expanded, mut is_complete) = (String::new(), true);
        let mut chars = text.chars().peekable();
        while let Some(c) = chars.next() {
            match chars.next_if(|next| c == '%' && (*next == '%' || next.is_ascii_alphanumeric())) {
                Some(letter) => {
                    let value = self.value(letter, name, self.home.as_deref().or(home));
                    is_complete &= value.is_some();
                    expanded.push_str(&value.unwrap_or_else(|| format!("%{letter}")));
                }
                None => expanded.push(c),
            }
        }
        if is_complete { Ok(expanded) } else { Err(expanded) }
    }

    fn value(&self, letter: char, name: Option<&str>, home: Option<&str>) -> Option<String> {
        let stem = name.and_then(|name| Some(name.rsplit_once('.')?.0));
        let (prefix, instance) = match stem.and_then(|stem| stem.split_once('@')) {
            Some((prefix, instance)) => {
                (Some(prefix), Some(instance).filter(|one| !one.is_empty()))
            }
            None => (stem, stem.map(|_| "")),
        };
        let system_path = |directory| (!self.is_user_instance).then_some(directory);
        let value = match letter {
            '%' => "%",
            'n' => name.filter(|_| instance.is_some())?,
            'N' => stem.filter(|_| instance.is_some())?,
            'p' => prefix?,
            'i' => instance?,
            'P' => return unescaped(prefix?),
            'I' => return unescaped(instance?),
            'u' => self.user.as_deref()?,
            'h' => home?,
            'H' => self.host.as_deref()?,
            'l' => self.host.as_deref()?.split('.').next()?,
            'T' => "/tmp",
            'V' => "/var/tmp",
            't' => system_path("/run")?,
            'S' => system_path("/var/lib")?,
            'C' => system_path("/var/cache")?,
            'L' => system_path("/var/log")?,
            'E' => system_path("/etc")?,
            _ => return None,
        };
        Some(value.to_owned())
    }
}

/// Undoes `systemd-escape`: `-` is a slash and `\xNN` is a byte.
fn unescaped(name: &str) -> Option<String> {
    let name = name.replace('-', "/");
    let mut parts = name.split("\\x");
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
