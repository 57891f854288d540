//! The identity file, which names a data directory's owner and tells a new directory from a damaged one.

pub(crate) mod level;

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::Error;
use crate::directory::{io_error, write_file};

/// The format of the directory that this version writes, and the newest that it reads.
pub(crate) const FORMAT: u32 = 2;

/// The older format, which stores the log in a redb file.
pub(crate) const REDB_FORMAT: u32 = 1;

const NAME: &str = "format.toml";

/// Identifies an incarnation of a cluster. A restore or repair starts a new lineage, even if the cluster ID
/// is unchanged, and replicas of different lineages must not communicate.
pub type Lineage = [u8; 16];

/// The owner of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The 48-bit replica ID, printed as 12 hex digits.
    pub replica: u64,
    /// The cluster ID.
    pub cluster: [u8; 16],
}

impl Identity {
    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join(NAME)
    }

    /// Reads the identity of `dir`, or returns `None` if its creation never completed.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, Error> {
        Ok(Self::with_format(dir)?.map(|(identity, _)| identity))
    }

    /// Reads the format of `dir`, or returns `None` if its creation never completed.
    pub(crate) fn format(dir: &Path) -> Result<Option<u32>, Error> {
        Ok(Self::with_format(dir)?.map(|(_, format)| format))
    }

    /// Durably changes the format, and keeps the other fields.
    pub(crate) fn change_format(dir: &Path, format: u32) -> Result<(), Error> {
        let identity = Self::read(dir)?.ok_or(Error::Missing { path: Self::path(dir) })?;
        identity.write_as(format, dir, Self::lineage(dir)?, Self::level(dir)?)
    }

    fn with_format(dir: &Path) -> Result<Option<(Self, u32)>, Error> {
        let path = Self::path(dir);
        let Some(text) = read_text(&path)? else { return Ok(None) };
        let bad = |detail: &str| Error::BadIdentity { path: path.clone(), detail: detail.into() };
        let format = field(&text, "format").ok_or_else(|| bad("no format"))?;
        let format: u32 = format.parse().map_err(|_| bad("format is not a number"))?;
        if format > FORMAT {
            return Err(Error::NewerFormat { path: path.clone(), found: format, known: FORMAT });
        }
        let replica = hex_field::<6>(&text, "replica").ok_or_else(|| bad("no replica id"))?;
        let cluster = hex_field::<16>(&text, "cluster").ok_or_else(|| bad("no cluster id"))?;
        let replica = replica.iter().fold(0, |id, byte| id << 8 | u64::from(*byte));
        Ok(Some((Self { replica, cluster }, format)))
    }

    pub(crate) fn write(
        self,
        dir: &Path,
        lineage: Option<Lineage>,
        level: u32,
    ) -> Result<(), Error> {
        self.write_as(FORMAT, dir, lineage, level)
    }

    fn write_as(
        self,
        format: u32,
        dir: &Path,
        lineage: Option<Lineage>,
        level: u32,
    ) -> Result<(), Error> {
        let level = if level == 0 { String::new() } else { format!("level = {level}\n") };
        let lineage = lineage.map(|id| format!("lineage = \"{}\"\n", hex::encode(id)));
        let text = format!(
            "# Whose data this directory holds. Do not edit.\n\
             format = {format}\nreplica = \"{:012x}\"\ncluster = \"{}\"\n{}{level}",
            self.replica,
            hex::encode(self.cluster),
            lineage.unwrap_or_default(),
        );
        write_file(&dir.join(NAME), text.as_bytes())
    }

    /// Reads the lineage, which exists only after a restore or repair.
    pub(crate) fn lineage(dir: &Path) -> Result<Option<Lineage>, Error> {
        let path = Self::path(dir);
        let text = fs::read_to_string(&path).map_err(|error| io_error("read", &path, error))?;
        if field(&text, "lineage").is_none() {
            return Ok(None);
        }
        let detail = "the lineage is not 32 hexadecimal digits".into();
        hex_field::<16>(&text, "lineage").map(Some).ok_or(Error::BadIdentity { path, detail })
    }

    /// Reads the feature level of `dir`, or returns 0 if none is recorded.
    pub(crate) fn level(dir: &Path) -> Result<u32, Error> {
        let path = Self::path(dir);
        let Some(text) = read_text(&path)? else { return Ok(0) };
        let detail = || "the level is not a number".into();
        field(&text, "level").map_or(Ok(0), |level| {
            level.parse().map_err(|_| Error::BadIdentity { path, detail: detail() })
        })
    }

    /// Rejects a directory that belongs to another replica or cluster.
    pub(crate) fn check(self, dir: &Path, expected: Self) -> Result<(), Error> {
        let dir = dir.to_owned();
        if self.replica != expected.replica {
            let (found, expected) = (self.replica, expected.replica);
            return Err(Error::OtherReplica { dir, found, expected });
        }
        if self.cluster != expected.cluster {
            let (found, expected) = (self.cluster, expected.cluster);
            return Err(Error::OtherCluster { dir, found, expected });
        }
        Ok(())
    }
}

/// Reads the identity file, or returns `None` if it does not exist.
fn read_text(path: &Path) -> Result<Option<String>, Error> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io_error("read", path, error)),
    }
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines()
        .filter_map(|line| line.split_once('='))
        .find_map(|(key, value)| (key.trim() == name).then(|| value.trim().trim_matches('"')))
}

fn hex_field<const N: usize>(text: &str, name: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(field(text, name)?, &mut bytes).ok().map(|()| bytes)
}
