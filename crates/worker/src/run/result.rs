//! The file that a job writes its result to.
//!
//! Most runs have no result, so a process of the worker's own user gets only a path. Other users cannot enter
//! the worker's directory, and get a file in the temporary directory. The worker can read files that the job
//! cannot, so it follows no symlink and accepts only a file that the job's user owns.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{
    MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown, symlink,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Mode, OFlags};
use sha2::{Digest as _, Sha256};
use stint_core::limits::{ENCODING_BYTES_MAX, RESULT_BYTES_MAX, RESULT_LOCATION_BYTES_MAX};
use stint_core::{Job, JobResult, LeaseId, TeamReserve, is_encoding};
use stint_declare::Action;
use stint_guardian::Account;

use super::disk_share::{DiskShares, Space};
use super::{Context, RunInputs};
use crate::config::private::RESULTS;
use crate::handover::format::{self, PrivateResult};
use crate::host::files::entries;
use crate::host::proc::RunId;
use crate::host::wait::in_place;
use crate::isolation::{Homes, results};
use crate::limits::{DIRECTIVE_BYTES_MAX, RESULT_FILE_BYTES_MAX};
use crate::output::mask::Mask;

/// The environment variable with the file's path.
pub(crate) const VARIABLE: &str = "STINT_RESULT";

/// The extension of a result or input file in the directory of run records.
pub(super) const LOCAL_EXTENSION: &str = "result";

/// The extension of a symlink to such a file in the temporary directory. It allows cleanup after a crash.
pub(super) const LINK_EXTENSION: &str = "elsewhere";

/// The reason for rejecting a result with a credential. It continues the phrase "the job's result".
pub(super) const HAS_CREDENTIAL: &str = "contains a secret or a credential from one, and was not stored: \
    leave that out, and give the secret to the job that needs it";

/// The start of a result that has an encoding, which follows up to a tab.
const ENCODED: &str = "::stint-encoding ";

/// The text that a client library puts in the file while its handler runs.
const UNFINISHED: &str = "::stint-unfinished";

/// The result file of one run. Dropping this removes it.
#[derive(Debug)]
pub(crate) struct ResultFile {
    path: PathBuf,
    /// If the job runs as another user, that user's ID and the symlink to the file.
    other_user: Option<(u32, PathBuf)>,
    /// The size of the largest result that fits into the job's record.
    inline_bytes_max: usize,
    /// Whether a later step reads the result, which therefore must not be masked.
    pub(super) is_read: bool,
    private: Option<PrivateResult>,
    /// The directory for a large result, relative to `results_dir`.
    kept_in: PathBuf,
    /// The exit codes that have the effect of `::stint-no-retry` in the file.
    pub(super) no_retry_exit_codes: Vec<i32>,
    /// The result that a warm process has put in its reply. That process has not created the file.
    pub(crate) inline: Option<String>,
    /// The size of the encoding before the result.
    skipped: u64,
}

impl ResultFile {
    /// Prepares the file for a process that runs as `account`. With one, `dir` must be private to the worker.
    pub(crate) fn for_process(
        dir: &Path,
        lease: LeaseId,
        account: Option<&Account>,
    ) -> Result<Self, String> {
        let Some(account) = account else { return Ok(Self::local(dir, lease)) };
        let random =
            getrandom::u64().map_err(|error| format!("cannot generate a file name: {error}"))?;
        let path = std::env::temp_dir().join(format!("stint-result-{lease}-{random:016x}"));
        let link = dir.join(format!("{lease}.{LINK_EXTENSION}"));
        // Ignore errors: the job can still run, and only fails if it tries to write a result.
        symlink(&path, &link)
            .and_then(|()| create(&path))
            .and_then(|file| fchown(file, Some(account.uid), Some(account.gid)))
            .ok();
        Ok(Self {
            path,
            other_user: Some((account.uid, link)),
            inline_bytes_max: RESULT_BYTES_MAX,
            is_read: false,
            private: None,
            kept_in: PathBuf::new(),
            no_retry_exit_codes: Vec::new(),
            inline: None,
            skipped: 0,
        })
    }

