//! The host's mount table: the other paths that lead to a file, and the mounts that a job's namespace does not receive.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Mode, OFlags};

/// The options that name the directories of an overlay.
const LAYER_OPTIONS: [&str; 3] = ["lowerdir=", "lowerdir+=", "upperdir="];

/// The mounts of this process at one time. Empty if they cannot be read.
#[derive(Debug, Default)]
pub(crate) struct MountTable {
    mounts: Vec<Mount>,
    file: Option<File>,
    /// The kernel reports a change only once.
    has_changed: AtomicBool,
}

/// One line of `/proc/self/mountinfo`.
#[derive(Debug, Hash)]
pub(crate) struct Mount {
    id: String,
    parent: String,
    device: String,
    /// The directory of the file system that it shows.
    root: PathBuf,
    pub(crate) point: PathBuf,
    /// Whether mounts on it also appear in copies of the namespace.
    is_shared: bool,
    pub(crate) source: String,
    /// The directories that an overlay shows. Of one that was given as a relative path, only the end is known.
    layers: Vec<PathBuf>,
}

impl MountTable {
    pub(crate) fn read() -> Self {
        Self::of("/proc/self".as_ref())
    }

    /// Reads the mounts of the process that has this directory in `/proc`.
    pub(crate) fn of(process: &Path) -> Self {
        let (mut file, mut text) = (File::open(process.join("mountinfo")).ok(), Vec::new());
        file.as_mut().and_then(|file| file.read_to_end(&mut text).ok());
        let mounts = text.split(|byte| *byte == b'\n').filter_map(Mount::parse).collect();
        Self { mounts, file, has_changed: AtomicBool::new(false) }
    }

    /// Returns whether nothing was mounted or unmounted since the table was read.
    pub(crate) fn is_current(&self) -> bool {
        self.stays_current(Duration::ZERO)
    }

    /// Waits until something is mounted or unmounted. Returns true if the time is up first.
    pub(crate) fn stays_current(&self, time: Duration) -> bool {
        let file = self.file.iter().map(|file| PollFd::new(file, PollFlags::PRI));
        let has_event = poll(&mut Vec::from_iter(file), time.try_into().ok().as_ref()) != Ok(0);
        !(self.has_changed.fetch_or(has_event, Ordering::Relaxed) || has_event)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Mount> {
        self.mounts.iter()
    }

    /// Returns the path to unmount so that `cover` is gone, unless that would show one of the `host`'s `hidden` paths.
    ///
    /// A cover keeps the mounts below it alive when the host removes them. Then all must go at once. This compares only
    /// the two tables, because the host's paths may lead elsewhere by now. `host` must be the newer one.
    pub(crate) fn to_detach<'a>(
        &'a self,
        cover: &'a Mount,
        host: &Self,
        hidden: &[PathBuf],
    ) -> Option<&'a Path> {
        let below =
            |mount: &Mount| self.all().find(|it| it.id == mount.parent && it.id != mount.id);
        let is_removed = |mount: &&Mount| {
            let place = (&mount.device, &mount.root, &mount.point);
            !host.all().any(|it| (&it.device, &it.root, &it.point) == place)
        };
        let holder = below(cover)?;
        let removed = std::iter::successors(Some(holder), |it| below(it)).take_while(is_removed);
        let target = removed.last().unwrap_or(cover);
        let covered = joined(&holder.root, cover.point.strip_prefix(&holder.point).ok()?);
        let is_covered = |(source, part): (&Mount, PathBuf)| {
            source.device == holder.device
                && (part.starts_with(&covered) || covered.starts_with(&part))
        };
        let is_safe = target.point != cover.point
            || holder.layers.is_empty()
                && !hidden.iter().flat_map(|path| host.parts(path)).any(is_covered);
        is_safe.then_some(&target.point)
    }

    /// Returns the mounts that a copy of the namespace has only if it was made after them.
    pub(crate) fn unpropagated(&self) -> impl Iterator<Item = &Mount> {
        let shared = self.all().filter(|it| it.is_shared).map(|it| &it.id);
        let shared: BTreeSet<_> = shared.collect();
        self.all().filter(move |it| !shared.contains(&it.parent))
    }

    /// Returns the mounts that hold the canonical `path` or are inside it, each with the part of its file system.
    fn parts<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = (&'a Mount, PathBuf)> {
        let holder = mount_id(path).and_then(|id| self.all().find(|it| it.id == id));
        let own =
            holder.and_then(|it| Some((it, joined(&it.root, path.strip_prefix(&it.point).ok()?))));
        let inner = self.all().filter(move |it| it.point.starts_with(path) && it.point != path);
        own.into_iter().chain(inner.map(|it| (it, it.root.clone())))
    }

    /// Returns every path at which a mount shows the canonical `path`, or a part of it.
    pub(crate) fn aliases(&self, path: &Path) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for (source, part) in self.parts(path) {
            for other in self.all().filter(|it| it.device == source.device && it.id != source.id) {
                let alias = match part.strip_prefix(&other.root) {
                    Ok(rest) => joined(&other.point, rest),
                    Err(_) if other.root.starts_with(&part) => other.point.clone(),
                    Err(_) => continue,
                };
                // Another mount may be on top.
                if mount_id(&alias).is_some_and(|id| id == other.id) {
                    found.push(alias);
                }
            }
        }
        for overlay in self.all() {
            let parts =
                path.ancestors().filter(|dir| overlay.layers.iter().any(|it| dir.ends_with(it)));
            let parts = parts.filter_map(|layer| path.strip_prefix(layer).ok());
            let parts = parts.map(|part| Path::new("/").join(part));
            let aliases = parts.filter_map(|it| {
                Some(joined(&overlay.point, it.strip_prefix(&overlay.root).ok()?))
            });
            found
                .extend(aliases.filter(|alias| mount_id(alias).is_some_and(|id| id == overlay.id)));
        }
        found
    }
}

