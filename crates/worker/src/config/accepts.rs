//! Decides which declared actions may run here. Cluster administrators declare actions, but each host's
//! operator decides what runs on it.

use std::path::PathBuf;

use rustix::process::{Resource, getrlimit};
use stint_declare::{Action, Confinement};

use crate::host::account;

mod directories;

/// The operator's policy for actions that are declared for the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Accepts {
    /// Run none of them, only the actions in the local configuration file.
    #[default]
    Nothing,
    /// Run only the scheduled backup of the cluster.
    Backup,
    /// Run all of them, as any user.
    Everything,
    /// Run those that pass the rule.
    Only(Rule),
}

/// Restrictions on declared actions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rule {
    /// The users that an action may run as, with their own groups only. `None` allows any user.
    pub users: Option<Vec<String>>,
    /// The directories that must contain the program, at any depth. `None` allows any path.
    pub directories: Option<Vec<PathBuf>>,
}

impl Accepts {
    /// Checks whether jobs of this action may run here. Reads the disk and the user database.
    pub(crate) fn check_policy(&self, action: &Action) -> Result<(), String> {
        match self {
            Self::Nothing => Err("this worker accepts no declared actions".to_owned()),
            Self::Backup => Err("this worker runs only the cluster's backups".to_owned()),
            Self::Everything => Ok(()),
            Self::Only(rule) => rule.check(action).map(drop),
        }
    }

    /// Returns the rule that an accepted action is checked against at every start.
    pub(crate) fn rule(&self) -> Option<Rule> {
        match self {
            Self::Nothing | Self::Backup | Self::Everything => None,
            Self::Only(rule) => Some(rule.clone()),
        }
    }
}

impl Rule {
    /// Checks the action against the current file system and user database. If `directories` is set, returns
    /// the path to execute.
    pub(crate) fn check(&self, action: &Action) -> Result<Option<PathBuf>, String> {
        if action.container.is_some() {
            return self.container_ids(action).map(|_| None);
        }
        if let Some(users) = &self.users {
            check_user(users, action)?;
            check_no_privileges(action)?;
        }
        self.directories.as_ref().map(|allowed| directories::program(allowed, action)).transpose()
    }

    /// Checks a container action, and returns its user and group IDs if `users` is set. An image has its own programs
    /// and user names, so only numeric IDs can be checked.
    pub(crate) fn container_ids(&self, action: &Action) -> Result<Option<(u32, u32)>, String> {
        if self.directories.is_some() {
            return Err(
                "the action runs in a container, but this worker allows only programs in its listed directories"
                    .to_owned(),
            );
        }
        let Some(users) = &self.users else { return Ok(None) };
        let Confinement { user, group, .. } = &action.confinement;
        let is_wanted = |(uid, gid): &(u32, u32)| {
            user.as_ref().is_some_and(|user| user.parse() == Ok(*uid))
                && group.as_ref().is_none_or(|group| group.parse() == Ok(*gid))
        };
        let mut allowed = users.iter().filter_map(|user| account::user_and_group_ids(user));
        allowed.find(is_wanted).map(Some).ok_or_else(|| {
            format!(
                "the action runs in a container, so `user`, and `group` if it is set, must be the numeric IDs of \
                 one of these users: {}",
                users.join(", ")
            )
        })
    }
}

/// Checks that the action runs as one of `users`, comparing by user ID.
fn check_user(users: &[String], action: &Action) -> Result<(), String> {
    let confinement = &action.confinement;
    if let Some(group) = &confinement.group {
        return Err(format!(
            "the action sets the group \"{group}\", but this worker allows declared actions only the groups of \
             their user"
        ));
    }
    let wanted = account::user_id(confinement.user.as_deref())?;
    let is_same_user =
        |user: &String| account::user_id(Some(user)).is_ok_and(|number| number == wanted);
    if users.iter().any(is_same_user) {
        return Ok(());
    }
    let description = confinement.user.as_ref().map_or_else(
        || "the action names no user, and would run as the worker itself".to_owned(),
        |user| format!("the action runs as \"{user}\""),
    );
    Err(format!("{description}; this worker runs declared actions as {} only", users.join(", ")))
}