    /// Creates a file to mount in a container. It is world-writable, because only the image knows its user.
    pub(crate) fn for_container(dir: &Path, lease: LeaseId) -> Result<Self, String> {
        let result_file = Self::local(dir, lease);
        create(&result_file.path)
            .and_then(|file| file.set_permissions(fs::Permissions::from_mode(0o666)))
            .map_err(|error| format!("the worker cannot create {}: {error}", result_file.path()))?;
        Ok(result_file)
    }

    /// Returns whether the container of this lease has a result file.
    pub(crate) fn exists(dir: &Path, lease: LeaseId) -> bool {
        local_path(dir, lease).try_exists().unwrap_or(true)
    }

    fn local(dir: &Path, lease: LeaseId) -> Self {
        Self::at(local_path(dir, lease))
    }

    fn at(path: PathBuf) -> Self {
        Self {
            path,
            other_user: None,
            kept_in: PathBuf::new(),
            inline_bytes_max: RESULT_BYTES_MAX,
            is_read: false,
            private: None,
            no_retry_exit_codes: Vec::new(),
            inline: None,
            skipped: 0,
        }
    }

    /// Prepares for a result that arrives in a message.
    pub(crate) fn in_memory() -> Self {
        let mut file = Self::at(PathBuf::new());
        file.inline = Some(String::new());
        file
    }

    /// Takes the result from a message, unless it is too large for the job's record or is not text.
    pub(crate) fn keep_inline(&mut self, result: &[u8]) -> bool {
        let text = str::from_utf8(result).ok().filter(|it| it.len() <= self.inline_bytes_max);
        text.map(|text| self.inline = Some(text.to_owned())).is_some()
    }

    /// Writes any other result from a message to a file in `dir`, which is private to the worker.
    pub(crate) fn write(&mut self, dir: &Path, lease: LeaseId, result: &[u8]) -> io::Result<()> {
        (self.path, self.inline) = (local_path(dir, lease), None);
        let written = create(&self.path).and_then(|mut file| file.write_all(result));
        written.inspect_err(|_| drop(fs::remove_file(&self.path)))
    }

    /// Uses the rules for the result of `run`, which depend on its action and on the steps that read it.
    pub(crate) fn with_rules_of(self, run: &RunInputs) -> Self {
        let user = self.other_user.as_ref().map(|(uid, _)| *uid);
        self.with_rules(&run.context, &run.job, &run.action, &run.context.parent_results, user)
    }

    /// Like [`Self::with_rules_of`]. `user` is the job's, unless that is the worker's own.
    pub(crate) fn with_rules(
        mut self,
        context: &Context,
        job: &Job,
        action: &Action,
        parent_results: &Path,
        user: Option<u32>,
    ) -> Self {
        let confinement = &action.confinement;
        let excludes_others = confinement.umask.is_some_and(|umask| umask & Mode::ROTH.bits() != 0);
        self.private = (context.secrets.scope.team.is_some() || excludes_others).then(|| {
            let in_container = || confinement.user.as_ref()?.parse().ok();
            PrivateResult { owner: user.or_else(in_container) }
        });
        self.kept_in = Path::new(RESULTS).join(parent_results).join(&context.owner.results);
        self.no_retry_exit_codes = action.no_retry_exit_codes.iter().copied().collect();
        self.inline_bytes_max = job.result_bytes_max(action.application.values.is_large);
        self.is_read = job.step().is_some_and(|step| step.context.is_read);
        self
    }

    pub(crate) fn save(&self) -> format::ResultFile {
        format::ResultFile {
            path: self.path.clone(),
            other_user: self.other_user.clone(),
            inline_bytes_max: Some(self.inline_bytes_max).filter(|max| *max != RESULT_BYTES_MAX),
            is_read: self.is_read,
            private: self.private,
            kept_in: self.kept_in.clone(),
            no_retry_exit_codes: self.no_retry_exit_codes.clone(),
            inline: self.inline.clone(),
        }
    }

