//! The directories in `results_dir`, one for each action or application, so that a job can be shown only some of them.
//!
//! They are all below one directory. `results_dir` itself may have the files of ordinary jobs too.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::{Component, Path, PathBuf};

use stint_core::JobId;

use crate::config::private::RESULTS;
use crate::host::files::entries;
use crate::limits::disk::RESULTS_SAMPLED_MAX;

/// The extension of the directory with the results of an action's descendants.
pub(crate) const CHILDREN: &str = "children";

/// The directory for the results whose action is unknown.
const UNSORTED: &str = "earlier";

/// The file that exists while results without a directory have to be moved. At other times, a file with such a name is a job's.
const PENDING: &str = ".unsorted";

/// Returns the canonical directory that has the directories of all actions, unless it cannot be created.
pub(super) fn create_root(results_dir: &Path) -> Option<PathBuf> {
    if !results_dir.join(RESULTS).exists() {
        request_move(results_dir);
    }
    create(results_dir, RESULTS.as_ref()).and_then(fs::canonicalize).ok()
}

/// Returns whether an earlier release has stored results there.
fn has_earlier(results_dir: &Path) -> bool {
    [PENDING, UNSORTED].iter().any(|name| results_dir.join(RESULTS).join(name).exists())
}

/// Makes [`move_unsorted`] move the files that are named like results, if there are any.
pub(super) fn request_move(results_dir: &Path) {
    if unsorted(results_dir).next().is_some() {
        let root = create(results_dir, RESULTS.as_ref());
        root.and_then(|root| File::create(root.join(PENDING))).ok();
    }
}

/// Lists the directories of children below `root`, at any depth, and then the other entries of all these.
pub(crate) fn list(root: &Path) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let (mut children, mut others, mut unlisted) = (Vec::new(), Vec::new(), vec![root.to_owned()]);
    while let Some(dir) = unlisted.pop() {
        for path in entries(&dir) {
            let has_more = path.extension().is_some_and(|it| it == CHILDREN);
            if has_more { &mut unlisted } else { &mut others }.push(path);
        }
        children.extend((dir != root).then_some(dir));
    }
    (children, others)
}

/// Returns the directories of the results that a step's input names, relative to those of all actions. It leaves out those
/// that are not from the workflow with the directory `own`, in whichever set that was when they were stored.
pub(crate) fn named_in(input: &str, results_dir: &Path, own: &Path) -> Vec<PathBuf> {
    let root = format!("{}/", results_dir.join(RESULTS).display());
    let without_set = |name: &OsStr| Some(name.to_str()?.rsplit_once('-')?.0.to_owned());
    let Some(workflow) = own.file_name().and_then(without_set) else { return Vec::new() };
    let is_end = |c: char| !c.is_ascii_alphanumeric() && !"-_.@/".contains(c);
    let paths = input.split(&root).skip(1).filter_map(|rest| rest.split(is_end).next());
    let is_own = |dir: &&Path| {
        dir.components().all(|it| matches!(it, Component::Normal(_)))
            && dir.iter().filter_map(without_set).any(|name| name == workflow)
    };
    paths.filter_map(|it| Path::new(it).parent()).filter(is_own).map(Path::to_owned).collect()
}

/// Returns the directory for a result whose action is unknown, relative to `results_dir`.
pub(crate) fn unsorted_dir(team: Option<&str>) -> PathBuf {
    Path::new(RESULTS).join(team.map_or_default(|team| format!("@{team}"))).join(UNSORTED)
}

/// Returns the directory to hide. That is all of `results_dir` if it has results without a directory, and nothing else.
/// This reads only a few entries, so `other_file` is the last one that [`find_other_file`] has returned.
pub(super) fn hidden_part(root: &Path, other_file: Option<&Path>) -> PathBuf {
    let results_dir = root.parent().unwrap_or(root);
    let mut sample = beside_root(results_dir).take(RESULTS_SAMPLED_MAX).peekable();
    let has_only_results = has_earlier(results_dir)
        && sample.peek().is_some()
        && sample.all(|it| is_result(&it))
        && !other_file.is_some_and(Path::exists);
    (if has_only_results { results_dir } else { root }).to_owned()
}

/// Returns an entry of `results_dir` that is not stint's.
pub(super) fn find_other_file(results_dir: &Path) -> Option<PathBuf> {
    beside_root(results_dir).find(|it| !is_result(it))
}

fn beside_root(results_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    entries(results_dir).filter(|it| !it.ends_with(RESULTS) && !it.ends_with("lost+found"))
}

/// Moves the results that have no directory below the hidden one. A symlink keeps the path of each valid for clients.
pub(super) fn move_unsorted(results_dir: &Path) {
    let pending = results_dir.join(RESULTS).join(PENDING);
    if !pending.exists() {
        return;
    }
    let errors = unsorted(results_dir).filter_map(|file| move_one(results_dir, &file).err());
    let finish =
        || create(results_dir, &unsorted_dir(None)).and_then(|_| fs::remove_file(&pending));
    if let Some(error) = errors.reduce(|first, _| first).or_else(|| finish().err())
        && pending.exists()
    {
        tracing::warn!(dir = %results_dir.display(), %error, "cannot hide a result of an earlier release");
    }
}

fn unsorted(results_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(results_dir).into_iter().flatten().flatten();
    let files = all.filter(|it| it.file_type().is_ok_and(|it| it.is_file()));
    files.map(|it| it.path()).filter(|it| is_result(it))
}

fn move_one(results_dir: &Path, file: &Path) -> io::Result<()> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let dir = unsorted_dir(name.split_once('@').map(|(_, team)| team));
    let moved = create(results_dir, &dir)?.join(&*name);
    // Other workers may do the same, and a client must find the file at any time.
    let link = moved.with_added_extension(getrandom::u64()?.to_string());
    fs::hard_link(file, &moved).or_else(|error| moved.is_file().ok_or(error))?;
    symlink(dir.join(&*name), &link)?;
    fs::rename(&link, file).inspect_err(|_| drop(fs::remove_file(&link)))
}

/// Returns whether a file is named `JOB-LEASE` or `JOB-LEASE@TEAM`.
fn is_result(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let run = name.split('@').next().and_then(|run| run.rsplit_once('-'));
    run.is_some_and(|(job, lease)| job.parse::<JobId>().is_ok() && lease.parse::<u64>().is_ok())
}

/// Creates a directory below `start`, for the same clients and workers. The permissions of `start` decide who can enter.
pub(crate) fn create(start: &Path, relative: &Path) -> io::Result<PathBuf> {
    let mut dir: PathBuf = start.components().chain(relative.components()).collect();
    if dir.is_dir() {
        return Ok(dir);
    }
    fs::create_dir_all(start)?;
    let model = fs::metadata(start)?;
    start.clone_into(&mut dir);
    for name in relative {
        let parent = File::open(&dir);
        dir.push(name);
        if fs::create_dir(&dir).is_ok() {
            parent?.sync_all()?;
            // A network file system may refuse both.
            chown(&dir, Some(model.uid()), Some(model.gid()))
                .or_else(|_| chown(&dir, None, Some(model.gid())))
                .ok();
            fs::set_permissions(&dir, Permissions::from_mode(model.mode() | 0o755)).ok();
        }
    }
    fs::create_dir_all(&dir).map(|()| dir)
}
