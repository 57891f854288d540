//! Hides paths in a mount namespace: a directory becomes empty and read-only, and a file cannot be opened.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{Access, Mode, OFlags, access};
use rustix::mount::{
    MountFlags, MountPropagationFlags, mount, mount_bind, mount_bind_recursive, mount_change,
    mount_remount,
};
use rustix::process::{getegid, geteuid};

use super::tree::Routes;
use crate::launch::{Isolation, Mechanism};

const INERT: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV).union(MountFlags::NOEXEC);

/// The source name of the mounts that hide nothing.
const SOURCE: &str = "stint";

/// The files that the system's `ssh_config` includes on the common distributions.
pub const SSH_INCLUDES_DIR: &str = "/etc/ssh/ssh_config.d";
pub const SSH_POLICY: &str = "/etc/crypto-policies/back-ends/openssh.config";

/// Moves this process to a user namespace in which it keeps its IDs and may change its mounts.
pub(crate) fn enter_user_namespace() -> io::Result<()> {
    let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

/// A directory that stays reachable inside a hidden one.
pub(super) struct Opening<'a> {
    dir: &'a Path,
    source: OwnedFd,
    is_writable: bool,
}

/// Covers the hidden paths in this process's own mount namespace. Returns the locks that keep the worker from giving the
/// job's slots to another action, which must be held for as long as a process is in the namespace.
pub(crate) fn apply(isolation: &Isolation) -> io::Result<Vec<File>> {
    let Isolation { mechanism, hidden, revealed, readable, tree, links, label, .. } = isolation;
    // The covers must not propagate to the host.
    mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
    let routes = Routes::new(tree, revealed);
    let lock = |slot| File::open(slot).inspect(|file| drop(file.lock_shared()));
    let locks = routes.slots().map(lock).collect::<io::Result<Vec<_>>>()?;
    let own_tree = (!locks.is_empty()).then_some(tree);
    let writable = revealed.iter().filter(|dir| !dir.starts_with(tree)).chain(own_tree);
    let all = readable.iter().map(|dir| (dir, false)).chain(writable.map(|dir| (dir, true)));
    let openings = all.map(|(dir, is_writable)| {
        let source = rustix::fs::open(dir, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        Ok(Opening { dir, source, is_writable })
    });
    let openings = openings.collect::<io::Result<Vec<_>>>()?;
    let mut covered = hidden.iter().filter(|path| Some(*path) != own_tree);
    // Temporary mounts pile up on one hidden directory, whose cover then hides them too.
    if let Some(scratch) = covered.clone().find(|path| path.is_dir()) {
        if own_tree.is_some() {
            pin_routes(tree, &routes, scratch)?;
        }
        let ancestors = hidden.iter().flat_map(|it| it.ancestors().skip(1));
        let uncovered = own_tree.filter(|tree| hidden.contains(tree)).map(PathBuf::as_path);
        for dir in ancestors.chain(uncovered).collect::<BTreeSet<_>>() {
            unless_missing(pin(dir, scratch))?;
        }
        if *mechanism == Mechanism::UserNamespace {
            own_ssh_includes(scratch)?;
        }
    }
    covered.try_for_each(|path| unless_missing(cover(path, label, &openings, links)))?;
    routes.others().iter().try_for_each(|entry| mount_empty(label, entry, MountFlags::RDONLY))?;
    Ok(locks)
}

/// Ignores the error for a path that was removed after the worker listed it.
pub(super) fn unless_missing(outcome: io::Result<()>) -> io::Result<()> {
    outcome.or_else(|error| (error.kind() == io::ErrorKind::NotFound).then_some(()).ok_or(error))
}

pub(super) fn cover(
    path: &Path,
    label: &str,
    openings: &[Opening<'_>],
    links: &BTreeMap<PathBuf, PathBuf>,
) -> io::Result<()> {
    if !fs::metadata(path)?.is_dir() {
        // `NODEV` keeps even root from opening it.
        mount_bind("/dev/null", path)?;
        return make_read_only(path);
    }
    mount_empty(label, path, MountFlags::empty())?;
    for (link, target) in links.iter().filter(|(link, _)| link.starts_with(path)) {
        link.parent().map_or(Ok(()), fs::create_dir_all)?;
        symlink(target, link)?;
    }
    for Opening { dir, source, is_writable } in
        openings.iter().filter(|it| it.dir.starts_with(path))
    {
        fs::create_dir_all(dir)?;
        let source = format!("/proc/self/fd/{}", source.as_raw_fd());
        // The mounts on the hidden directory itself include its cover.
        if *dir == path {
            mount_bind(source, *dir)?;
        } else {
            mount_bind_recursive(source, *dir)?;
        }
        if !is_writable {
            make_read_only(dir)?;
        }
    }
    make_read_only(path)
}

fn make_read_only(path: &Path) -> io::Result<()> {
    Ok(mount_remount(path, MountFlags::BIND | MountFlags::RDONLY | INERT, "")?)
}

/// Keeps the job from renaming `dir`, which would move a hidden path away from its name.
///
/// The kernel refuses to rename a directory that is a mount point anywhere in the namespace. The mount is on a second view
/// of the directory, because a file cannot be renamed from one mount to another.
fn pin(dir: &Path, scratch: &Path) -> io::Result<()> {
    let Some((parent, name)) = dir.parent().zip(dir.file_name()) else { return Ok(()) };
    if access(parent, Access::WRITE_OK).is_err() && !geteuid().is_root() {
        return Ok(());
    }
    bind(parent, scratch)?;
    mount_empty(SOURCE, &scratch.join(name), MountFlags::empty())
}

/// Pins the directories that lead to the job's own, and those too. The worker would follow a symlink in their place.
fn pin_routes(tree: &Path, routes: &Routes<'_>, scratch: &Path) -> io::Result<()> {
    bind(tree, scratch)?;
    let steps = routes.steps.iter().rev().flat_map(|step| step.strip_prefix(tree));
    steps.map(|step| scratch.join(step)).try_for_each(|dir| bind(&dir, &dir))
}

/// In a user namespace, a directory can be bound only together with the mounts below it.
fn bind(dir: &Path, to: &Path) -> io::Result<()> {
    Ok(mount_bind(dir, to).or_else(|_| mount_bind_recursive(dir, to))?)
}

/// Replaces the files that `ssh_config` includes with copies. In a user namespace root's files appear to belong to
/// `nobody`, and `ssh` would refuse to start. The whole directory is replaced, because it can get new files.
fn own_ssh_includes(scratch: &Path) -> io::Result<()> {
    let write = |file: &Path, text: &[u8]| {
        File::options().write(true).create_new(true).mode(0o400).open(file)?.write_all(text)
    };
    if let Ok(text) = fs::read(SSH_POLICY) {
        mount_empty(SOURCE, scratch, MountFlags::empty())?;
        write(&scratch.join("copy"), &text)?;
        mount_bind(scratch.join("copy"), SSH_POLICY)?;
    }
    let Ok(entries) = fs::read_dir(SSH_INCLUDES_DIR) else { return Ok(()) };
    let files = entries.flatten().filter_map(|it| Some((it.path(), fs::read(it.path()).ok()?)));
    let files: Vec<_> = files.collect();
    mount_empty(SOURCE, SSH_INCLUDES_DIR.as_ref(), MountFlags::empty())?;
    files.iter().try_for_each(|(file, text)| write(file, text))?;
    make_read_only(SSH_INCLUDES_DIR.as_ref())
}

fn mount_empty(source: &str, dir: &Path, flags: MountFlags) -> io::Result<()> {
    Ok(mount(source, dir, "tmpfs", INERT | flags, Some::<&CStr>(c"mode=755"))?)
}
