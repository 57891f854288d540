//! The static files of the web page, embedded in the program, and their version hash.

use std::io::Write as _;
use std::sync::{LazyLock, OnceLock};

use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};

/// One static file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asset {
    name: &'static str,
    /// The file's contents.
    pub text: &'static str,
}

macro_rules! assets {
    ($($name:literal),* $(,)?) => {
        &[$(Asset { name: $name, text: include_str!(concat!("../assets/", $name)) }),*]
    };
}

/// All static files.
const ALL: &[Asset] = assets![
    "actions.js",
    "activity.js",
    "alarms.js",
    "ansi.js",
    "api.js",
    "attention.js",
    "backfill.js",
    "backlog.js",
    "capacity.js",
    "chart.js",
    "cluster.js",
    "cron.js",
    "crons.js",
    "diff.js",
    "dom.js",
    "edit.js",
    "editor.js",
    "failure.js",
    "form.js",
    "format.js",
    "frame.js",
    "graph.js",
    "grid.js",
    "health.js",
    "history.js",
    "icon.svg",
    "jobcontrols.js",
    "jobdetails.js",
    "jobfilters.js",
    "joblist.js",
    "jobpage.js",
    "jobrows.js",
    "jobtypes.js",
    "keep.js",
    "listing.js",
    "log.js",
    "logtext.js",
    "maintenance.js",
    "matching.js",
    "messages.js",
    "names.js",
    "once.js",
    "outcomes.js",
    "overview.js",
    "plot.js",
    "progress.js",
    "queues.js",
    "retention.js",
    "retry.js",
    "revisions.js",
    "run.js",
    "samples.js",
    "schedulepage.js",
    "series.js",
    "session.js",
    "setlist.js",
    "setpage.js",
    "sets.js",
    "settings.js",
    "site.js",
    "steady.js",
    "steps.js",
    "style.css",
    "submit.js",
    "time.js",
    "timeline.js",
    "tries.js",
    "unresolved.js",
    "variants.js",
    "watch.js",
    "watcher.js",
    "workers.js",
    "zone.js",
];

/// A hash of all assets. It is part of their URLs, so browsers can cache them forever and never mix files
/// from two builds.
pub static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    for asset in ALL {
        for text in [asset.name, asset.text] {
            hash.update(text.len().to_be_bytes());
            hash.update(text);
        }
    }
    hex::encode(hash.finalize().split_at(8).0)
});

impl Asset {
    /// Returns the asset with this file name.
    pub fn named(name: &str) -> Option<Self> {
        ALL.iter().copied().find(|asset| asset.name == name)
    }

    /// Returns the gzipped contents, which are compressed on first use.
    pub fn gzipped(self) -> &'static [u8] {
        static CACHE: [OnceLock<Vec<u8>>; ALL.len()] = [const { OnceLock::new() }; ALL.len()];
        let found = ALL.iter().zip(&CACHE).find(|(asset, _)| asset.name == self.name);
        let (_, cached) = found.expect("every asset comes from the list");
        cached.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            let written = encoder.write_all(self.text.as_bytes());
            written.and_then(|()| encoder.finish()).expect("writing to memory does not fail")
        })
    }

    /// Returns the content type.
    pub fn kind(self) -> &'static str {
        match self.name.rsplit_once('.') {
            Some((_, "js")) => "text/javascript; charset=utf-8",
            Some((_, "css")) => "text/css; charset=utf-8",
            Some((_, "svg")) => "image/svg+xml",
            Some(_) | None => "text/plain; charset=utf-8",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The budget for all assets together, uncompressed.
    const BYTES_MAX: usize = 440 * 1024;

    #[test]
    fn asset_list_is_complete_and_small() {
        let bytes: usize = ALL.iter().map(|asset| asset.text.len()).sum();
        assert!(bytes < BYTES_MAX, "{bytes} bytes");
        let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/assets");
        let mut on_disk: Vec<_> = std::fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        on_disk.sort();
        assert_eq!(on_disk, ALL.iter().map(|asset| asset.name).collect::<Vec<_>>());
    }

    #[test]
    fn modules_only_import_embedded_assets() {
        for asset in ALL {
            for line in asset.text.lines().filter(|line| line.starts_with("import ")) {
                let from = line.split('"').nth(1).and_then(|path| path.strip_prefix("./"));
                let from = from.unwrap_or_else(|| panic!("{}: {line}", asset.name));
                assert!(Asset::named(from).is_some(), "{}: {line}", asset.name);
            }
            let text = asset.text.replace("http://www.w3.org/", "");
            assert!(!text.contains("http://") && !text.contains("https://"), "{}", asset.name);
        }
    }
}