    pub(crate) fn restore(saved: format::ResultFile) -> Self {
        let inline_bytes_max = saved.inline_bytes_max.unwrap_or(RESULT_BYTES_MAX);
        Self {
            path: saved.path,
            other_user: saved.other_user,
            inline_bytes_max,
            is_read: saved.is_read,
            private: saved.private,
            kept_in: saved.kept_in,
            no_retry_exit_codes: saved.no_retry_exit_codes,
            inline: saved.inline,
            skipped: 0,
        }
    }

    pub(crate) fn path(&self) -> String {
        self.path.to_string_lossy().into_owned()
    }

    /// Returns whether reading and dropping this can block on the disk.
    pub(super) fn needs_disk(&self) -> bool {
        self.inline.is_none() || self.other_user.is_some()
    }

    /// Returns whether the job has written a result.
    pub(crate) fn is_used(&self) -> bool {
        self.inline.is_some() || fs::symlink_metadata(&self.path).is_ok_and(|found| found.len() > 0)
    }

    /// Removes the encoding from the start of the result of a process that has exited with 0, and returns it.
    pub(super) fn take_encoding(&mut self) -> Result<Option<Arc<str>>, &'static str> {
        let mut start = self.inline.clone().unwrap_or_default().into_bytes();
        if self.inline.is_none()
            && let Ok((file, _)) = self.open()
        {
            let most = (ENCODED.len() + ENCODING_BYTES_MAX + 1).try_into().unwrap_or(u64::MAX);
            BufReader::new(file.take(most)).read_until(b'\t', &mut start).ok();
        }
        if start.starts_with(UNFINISHED.as_bytes()) {
            return Err("the process exited with 0 before its handler had returned");
        }
        let Some(rest) = start.strip_prefix(ENCODED.as_bytes()) else { return Ok(None) };
        let (encoding, result) = str::from_utf8(rest)
            .ok()
            .and_then(|rest| rest.split_once('\t'))
            .filter(|(text, _)| is_encoding(text))
            .ok_or("the job ran, but the encoding of its result is invalid or too large")?;
        self.skipped = start.len().try_into().unwrap_or(u64::MAX);
        self.inline = self.inline.as_ref().map(|_| result.to_owned());
        Ok(Some(encoding.into()))
    }

    /// Reads the result, or stores it as a file unless it has a credential of `secrets`. The error text continues the
    /// phrase "the job's result".
    pub(crate) fn read(
        &self,
        results_dir: Option<&Path>,
        run_id: RunId,
        team: Option<&str>,
        shares: &DiskShares,
        secrets: &Mask,
    ) -> Result<JobResult, String> {
        if let Some(text) = &self.inline {
            return Ok(JobResult::Inline(text.as_str().into()));
        }
        let (file, bytes) = self.open()?;
        let bytes = bytes.saturating_sub(self.skipped);
        if bytes > RESULT_FILE_BYTES_MAX {
            return Err(format!("has {bytes} bytes, more than {RESULT_FILE_BYTES_MAX}"));
        }
        let unreadable = |error| format!("cannot be read: {error}");
        let from_start =
            || (&file).seek(SeekFrom::Start(self.skipped)).map(|_| (&file).take(bytes));
        if usize::try_from(bytes).is_ok_and(|bytes| bytes <= self.inline_bytes_max) {
            let mut inline = Vec::new();
            from_start().and_then(|mut it| it.read_to_end(&mut inline)).map_err(unreadable)?;
            if let Ok(text) = str::from_utf8(&inline) {
                return Ok(JobResult::Inline(text.into()));
            }
        }
        let Some(dir) = results_dir else {
            return Err(format!(
                "of {bytes} bytes is not UTF-8 text of at most {}: set \
                 worker.results_dir to keep such results as files",
                self.inline_bytes_max
            ));
        };
        let found = from_start().and_then(|file| secrets.finds_credential_in_file(file));
        if found.map_err(unreadable)? {
            return Err(HAS_CREDENTIAL.to_owned());
        }
        if let Some(team) = team
            && let Some(space) = Space::of(dir)
        {
            shares
                .take(team, TeamReserve::ResultBytes, bytes, space, || results_of(dir, team))
                .map_err(|error| format!("cannot be stored: {error}"))?;
        }
        let unstored = |error| format!("cannot be stored in {}: {error}", dir.display());
        // A run that was adopted from an earlier release has no directory.
        let kept_in =
            if self.kept_in.is_empty() { &results::unsorted_dir(team) } else { &self.kept_in };
        let path = results::create(dir, kept_in).map_err(unstored)?.join(file_name(run_id, team));
        store(from_start().map_err(unreadable)?, dir, &path, self.private).map_err(|error| {
            fs::remove_file(&path).ok();
            unstored(error)
        })
    }

    /// Returns the start of the first line, even if the whole result cannot be kept.
    pub(super) fn first_line(&self) -> Option<String> {
        if let Some(text) = &self.inline {
            return text.lines().next().map(str::to_owned);
        }
        let (file, _) = self.open().ok()?;
        BufReader::new(file.take(DIRECTIVE_BYTES_MAX)).lines().next()?.ok()
    }

    fn open(&self) -> Result<(File, u64), String> {
        let wrong_owner = || {
            format!("is not a regular file owned by the job's user: write directly to ${VARIABLE}")
        };
        // Opening a named pipe would block.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match rustix::fs::open(&self.path, flags, Mode::empty()) {
            Ok(file) => File::from(file),
            Err(rustix::io::Errno::LOOP) => return Err(wrong_owner()),
            Err(error) => return Err(format!("cannot be read: {error}")),
        };
        let found = file.metadata().map_err(|error| format!("cannot be read: {error}"))?;
        if !found.is_file() || self.other_user.as_ref().is_some_and(|(uid, _)| *uid != found.uid())
        {
            return Err(wrong_owner());
        }
        Ok((file, found.len()))
    }
}

