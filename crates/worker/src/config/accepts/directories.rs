//! The `directories` rule: a declared action may only run programs from directories that the operator lists.
//!
//! Links and the contents of `PATH` change, so the worker resolves the program at every start, and executes the
//! path that it has checked.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use stint_declare::Action;

use crate::config::environment::matches;
use crate::host::path::find;
use crate::limits::PATH_DEFAULT;

/// Variables that make the loader, a shell or a common interpreter load extra code before the program starts.
/// A trailing `*` matches any suffix.
const CODE_VARIABLES: &str = "LD_* GCONV_PATH GLIBC_TUNABLES OPENSSL_CONF OPENSSL_ENGINES OPENSSL_MODULES \
    HOME BASH_ENV BASH_FUNC_* BASH_LOADABLES_PATH BASHOPTS SHELLOPTS PS4 PROMPT_COMMAND ZDOTDIR FPATH \
    PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONUSERBASE PYTHONWARNINGS PYTHONBREAKPOINT PYTHONPLATLIBDIR \
    PYTHONPYCACHEPREFIX PERLLIB PERL5* RUBYLIB RUBYOPT GEM_HOME GEM_PATH BUNDLE_GEMFILE NODE_OPTIONS NODE_PATH \
    CLASSPATH JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS PHPRC PHP_INI_SCAN_DIR LUA_* TCLLIBPATH \
    AWKPATH AWKLIBPATH R_PROFILE* R_LIBS* DOTNET_STARTUP_HOOKS";

/// Directories that `PATH` may name besides the allowed ones: scripts need the system's tools.
const SYSTEM_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Returns the path to execute for the action, or why the rule refuses it. Reads the disk.
pub(super) fn program(directories: &[PathBuf], action: &Action) -> Result<PathBuf, String> {
    let resolved: Vec<_> = directories.iter().filter_map(|dir| dir.canonicalize().ok()).collect();
    let is_allowed = |file: &Path| resolved.iter().any(|dir| file.starts_with(dir));
    let listed = || {
        let listed = directories.iter().map(|dir| dir.display().to_string());
        listed.collect::<Vec<_>>().join(", ")
    };
    check_variables(&action.environment)?;
    let path = action.environment.get("PATH").map_or(PATH_DEFAULT, String::as_str);
    // Entries are compared as written: a link outside the allowed directories can change during the run.
    let is_trusted = |dir: &Path| {
        let is_listed =
            is_allowed(dir) || directories.iter().any(|listed_dir| dir.starts_with(listed_dir));
        is_stable_path(dir) && is_listed
            || SYSTEM_PATH.iter().any(|system| dir == Path::new(system))
    };
    if path.contains("{secret:") {
        return Err(
            "the action's PATH contains a secret, so this worker cannot check its directories"
                .into(),
        );
    }
    if let Some(entry) = path.split(':').find(|entry| !is_trusted(Path::new(entry))) {
        return Err(format!(
            "the action's PATH contains {entry:?}, which is neither a system directory nor below {}",
            listed()
        ));
    }
    let program = find(action.command.program(), path)?;
    let shown = program.display();
    if !is_stable_path(&program) {
        return Err(format!(
            "the program {shown} must be an absolute path without \"..\", and not in /proc or /dev/fd"
        ));
    }
    let file = program.canonicalize().map_err(|error| format!("the program {shown}: {error}"))?;
    if !is_allowed(&file) {
        return Err(format!("the program {shown} is not below {}", listed()));
    }
    Ok(direct_link(&program, &file).filter(|link| is_allowed(link)).unwrap_or(file))
}

fn check_variables(environment: &BTreeMap<String, String>) -> Result<(), String> {
    let loads_code = |name: &str, value: &str| {
        // Only interactive shells read the file in `ENV`, and `ENV=production` is common.
        name == "ENV" && value.contains(['/', '$', '`', '{'])
            || CODE_VARIABLES.split_whitespace().any(|pattern| matches(pattern, name))
    };
    match environment.iter().find(|(name, value)| loads_code(name, value)) {
        None => Ok(()),
        Some((name, _)) => Err(format!(
            "the action sets {name}, which can load code from outside the directories that this worker allows; set \
             it in the program instead"
        )),
    }
}

/// Returns whether the path is absolute, has no `..`, and resolves the same way for the worker and the job.
fn is_stable_path(path: &Path) -> bool {
    path.is_absolute()
        && !path.components().any(|part| part == Component::ParentDir)
        && !path.starts_with("/proc")
        && !path.starts_with("/dev/fd")
}

/// Returns the path of `program` if it is a direct symlink to `file`. Executing the symlink preserves `$0`,
/// which some scripts dispatch on.
fn direct_link(program: &Path, file: &Path) -> Option<PathBuf> {
    let dir = program.parent()?.canonicalize().ok()?;
    let link = dir.join(program.file_name()?);
    (dir.join(link.read_link().ok()?) == file).then_some(link)
}