impl Mount {
    fn parse(line: &[u8]) -> Option<Self> {
        let mut fields = line.split(|byte| *byte == b' ');
        let mut text = || String::from_utf8(fields.next()?.to_vec()).ok();
        let (id, parent, device) = (text()?, text()?, text()?);
        let (root, point) = (unescape(fields.next()?), unescape(fields.next()?));
        let is_shared = fields.take_while(|it| *it != b"-").any(|it| it.starts_with(b"shared:"));
        let mut last = line.rsplit(|byte| *byte == b' ');
        let options = last.next()?.split(|byte| *byte == b',');
        let source = String::from_utf8_lossy(last.next()?).into_owned();
        let lists = options.filter_map(|it| {
            LAYER_OPTIONS.iter().find_map(|name| it.strip_prefix(name.as_bytes()))
        });
        let layers = lists.flat_map(|list| list.split(|byte| *byte == b':')).map(unescape);
        let names =
            |layer: PathBuf| layer.iter().skip_while(|it| *it == "." || *it == "..").collect();
        let layers = layers.map(names).filter(|it: &PathBuf| !it.is_empty()).collect();
        Some(Self { id, parent, device, root, point, is_shared, source, layers })
    }
}

/// Returns the ID of the mount that `path` is on. `statx` has it only from Linux 5.8.
pub(crate) fn mount_id(path: &Path) -> Option<String> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = rustix::fs::open(path, flags, Mode::empty()).ok()?;
    let text = fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())).ok()?;
    text.lines().find_map(|line| Some(line.strip_prefix("mnt_id:")?.trim().to_owned()))
}

/// Joins two paths without a final slash, which the path of a file must not have.
fn joined(start: &Path, rest: &Path) -> PathBuf {
    start.components().chain(rest.components()).collect()
}

/// Decodes the octal escapes with which the kernel writes spaces and backslashes.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        bytes.extend(str::from_utf8(digits).ok().and_then(|it| u8::from_str_radix(it, 8).ok()));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(text: &str) -> MountTable {
        let mounts = text.lines().filter_map(|line| Mount::parse(line.trim().as_bytes())).collect();
        MountTable { mounts, ..MountTable::default() }
    }

    #[test]
    fn a_cover_goes_only_if_that_shows_nothing_hidden() {
        let root = "1 0 8:1 / / rw - ext4 a rw\n9 1 8:9 / /none/data rw - ext4 b rw";
        let (bind, disk) = ("2 1 8:9 / /m rw - ext4 b rw", "2 1 8:2 / /m rw - ext4 c rw");
        let inner = format!("{disk}\n3 2 8:9 / /m/in rw - ext4 b rw");
        let overlay = "2 1 0:7 / /m rw - overlay d lowerdir=/none";
        for (in_job, on_host, cover, expected) in [
            ("", "", "1 0:5 / /m", Some("/m")),
            (disk, disk, "2 0:5 / /m", Some("/m")),
            (bind, bind, "2 0:5 / /m/log", None),
            (bind, "", "2 0:5 / /m/log", Some("/m")),
            (bind, "", "2 0:5 / /m", None),
            (&inner, "", "3 0:5 / /m/in/log", Some("/m")),
            (&inner, disk, "3 0:5 / /m/in/log", Some("/m/in")),
            (overlay, overlay, "2 0:5 / /m/data", None),
        ] {
            let job = table(&format!("{root}\n{in_job}\n7 {cover} rw - tmpfs cover rw"));
            let host = table(&format!("{root}\n{on_host}"));
            let found = job.to_detach(job.all().last().unwrap(), &host, &["/none".into()]);
            assert_eq!(found, expected.map(Path::new), "{in_job}, {on_host}, {cover}");
        }
    }

    #[test]
    fn only_mounts_on_private_ones_are_unpropagated() {
        let text = "1 0 8:1 / / rw - ext4 a rw\n\
                    2 1 8:2 /x /big\\040disk rw shared:7 - ext4 b rw\n\
                    3 2 0:9 / /big\\040disk/share rw - nfs shared:c rw\n\
                    4 3 0:10 / /big\\040disk/share/inner rw - tmpfs d rw";
        let table = table(text);
        let points: Vec<_> = table.unpropagated().map(|it| it.point.to_str().unwrap()).collect();
        assert_eq!(points, ["/", "/big disk", "/big disk/share/inner"]);
    }
}
