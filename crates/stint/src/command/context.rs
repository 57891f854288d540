//! `stint context`, and the only code that writes the contexts file.
//!
//! The file and its directory are private to the user. Each authority is in `NAME.pem` beside it, so that tools
//! such as curl can use it too.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use serde_json::json;
use stint_client::{Context, Contexts};
use stint_tls::replace_file;

use crate::args::Output;
use crate::args::context::{self, Command};
use crate::exit::Exit;
use crate::print;
use crate::usage::Usage;

/// A cluster to save as a context.
pub(crate) struct NewContext<'a> {
    pub(crate) addresses: Vec<String>,
    /// The CA certificates in PEM.
    pub(crate) authority: Option<&'a str>,
    pub(crate) token: Option<String>,
}

pub(crate) fn run(command: Command, output: Output) -> anyhow::Result<Exit> {
    match command {
        Command::List => list(&read(&file()?)?, output)?,
        Command::Use { name } => edit(|all, _| {
            check_exists(all, &name)?;
            all.current = Some(name);
            Ok(())
        })?,
        Command::Unset => edit(|all, _| {
            all.current = None;
            Ok(())
        })?,
        Command::Delete { name } => edit(|all, file| {
            check_exists(all, &name)?;
            let ca = all.contexts.remove(&name).and_then(|context| context.ca);
            all.current.take_if(|current| *current == name);
            // A file that the user has named is not ours to remove.
            if context::name(&name).is_ok() && ca == Some(authority_file(&name)) {
                fs::remove_file(file.with_file_name(authority_file(&name))).ok();
            }
            Ok(())
        })?,
    }
    Ok(Exit::Done)
}

/// Saves a context, and returns whether it is now the current one. Unless `switches` is set, it only becomes
/// that if there is none.
pub(crate) fn save(name: &str, new: NewContext<'_>, switches: bool) -> anyhow::Result<bool> {
    edit(|all, file| {
        let mut context = Context::default();
        (context.addresses, context.token) = (new.addresses, new.token);
        if let Some(pem) = new.authority {
            replace_file(&file.with_file_name(authority_file(name)), pem.as_bytes(), 0o600)?;
            context.ca = Some(authority_file(name));
        }
        all.contexts.insert(name.to_owned(), context);
        if switches || all.current.is_none() {
            all.current = Some(name.to_owned());
        }
        Ok(all.current.as_deref() == Some(name))
    })
}

/// Warns that commands without an address would go to a saved cluster, and not to a local one.
pub(crate) fn warn_if_current() {
    if let Some(name) = file().ok().and_then(|file| read(&file).ok()?.current) {
        print::note(&format!(
            "warning: commands without --address go to the context {name}, not to this cluster; change \
             that with: stint context unset"
        ));
    }
}

fn list(all: &Contexts, output: Output) -> Result<(), print::Error> {
    let is_current = |name: &String| all.current.as_ref() == Some(name);
    if output == Output::Json {
        let contexts = all.contexts.iter().map(|(name, one)| {
            json!({ "name": name, "isCurrent": is_current(name), "addresses": one.addresses })
        });
        return print::json(&json!({ "contexts": contexts.collect::<Vec<_>>() }));
    }
    if all.contexts.is_empty() {
        print::note("no contexts; add one with: stint login HOST:PORT");
        return Ok(());
    }
    let rows = all.contexts.iter().map(|(name, one)| {
        let mark = if is_current(name) { "*" } else { "" };
        [mark.to_owned(), name.clone(), one.addresses.join(",")]
    });
    print::line(&print::table_of(&["CURRENT", "NAME", "ADDRESSES"], rows))
}

/// Changes the contexts file while holding a lock, so that concurrent commands keep each other's changes.
fn edit<T>(change: impl FnOnce(&mut Contexts, &Path) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let file = file()?;
    let dir = file.parent().expect("the file is in a directory");
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    let lock = created.and_then(|()| File::open(dir)).and_then(|dir| dir.lock().map(|()| dir));
    let _lock = lock.with_context(|| format!("cannot use {}", dir.display()))?;
    // An unreadable file counts as empty, and must not be replaced.
    if file.exists() {
        File::open(&file).with_context(|| format!("cannot read {}", file.display()))?;
    }
    let mut all = read(&file)?;
    let outcome = change(&mut all, &file)?;
    replace_file(&file, toml::to_string(&all)?.as_bytes(), 0o600)?;
    Ok(outcome)
}

fn file() -> Result<PathBuf, Usage> {
    let unset = || Usage("contexts need a directory; set HOME or XDG_CONFIG_HOME".to_owned());
    Contexts::file().ok_or_else(unset)
}

fn read(file: &Path) -> Result<Contexts, Usage> {
    Contexts::read(file).map_err(|error| Usage(error.to_string()))
}

fn authority_file(name: &str) -> PathBuf {
    format!("{name}.pem").into()
}

fn check_exists(all: &Contexts, name: &str) -> anyhow::Result<()> {
    if !all.contexts.contains_key(name) {
        bail!(Usage(format!("there is no context \"{name}\"; see `stint context list`")));
    }
    Ok(())
}
