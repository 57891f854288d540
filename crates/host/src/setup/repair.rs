//! `stint repair`: makes a surviving replica the only member after a majority is lost, restores damaged state
//! from a peer, or skips a log entry.

mod rehearsal;

use std::fmt::Write as _;
use std::fs;
use std::io::{self, BufRead as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, bail};
use stint_consensus::{EntryToSkip, RecoverConfig, Recovered, RepairContacts, SurvivorInfo};
use stint_console::args::recovery::Repair;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime;
use stint_core::Timestamp;
use stint_server::Certificates;
use stint_server::config::{Config, PeersConfig};
use stint_server::setup::init::describe_replica;
use stint_server::setup::ownership;
use stint_storage::{Identity, Store};

/// Runs `stint repair`.
pub(crate) fn run(args: &Repair) -> anyhow::Result<Exit> {
    let config = Config::load(&crate::layers(&args.layered)?)?;
    let dir = config.data_dir.as_path();
    if args.rehearse {
        return rehearsal::run(&config, args.copy_to.as_deref());
    }
    if !args.look {
        ownership::check_owner(dir)?;
    }
    if args.from_peers {
        return from_peers(args, &config);
    }
    if let Some(index) = args.skip_entry {
        return skip_entry(args, &config, index);
    }
    let own = stint_consensus::examine(dir)
        .with_context(|| format!("{}: cannot read the data to repair", dir.display()))?;
    check_identity(&config, own.identity)?;
    print::text(&describe_survivor(dir, &own))?;
    let newer = compare(&own, &args.also)?;
    if args.look {
        return Ok(Exit::Done);
    }
    if let Some(newer) = newer {
        bail!("{newer} has newer entries: repair that one instead. Nothing was changed");
    }
    check_needs_repair(&config, &own)?;
    print::text(&data_loss_warning(&own))?;
    if !is_confirmed(args.confirm, &own)? {
        bail!("nothing was changed");
    }
    if args.confirm.is_none() {
        // The prompt may have waited for a long time.
        check_needs_repair(&config, &own)?;
    }
    let copy = copy_data_dir(dir, args.copy_to.as_deref())?;
    stint_consensus::repair(dir, config.id, &config.member, now())
        .with_context(|| format!("{}: repair failed", dir.display()))?;
    let rejoin = if config.peers.is_some() {
        "start them, and they join"
    } else {
        "join new ones (stint cluster invite)"
    };
    print::note(&format!(
        "replica {} is now the only member of its cluster; a copy of its previous data is in \
         {}. Start it with: stint serve --config {}. The lost replicas must not return with \
         their old data: move it away, and {rejoin}",
        config.id,
        copy.display(),
        args.layered.config.display()
    ));
    Ok(Exit::Done)
}

fn check_needs_repair(config: &Config, own: &SurvivorInfo) -> anyhow::Result<()> {
    let contacts = RepairContacts {
        peer_tls: Certificates::load(config)?.peers,
        list: config.peers.as_ref().map(PeersConfig::read_list).transpose()?,
        network: None,
    };
    runtime::block_on(stint_consensus::check_needs_repair(own, contacts))?
        .context("nothing was changed")
}

pub(crate) fn check_identity(config: &Config, found: Identity) -> anyhow::Result<()> {
    if found != config.identity() {
        bail!(
            "{}: this is the data of {}, but the configuration is for {}",
            config.data_dir.display(),
            describe_replica(found),
            describe_replica(config.identity())
        );
    }
    Ok(())
}

/// Voids one log entry, after copying the data directory.
fn skip_entry(args: &Repair, config: &Config, index: u64) -> anyhow::Result<Exit> {
    let dir = config.data_dir.as_path();
    Store::identity_of(dir)?.map_or(Ok(()), |found| check_identity(config, found))?;
    if let Some(given) = args.confirm.filter(|given| *given != index) {
        bail!("--confirm {given}: the entry to skip is {index}; nothing was changed");
    }
    let entry = stint_consensus::examine_entry(dir, index).with_context(|| {
        format!("{}: cannot skip entry {index}; nothing was changed", dir.display())
    })?;
    let found = match &entry {
        EntryToSkip::Command(description)
        | EntryToSkip::AppliedBefore(description)
        | EntryToSkip::NotReached(description) => description,
        EntryToSkip::Missing => "not in the log of this replica",
        EntryToSkip::Skipped => "already skipped",
    };
    print::line(&format!("entry {index}: {found}"))?;
    if args.look || entry == EntryToSkip::Skipped {
        return Ok(Exit::Done);
    }
    if args.confirm.is_none() {
        let if_behind = format!(
            "nothing was changed. Check the index. If the other replicas fail on it and this one was behind, add \
             --confirm {index}"
        );
        match entry {
            EntryToSkip::Missing => {
                bail!("replica {} does not have entry {index}; {if_behind}", config.id)
            }
            EntryToSkip::NotReached(_) => {
                bail!("replica {} has not failed on entry {index}; {if_behind}", config.id)
            }
            EntryToSkip::AppliedBefore(_) => bail!(
                "entry {index} fails now, but the cluster has applied it before; nothing was changed. Without it, \
                 later jobs can run again, with fencing tokens that were already used. Start the version that \
                 applied it, or replace this replica. To skip it anyway, add --confirm {index}"
            ),
            EntryToSkip::Command(_) | EntryToSkip::Skipped => {}
        }
    }
    let copy = copy_data_dir(dir, args.copy_to.as_deref())?;
    stint_consensus::skip_entry(dir, index)
        .with_context(|| format!("{}: repair failed", dir.display()))?;
    print::note(&format!(
        "replica {} now skips entry {index}, and rejects the replicas that do not; a copy of its previous data is \
         in {}. Run the same command on every other replica, then start each with: stint serve --config {}",
        config.id,
        copy.display(),
        args.layered.config.display()
    ));
    Ok(Exit::Done)
}

