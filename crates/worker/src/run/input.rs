//! The files that pass the gathered results of a `for_each` step to a later step, or large parameters or the
//! cluster's CA to a job.
//!
//! They are stored like [result files](super::result): in the directory of the action's jobs, in the worker's private
//! directory for a container, or in the temporary directory if the job runs as another user.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stint_core::limits::ENCODING_BYTES_MAX;
use stint_core::{Job, JobId, LeaseId, encoding_of_list, fits_environment};
use stint_declare::{Action, MountOptions, Volume};
use stint_guardian::Account;
use stint_pause::RetryPause;
use stint_worker_api::{Error, InputPage};

use super::result::{LINK_EXTENSION, LOCAL_EXTENSION, create};
use super::{Context, invocation};
use crate::host::account;
use crate::host::files::create_dir;
use crate::host::path::short_hash;
use crate::host::wait::{blocking, in_place};
use crate::isolation::{FILES, Isolator, results};
use crate::limits::{BACKOFF_MAX, BACKOFF_MIN};

/// The directory of the input files inside a container.
const CONTAINER_DIR: &str = "/run/stint/inputs";

/// The input files of one run, and the symlinks to them. Dropping this removes them.
#[derive(Debug, Default)]
pub(crate) struct InputFiles(pub(crate) Vec<PathBuf>);

/// A job whose inputs are on disk.
pub(crate) struct Fetched {
    /// The job, with the path of a file as the value of each input parameter.
    pub(crate) job: Arc<Job>,
    pub(crate) files: InputFiles,
    /// The mounts that make those paths valid in a container.
    pub(crate) volumes: Vec<Volume>,
}

/// The kind of process that reads an input file.
enum Reader {
    SameUser,
    OtherUser(Account),
    Container,
}

/// Downloads the inputs of `job`, retrying while the cluster is unavailable, and lets it read the large results that they
/// name. Cancel safe.
pub(crate) async fn fetch(
    context: &mut Context,
    job: &Arc<Job>,
    lease: LeaseId,
    action: &Action,
) -> Result<Fetched, String> {
    let mut fetched =
        Fetched { job: Arc::clone(job), files: InputFiles::default(), volumes: Vec::new() };
    for (index, (parameter, _)) in job.inputs().enumerate() {
        let failed = |why: String| format!("cannot fetch the input \"{parameter}\": {why}");
        let reader = Reader::of(action).await.map_err(failed)?;
        let (dir, name) = (reader.dir(context), format!("{lease}-input-{index}"));
        let (file, path, mut created) =
            blocking(move || reader.create_file(&dir()?.join(name), "json"))
                .await
                .map_err(failed)?;
        fetched.files.0.append(&mut created.0);
        let encoding = download(context, job.id, parameter, file).await.map_err(failed)?;
        let mut path = path.to_string_lossy().into_owned();
        if action.container.is_some() {
            let target = format!("{CONTAINER_DIR}/{index}.json");
            let source = std::mem::replace(&mut path, target.clone());
            fetched.volumes.push(Volume { source, target, options: MountOptions::READ_ONLY });
        }
        let spec = &mut Arc::make_mut(&mut fetched.job).spec;
        let all = spec.parameters.get_or_insert_default();
        all.insert(parameter.to_owned(), path);
        if let Some(encoding) = encoding {
            all.set_encoding(parameter, &encoding);
        }
    }
    Ok(fetched)
}

/// Checks whether the job's parameters reach its process in a file.
pub(crate) fn needs_file(job: &Job, action: &Action) -> bool {
    action.application.values.is_large
        && job.spec.parameters.as_ref().is_some_and(|all| !fits_environment(all))
}

/// Moves the parameters of a fetched job to a file, and returns the variable with its path.
pub(crate) async fn move_parameters(
    context: &Context,
    lease: LeaseId,
    action: &Action,
    fetched: &mut Fetched,
) -> Result<(String, String), String> {
    let parameters = Arc::make_mut(&mut fetched.job).spec.parameters.take().unwrap_or_default();
    invocation::validate(action, &parameters)?;
    let reader = Reader::of(action).await?;
    let dir = reader.dir(context);
    let (path, mut created) = blocking(move || {
        let stem = dir()?.join(format!("{lease}-variables"));
        let (mut file, path, created) = reader.create_file(&stem, "json")?;
        let all: serde_json::Value = invocation::parameter_variables(&parameters).collect();
        file.write_all(all.to_string().as_bytes())
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        Ok::<_, String>((path, created))
    })
    .await?;
    fetched.files.0.append(&mut created.0);
    Ok(("STINT_VARIABLES_FILE".to_owned(), path.to_string_lossy().into_owned()))
}

