//! Which declared actions may run here: who declares them administers the cluster, and who says what runs
//! on a machine is its operator.

use std::path::{Component, PathBuf};

use stint_declare::Action;

use crate::account;
use crate::invocation::find;
use crate::limits::PATH_DEFAULT;

/// What an operator says of the actions that are declared for the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Accepts {
    /// None of them: what runs here stands in this replica's own file.
    #[default]
    Nothing,
    /// All of them, as whoever they want to be.
    Everything,
    /// Some of them.
    Only(Rule),
}

/// What a declared action has to keep to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rule {
    /// It runs as one of these, with the groups that the user has; `None` is anybody.
    pub users: Option<Vec<String>>,
    /// Its program is in one of these directories, or below; `None` is anywhere.
    pub directories: Option<Vec<PathBuf>>,
}

impl Accepts {
    /// Whether jobs of this action may run here, or why not. Asks the disk and the system's user database.
    pub(crate) fn judge(&self, action: &Action) -> Result<(), String> {
        match self {
            Self::Nothing => Err("this worker accepts no declared actions".to_owned()),
            Self::Everything => Ok(()),
            Self::Only(rule) if action.container.is_some() => may_be_contained(rule, action),
            Self::Only(Rule { users, directories }) => {
                users.as_ref().map_or(Ok(()), |users| is_one_of(users, action))?;
                directories.as_ref().map_or(Ok(()), |directories| is_below(directories, action))
            }
        }
    }
}

/// An image brings its own programs, and says itself what the name of a user means.
fn may_be_contained(rule: &Rule, action: &Action) -> Result<(), String> {
    if rule.directories.is_some() {
        return Err(
            "it runs in a container, and this worker allows programs of its own directories only"
                .to_owned(),
        );
    }
    let Some(users) = &rule.users else { return Ok(()) };
    let allowed: Vec<_> = users.iter().filter_map(|user| account::numbers(user)).collect();
    let number = |text: &Option<String>| text.as_ref()?.parse::<u32>().ok();
    let wanted = number(&action.confinement.user).zip(number(&action.confinement.group));
    if wanted.is_some_and(|wanted| allowed.contains(&wanted)) {
        return Ok(());
    }
    Err(format!(
        "it runs in a container, so `user` and `group` must be the numbers that one of {} has on \
         this machine",
        users.join(", ")
    ))
}

/// Whether it runs as one of these users. A number and a name may mean the same one.
fn is_one_of(users: &[String], action: &Action) -> Result<(), String> {
    let confinement = &action.confinement;
    if let Some(group) = &confinement.group {
        return Err(format!(
            "it asks for the group \"{group}\", and this worker lets declared actions have only the groups \
             of their user"
        ));
    }
    let wanted = account::number(confinement.user.as_deref())?;
    let is_it = |user: &String| account::number(Some(user)).is_ok_and(|number| number == wanted);
    if users.iter().any(is_it) {
        return Ok(());
    }
    let who = confinement.user.as_ref().map_or_else(
        || "it names no user, and would run as the worker itself".to_owned(),
        |user| format!("it runs as \"{user}\""),
    );
    Err(format!("{who}; this worker runs declared actions as {} only", users.join(", ")))
}

/// Whether its program is below one of these directories, links followed.
fn is_below(directories: &[PathBuf], action: &Action) -> Result<(), String> {
    // What the loader is told would bring in code from anywhere.
    if let Some(variable) = action.environment.keys().find(|name| name.starts_with("LD_")) {
        return Err(format!(
            "it sets {variable}, by which a program loads others than those that this worker allows"
        ));
    }
    let path = action.environment.get("PATH").map_or(PATH_DEFAULT, String::as_str);
    let program = find(action.command.program(), path)?;
    let shown = program.display();
    if program.components().any(|part| part == Component::ParentDir) || !program.is_absolute() {
        return Err(format!("its program {shown} is no plain path from the root"));
    }
    let program =
        program.canonicalize().map_err(|error| format!("its program {shown}: {error}"))?;
    let is_in = |directory: &PathBuf| {
        directory.canonicalize().is_ok_and(|directory| program.starts_with(directory))
    };
    if directories.iter().any(is_in) {
        return Ok(());
    }
    let allowed = directories.iter().map(|directory| directory.display().to_string());
    let allowed = allowed.collect::<Vec<_>>().join(", ");
    Err(format!("its program {shown} is not below {allowed}"))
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
    fn nothing_is_accepted_unless_an_operator_says_so() {
        assert!(Accepts::default().judge(&action(Path::new("/bin/sh"))).is_err());
        assert_eq!(Accepts::Everything.judge(&action(Path::new("/bin/sh"))), Ok(()));
    }

    #[test]
    fn a_program_is_below_one_of_the_directories_whatever_links_say() {
        let dir = tempfile::tempdir().unwrap();
        let (inside, outside) = (dir.path().join("inside"), dir.path().join("outside"));
        std::fs::create_dir(&inside).unwrap();
        std::fs::create_dir(&outside).unwrap();
        let good = program(inside.join("good"));
        let bad = program(outside.join("bad"));
        symlink(&bad, inside.join("linked")).unwrap();
        let directories = Some(vec![inside.clone()]);
        let accepts = Accepts::Only(Rule { directories, ..Rule::default() });
        assert_eq!(accepts.judge(&action(&good)), Ok(()));
        for (path, why) in [
            (bad, "not below"),
            (inside.join("linked"), "not below"),
            (inside.join("../outside/bad"), "no plain path"),
            (inside.join("missing"), "missing"),
            (PathBuf::from("sh"), "not below"),
        ] {
            let refused = accepts.judge(&action(&path)).unwrap_err();
            assert!(refused.contains(why), "{}: {refused}", path.display());
        }
        let mut loads = action(&good);
        loads.environment.insert("LD_PRELOAD".to_owned(), "/tmp/other.so".to_owned());
        assert!(accepts.judge(&loads).unwrap_err().contains("LD_PRELOAD"));
    }

    #[test]
    fn an_action_runs_as_a_user_that_is_listed_and_with_the_groups_of_that_user() {
        let users = |users: &[&str]| {
            let users = Some(users.iter().map(|&user| user.to_owned()).collect());
            Accepts::Only(Rule { users, ..Rule::default() })
        };
        let mut action = action(Path::new("/bin/sh"));
        let own = nix::unistd::Uid::effective().to_string();
        assert_eq!(users(&[&own]).judge(&action), Ok(()), "it runs as the worker, who is listed");
        assert!(users(&["4321"]).judge(&action).unwrap_err().contains("names no user"));
        action.confinement.user = Some("0".to_owned());
        assert_eq!(users(&["4321", "root"]).judge(&action), Ok(()), "a number and its name");
        assert!(users(&["4321"]).judge(&action).unwrap_err().contains("\"0\""));
        action.confinement.group = Some("0".to_owned());
        assert!(users(&["root"]).judge(&action).unwrap_err().contains("group"));
        let contained = |keys: &str| {
            let action = Action::parse("a", &format!("container.image = 'a'\n{keys}")).unwrap();
            users(&["root"]).judge(&action).is_ok()
        };
        assert!(contained("user = '0'\ngroup = '0'"));
        for keys in ["", "user = 'root'\ngroup = '0'", "user = '0'", "user = '1'\ngroup = '0'"] {
            assert!(!contained(keys), "{keys}");
        }
    }
}