/// Refuses limits that only root could set: the guardian sets them before it changes user.
fn check_no_privileges(action: &Action) -> Result<(), String> {
    let confinement = &action.confinement;
    if let Some(nice) = confinement.nice.filter(|nice| *nice < 0) {
        return Err(format!(
            "the action sets nice = {nice}, and a worker that restricts users allows only 0 to 19"
        ));
    }
    match confinement.open_files.zip(getrlimit(Resource::Nofile).maximum) {
        Some((wanted, max)) if wanted > max => Err(format!(
            "the action sets open_files = {wanted}, and a worker that restricts users allows only its own hard \
             limit of {max}"
        )),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    use std::path::Path;

    use stint_declare::CommandLine;

    use super::*;

    fn action(program: &Path) -> Action {
        let program = program.to_str().unwrap().to_owned();
        Action::new(CommandLine::parse(&[program]).unwrap())
    }

    fn program(path: PathBuf) -> PathBuf {
        std::fs::write(&path, "#!/bin/sh\n").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    #[test]
    fn declared_actions_are_refused_by_default() {
        assert!(Accepts::default().check_policy(&action(Path::new("/bin/sh"))).is_err());
        assert_eq!(Accepts::Everything.check_policy(&action(Path::new("/bin/sh"))), Ok(()));
    }

    #[test]
    fn directory_rule_resolves_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let (inside, outside) = (dir.path().join("inside"), dir.path().join("outside"));
        std::fs::create_dir(&inside).unwrap();
        std::fs::create_dir(&outside).unwrap();
        let good = program(inside.join("good"));
        let bad = program(outside.join("bad"));
        symlink(&bad, inside.join("linked")).unwrap();
        let directories = Some(vec![inside.clone()]);
        let accepts = Accepts::Only(Rule { directories, ..Rule::default() });
        assert_eq!(accepts.check_policy(&action(&good)), Ok(()));
        for (path, why) in [
            (bad, "not below"),
            (inside.join("linked"), "not below"),
            (inside.join("../outside/bad"), "must be an absolute path"),
            (inside.join("missing"), "missing"),
            (PathBuf::from("sh"), "not below"),
        ] {
            let refused = accepts.check_policy(&action(&path)).unwrap_err();
            assert!(refused.contains(why), "{}: {refused}", path.display());
        }
        let inside = inside.display();
        for (name, value, is_accepted) in [
            ("LD_PRELOAD", "/tmp/other.so", false),
            ("BASH_FUNC_ls%%", "() { :; }", false),
            ("PERL5OPT", "-Mother", false),
            ("ENV", "/tmp/other", false),
            ("ENV", "production", true),
            ("PYTHONUNBUFFERED", "1", true),
            ("PATH", &format!("{inside}/bin:/usr/sbin/:/bin"), true),
            ("PATH", &format!("{inside}/../outside"), false),
            ("PATH", &format!("{inside}/{{secret:a}}"), false),
            ("PATH", "/bin:", false),
        ] {
            let mut action = action(&good);
            action.environment.insert(name.to_owned(), value.to_owned());
            assert_eq!(accepts.check_policy(&action).is_ok(), is_accepted, "{name}={value}");
        }
    }

    #[test]
    fn user_rule_allows_only_listed_users() {
        let users = |users: &[&str]| {
            let users = Some(users.iter().map(|&user| user.to_owned()).collect());
            Accepts::Only(Rule { users, ..Rule::default() })
        };
        let mut action = action(Path::new("/bin/sh"));
        let own = nix::unistd::Uid::effective().to_string();
        assert_eq!(users(&[&own]).check_policy(&action), Ok(()), "the worker's user is listed");
        assert!(users(&["4321"]).check_policy(&action).unwrap_err().contains("names no user"));
        action.confinement.user = Some("0".to_owned());
        assert_eq!(users(&["4321", "root"]).check_policy(&action), Ok(()), "a number and its name");
        assert!(users(&["4321"]).check_policy(&action).unwrap_err().contains("\"0\""));
        action.confinement.open_files = Some(u64::MAX);
        assert!(users(&["root"]).check_policy(&action).unwrap_err().contains("hard limit"));
        action.confinement.group = Some("0".to_owned());
        assert!(users(&["root"]).check_policy(&action).unwrap_err().contains("group"));
        let contained = |keys: &str| {
            let action = Action::parse("a", &format!("container.image = 'a'\n{keys}")).unwrap();
            users(&["root"]).check_policy(&action).is_ok()
        };
        assert!(contained("user = '0'\ngroup = '0'"));
        assert!(contained("user = '0'"));
        for keys in
            ["", "user = 'root'\ngroup = '0'", "user = '0'\ngroup = '1'", "user = '1'\ngroup = '0'"]
        {
            assert!(!contained(keys), "{keys}");
        }
    }
}