/// Points `STINT_CA` in `access` to a copy, if the job may be unable to read the worker's file.
pub(crate) async fn share_ca(
    context: &Context,
    lease: LeaseId,
    action: &Action,
    access: &mut [(String, String)],
    files: &mut InputFiles,
) -> Result<(), String> {
    let Some((_, variable)) =
        access.iter_mut().find(|(name, _)| name == super::access::CA_VARIABLE)
    else {
        return Ok(());
    };
    // An unknown user is reported when the process starts.
    let Ok(reader) = Reader::of(action).await else { return Ok(()) };
    let (ca, dir) = (PathBuf::from(&*variable), reader.dir(context));
    let isolator = Arc::clone(&context.isolator);
    let copy = blocking(move || {
        (!is_shared(&reader, &ca, &isolator))
            .then(|| copy_certificates(&ca, &reader, &dir()?.join(format!("{lease}-ca"))))
    });
    if let Some((path, mut created)) = copy.await.transpose()? {
        files.0.append(&mut created.0);
        *variable = path.to_string_lossy().into_owned();
    }
    Ok(())
}

/// Returns whether `reader` can do without a copy of one of the worker's files.
fn is_shared(reader: &Reader, file: &Path, isolator: &Isolator) -> bool {
    let is_open = |path: &Path| {
        fs::metadata(path).is_ok_and(|found| {
            found.permissions().mode() & if found.is_dir() { 0o001 } else { 0o004 } != 0
        })
    };
    // A missing file cannot be copied, and matters only to a job that calls the cluster.
    let Ok(real) = file.canonicalize() else { return true };
    match reader {
        Reader::SameUser | Reader::OtherUser(_) if isolator.overlap(&real).is_some() => false,
        Reader::SameUser => true,
        Reader::OtherUser(_) => file.ancestors().chain(real.ancestors()).all(is_open),
        // The file is mounted without its directories.
        Reader::Container => is_open(&real),
    }
}

/// Copies only the certificates of a PEM file, which may be private because it also has a key.
fn copy_certificates(
    ca: &Path,
    reader: &Reader,
    stem: &Path,
) -> Result<(PathBuf, InputFiles), String> {
    let failed = |why: String| format!("cannot copy {} for the job's user: {why}", ca.display());
    let pem = stint_text::read(ca).map_err(|error| failed(error.to_string()))?;
    // The jobs of a warm process share a connection only if they get the same path.
    let lasting = stem.with_file_name(format!("ca-{:016x}.pem", short_hash(pem.as_bytes())));
    let is_lasting = matches!(reader, Reader::SameUser);
    if is_lasting && lasting.exists() {
        return Ok((lasting, InputFiles::default()));
    }
    let (mut file, path, created) = reader.create_file(stem, "pem").map_err(failed)?;
    let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
    for (body, _) in pem.split(begin).skip(1).filter_map(|block| block.split_once(end)) {
        writeln!(file, "{begin}{body}{end}").map_err(|error| failed(error.to_string()))?;
    }
    if !is_lasting {
        return Ok((path, created));
    }
    // A power cut must not leave an empty copy.
    let kept = file.sync_all().and_then(|()| fs::rename(path, &lasting));
    kept.map(|()| (lasting, InputFiles::default())).map_err(|error| failed(error.to_string()))
}

impl Reader {
    /// Returns a blocking function that finds the directory for this reader's files, or for the links to them.
    fn dir(&self, context: &Context) -> impl FnOnce() -> Result<PathBuf, String> + use<> {
        let own = matches!(self, Self::SameUser).then(|| Arc::clone(&context.owner));
        let (isolator, records) = (Arc::clone(&context.isolator), context.records.dir.clone());
        move || {
            let Some(owner) = own else { return Ok(records) };
            let place = isolator.homes.open(&owner.record);
            place
                .map(|it| it.dir.join(FILES))
                .map_err(|error| format!("cannot create the job's directories: {error}"))
        }
    }

    async fn of(action: &Action) -> Result<Self, String> {
        if action.container.is_some() {
            return Ok(Self::Container);
        }
        let confinement = action.confinement.clone();
        let identity = blocking(move || account::resolve(&confinement)).await?;
        Ok(identity.account.map_or(Self::SameUser, Self::OtherUser))
    }