impl Drop for ResultFile {
    fn drop(&mut self) {
        if !self.needs_disk() {
            return;
        }
        in_place(|| {
            fs::remove_file(&self.path).ok();
            if let Some((_, link)) = &self.other_user {
                fs::remove_file(link).ok();
            }
        });
    }
}

fn file_name(RunId { job, lease }: RunId, team: Option<&str>) -> String {
    team.map_or_else(|| format!("{job}-{lease}"), |team| format!("{job}-{lease}@{team}"))
}

fn results_of(dir: &Path, team: &str) -> Vec<PathBuf> {
    of_teams(dir).filter(|(owner, _)| owner == team).map(|(_, path)| path).collect()
}

/// Lists the files and directories that have the stored results of teams, each with its team.
pub(super) fn of_teams(dir: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    entries(dir)
        .chain(results::list(&dir.join(RESULTS)).1)
        .filter_map(|path| Some((path.file_name()?.to_str()?.split_once('@')?.1.to_owned(), path)))
}

/// Returns the path of the result file of a running job. `dir` is private to the worker.
pub(super) fn path_of(dir: &Path, lease: LeaseId) -> PathBuf {
    fs::read_link(dir.join(format!("{lease}.{LINK_EXTENSION}")))
        .unwrap_or_else(|_| local_path(dir, lease))
}

pub(super) fn local_path(dir: &Path, lease: LeaseId) -> PathBuf {
    dir.join(format!("{lease}.{LOCAL_EXTENSION}"))
}