/// Replaces a damaged checkpoint and history with those of another replica.
fn from_peers(args: &Repair, config: &Config) -> anyhow::Result<Exit> {
    let initial_members = config.initial_members.iter();
    let initial_members = initial_members.map(|(id, member)| (*id, member.peer_address.clone()));
    let recovering = RecoverConfig {
        dir: config.data_dir.clone(),
        identity: config.identity(),
        peers: args.peer.iter().cloned().chain(initial_members).collect(),
        peer_tls: Certificates::load(config)?.peers,
    };
    let recovered = runtime::block_on(stint_consensus::recover(recovering))?;
    let dir = config.data_dir.display();
    let Recovered { from, index, last, kept } =
        recovered.with_context(|| format!("{dir}: repair failed"))?;
    let kept = kept.map_or_else(String::new, |kept| {
        format!(" The damaged file was kept as {} and can be deleted.", kept.display())
    });
    print::note(&format!(
        "replica {} has state and history from replica {from} as of entry {index}, and its own \
         log up to entry {last}.{kept} Start it with: stint serve --config {}",
        config.id,
        args.layered.config.display()
    ));
    Ok(Exit::Done)
}

fn describe_survivor(dir: &Path, survivor: &SurvivorInfo) -> String {
    let (term, index) = survivor.last;
    let at = survivor.last_at.map_or_else(|| "an unknown time".to_owned(), print::rfc3339);
    let mut text = format!(
        "{}: {}\n\
         \x20 its last entry is {index} of term {term}, written at {at}; its current term is {}\n\
         \x20 entries up to {} are known to be committed; {} more may or may not be\n\
         \x20 known members:",
        dir.display(),
        describe_replica(survivor.identity),
        survivor.term,
        survivor.committed,
        survivor.uncertain(),
    );
    for (id, member, is_voter) in &survivor.members {
        let kind = if *is_voter { "" } else { " (learner)" };
        let _infallible = write!(text, " {id:012x} at {}{kind}", member.peer_address);
    }
    text.push('\n');
    text
}

/// Prints the state of the other survivors, and returns the directory of the newest if it is newer than this
/// one.
fn compare(own: &SurvivorInfo, also: &[PathBuf]) -> anyhow::Result<Option<String>> {
    let mut newest = (own.last, None);
    for dir in also {
        let other = stint_consensus::examine(dir)
            .with_context(|| format!("{}: cannot read the data to compare", dir.display()))?;
        if other.identity.cluster != own.identity.cluster {
            bail!("{}: belongs to another cluster", dir.display());
        }
        print::text(&describe_survivor(dir, &other))?;
        if other.last > newest.0 {
            newest = (other.last, Some(dir.display().to_string()));
        }
    }
    if !also.is_empty() {
        let name = newest.1.as_deref().unwrap_or("the first one listed");
        print::line(&format!("the newest is {name}"))?;
    }
    Ok(newest.1)
}

fn data_loss_warning(own: &SurvivorInfo) -> String {
    let majority = own.voters() / 2 + 1;
    format!(
        "\n\
         Only use this if the cluster has permanently lost {majority} or more of its {} voters. If a majority \
         can be restarted, restart them instead, and nothing is lost.\n\
         What may be lost: anything that the others committed after entry {}, including accepted jobs and \
         their results. There is no way to tell whether they committed anything.\n\
         What is kept: all entries up to {}, including {} that may never have been committed.\n\
         Unfinished jobs that may have run are held until you release them. Runs that \
         continue elsewhere are not fenced. If several replicas survive, repair only the newest \
         (--look, --also).\n\n",
        own.voters(),
        own.last.1,
        own.last.1,
        own.uncertain(),
    )
}

fn is_confirmed(given: Option<u64>, own: &SurvivorInfo) -> anyhow::Result<bool> {
    let expected = own.last.1;
    if let Some(given) = given {
        if given != expected {
            bail!("--confirm {given}: the last entry is {expected}; nothing was changed");
        }
        return Ok(true);
    }
    print::note(&format!("To continue, type the index of the last entry ({expected}):"));
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer).context("cannot read the confirmation")?;
    Ok(answer.trim() == expected.to_string())
}

/// Copies the data directory next to itself or to `--copy-to`, and returns the copy's path.
fn copy_data_dir(dir: &Path, parent: Option<&Path>) -> anyhow::Result<PathBuf> {
    if let Some(parent) = parent
        && fs::canonicalize(parent)
            .with_context(|| format!("--copy-to {}; nothing was changed", parent.display()))?
            .starts_with(fs::canonicalize(dir)?)
    {
        bail!(
            "--copy-to {}: the path is inside the data directory; nothing was changed",
            parent.display()
        );
    }
    let mut name = dir.file_name().context("the data directory has no name")?.to_owned();
    name.push(format!(".before-repair-{}", now().as_ms()));
    let to = parent.or_else(|| dir.parent()).unwrap_or_else(|| Path::new("")).join(name);
    copy(dir, &to).with_context(|| {
        format!(
            "{}: cannot copy the data directory; nothing was changed. Use --copy-to with a \
             writable directory that has enough free space",
            to.display()
        )
    })?;
    Ok(to)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    // The copy is as sensitive as the data directory, and its parent may be readable by others.
    fs::DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, to) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy(&entry.path(), &to)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &to)?;
            fs::File::open(&to)?.sync_all()?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, &to)?;
        }
    }
    fs::File::open(to)?.sync_all()
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_ms(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