    /// Creates an empty file for this reader. `stem` is a path without extension in [`dir`](Self::dir).
    fn create_file(
        &self,
        stem: &Path,
        format: &str,
    ) -> Result<(File, PathBuf, InputFiles), String> {
        let mut created = InputFiles::default();
        let mut path = stem.with_extension(LOCAL_EXTENSION);
        let mut prepare = || {
            stem.parent().map_or(Ok(()), create_dir)?;
            if let Self::OtherUser(_) = self {
                let random =
                    getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
                path = std::env::temp_dir().join(format!("stint-input-{random:016x}.{format}"));
                let link = stem.with_extension(LINK_EXTENSION);
                symlink(&path, &link)?;
                created.0.push(link);
            }
            let file = create(&path)?;
            created.0.push(path.clone());
            match self {
                Self::SameUser => {}
                Self::OtherUser(account) => fchown(&file, Some(account.uid), Some(account.gid))?,
                // Only the image knows the container's user.
                Self::Container => file.set_permissions(fs::Permissions::from_mode(0o444))?,
            }
            io::Result::Ok(file)
        };
        match prepare() {
            Ok(file) => Ok((file, path, created)),
            Err(error) => Err(format!("cannot create {}: {error}", path.display())),
        }
    }
}

/// Writes an input to `file`, and returns the encoding of its content.
async fn download(
    context: &mut Context,
    job: JobId,
    parameter: &str,
    mut file: File,
) -> Result<Option<String>, String> {
    let (mut position, mut items) = (Some(0), Vec::new());
    let mut backoff = RetryPause::new(BACKOFF_MIN, BACKOFF_MAX);
    while let Some(from) = position {
        match context.cluster.input(job, parameter.to_owned(), from).await {
            Ok(InputPage { text, encodings, next }) => {
                items.extend(encodings);
                allow_named_results(context, &text);
                let written = blocking(move || file.write_all(text.as_bytes()).map(|()| file));
                file = written.await.map_err(|error| format!("cannot write the file: {error}"))?;
                position = next;
                backoff.reset();
            }
            Err(Error::Refused(reason)) => return Err(reason),
            // If the worker has lost its cluster for good, the run gets an order to stop.
            Err(error) => {
                tracing::debug!(%job, %error, "cannot fetch an input; retrying");
                tokio::time::sleep(backoff.take()).await;
            }
        }
    }
    match encoding_of_list(&items) {
        Some(text) if text.len() > ENCODING_BYTES_MAX => Err(format!(
            "the types of its items take more than {ENCODING_BYTES_MAX} bytes: return values of fewer shapes"
        )),
        encoding => Ok(encoding),
    }
}

fn allow_named_results(context: &mut Context, input: &str) {
    let Context { results_dir: Some(results_dir), parent_results, owner, .. } = context else {
        return;
    };
    for dir in results::named_in(input, results_dir, parent_results) {
        if !owner.reads.iter().any(|it| dir.starts_with(it)) {
            Arc::make_mut(owner).reads.insert(dir);
        }
    }
}

impl Drop for InputFiles {
    fn drop(&mut self) {
        for path in self.0.iter().rev() {
            in_place(|| fs::remove_file(path)).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;
    use crate::run::result::remove_leftovers;

    fn readers() -> [Reader; 3] {
        let (uid, gid) = (rustix::process::getuid().as_raw(), rustix::process::getgid().as_raw());
        let account = Account { uid, gid, groups: Vec::new(), label: String::new() };
        [Reader::SameUser, Reader::OtherUser(account), Reader::Container]
    }

    #[test]
    fn input_files_are_removed_after_a_run_and_after_a_crash() {
        for (reader, has_crashed) in readers().iter().flat_map(|it| [(it, false), (it, true)]) {
            let dir = tempfile::tempdir().unwrap();
            let (_, path, mut files) =
                reader.create_file(&dir.path().join("3-input-0"), "json").unwrap();
            let is_public = fs::metadata(&path).unwrap().mode() & 0o077 != 0;
            assert_eq!(is_public, matches!(reader, Reader::Container));
            if has_crashed {
                files.0.clear();
                remove_leftovers(dir.path());
            }
            drop(files);
            assert!(!path.exists());
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        }
    }
}