/// Removes the result and input files that a killed worker left behind.
pub(crate) fn remove_leftovers(records_dir: &Path) {
    let job_dirs = records_dir.parent().into_iter().flat_map(Homes::files_dirs);
    for path in job_dirs.chain([records_dir.to_owned()]).flat_map(|dir| entries(&dir)) {
        let extension = path.extension().unwrap_or_default();
        // A job could leave a link to any file in its own directory.
        if extension == LINK_EXTENSION && path.starts_with(records_dir) {
            fs::read_link(&path).and_then(fs::remove_file).ok();
        }
        if extension == LINK_EXTENSION || extension == LOCAL_EXTENSION {
            fs::remove_file(&path).ok();
        }
    }
}

pub(super) fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// Copies a result to `path` below `dir`, and syncs it before the log refers to it.
fn store(
    from: impl Read,
    dir: &Path,
    path: &Path,
    private: Option<PrivateResult>,
) -> io::Result<JobResult> {
    let location = path.to_string_lossy().into_owned();
    if location.len() > RESULT_LOCATION_BYTES_MAX {
        return Err(io::Error::other("the path is too long"));
    }
    // The operator shares results through the group of a set-group-ID directory.
    let group =
        Some(fs::metadata(dir)?).filter(|it| it.mode() & Mode::SGID.bits() != 0).map(|it| it.gid());
    let mut to = match private {
        Some(private) => create_private(path, private, group.is_some())?,
        None => File::create_new(path)?,
    };
    fchown(&to, None, group).ok();
    let (mut from, mut hash) = (BufReader::new(from), Sha256::new());
    while let part @ [_, ..] = from.fill_buf()? {
        hash.update(part);
        to.write_all(part)?;
        let count = part.len();
        from.consume(count);
    }
    to.sync_all()?;
    File::open(path.parent().unwrap_or(dir))?.sync_all()?;
    Ok(JobResult::Reference {
        location,
        bytes: to.metadata()?.len(),
        sha256: hash.finalize().into(),
    })
}

/// Creates a file that only its owner can read, and perhaps its group.
fn create_private(path: &Path, private: PrivateResult, has_group: bool) -> io::Result<File> {
    let file = create(path)?;
    if has_group {
        file.set_permissions(fs::Permissions::from_mode(0o640))?;
    }
    // This fails on a network file system that squashes root. The result is still kept, and still private.
    if let Err(error) = fchown(&file, private.owner, None) {
        tracing::warn!(path = %path.display(), %error, "cannot give a result file to the job's user");
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use stint_core::JobId;

    use super::*;

    #[test]
    fn a_result_owned_by_another_user_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let run_id = RunId { lease: LeaseId(3), job: JobId::from_bytes([3; 16]) };
        let other = Account { uid: 54_321, gid: 54_321, groups: Vec::new(), label: String::new() };
        let result_file = ResultFile::for_process(dir.path(), run_id.lease, Some(&other)).unwrap();
        assert!(!result_file.is_used());
        fs::remove_file(&result_file.path).unwrap();
        fs::write(&result_file.path, "the worker's own").unwrap();
        assert!(
            result_file
                .read(None, run_id, None, &DiskShares::default(), &Mask::default())
                .unwrap_err()
                .contains("owned by the job's user")
        );
        remove_leftovers(dir.path());
        assert!(!result_file.path.exists());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn results_count_towards_their_teams_share() {
        let (dir, results) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let run_id = RunId { lease: LeaseId(3), job: JobId::from_bytes([3; 16]) };
        let file = ResultFile::local(dir.path(), run_id.lease);
        fs::write(&file.path, vec![1; 400_000]).unwrap();
        file.read(
            Some(results.path()),
            run_id,
            Some("busy"),
            &DiskShares::default(),
            &Mask::default(),
        )
        .unwrap();
        let (shares, space) =
            (DiskShares::default(), Space { total_bytes: 1_000_000, free_bytes: 100_000 });
        let take = |team| {
            shares.take(team, TeamReserve::ResultBytes, 70_000, space, || {
                results_of(results.path(), team)
            })
        };
        assert!(take("busy").unwrap_err().to_string().contains("over its share"));
        take("quiet").unwrap();
    }
}
