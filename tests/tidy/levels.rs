//! Checks that the feature levels up to the floor matter only where old entries are replayed.

use stint_core::Level;

use crate::{CRATES, read, source_dir, sources};

/// Returns the path and the code of each product file, without tests.
fn product_files() -> impl Iterator<Item = (String, String)> {
    let files = CRATES.iter().flat_map(|krate| {
        let dir = source_dir(krate.dir);
        sources(&dir).into_iter().map(move |path| {
            let name = path.strip_prefix(&dir).expect("a source file").display();
            let text = read(&path);
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            (format!("{}/{name}", krate.dir), code.to_owned())
        })
    });
    files.filter(|(name, _)| !["/tests", "/samples", "/golden"].iter().any(|it| name.contains(it)))
}

#[test]
fn only_replay_names_a_level_below_the_floor() {
    for (name, code) in product_files() {
        let mut arguments = code.split("Level::new(").skip(1);
        let has_number = arguments.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        assert!(!has_number, "{name}: use a `Feature`, or an `OldRule` in core/record/replay.rs");
        let may_replay = name.starts_with("core/") || name.starts_with("consensus/apply/");
        assert!(
            may_replay || !code.contains("OldRule"),
            "{name}: a cluster never serves old levels"
        );
    }
}

#[test]
fn every_feature_is_above_the_floor() {
    let code = read(&source_dir("core").join("record/level.rs"));
    let levels = code.split("=> Level(").skip(1).filter_map(|rest| rest.split_once(')'));
    let levels: Vec<_> = levels.map(|(number, _)| Level::new(number.parse().unwrap())).collect();
    assert_eq!(levels.contains(&Level::NEWEST), Level::NEWEST > Level::FLOOR, "{levels:?}");
    assert!(levels.iter().all(|level| *level > Level::FLOOR), "make it an `OldRule`, or delete it");
}

#[test]
fn only_replay_describes_the_earlier_levels() {
    for (name, code) in product_files().filter(|(name, _)| !name.starts_with("core/record/replay"))
    {
        let phrases = ["below level ", "below feature level ", "before feature level "];
        let code = code.to_lowercase();
        let mut rests = phrases.iter().flat_map(|phrase| code.split(phrase).skip(1));
        let has_number = rests.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        assert!(!has_number, "{name}: describe it at its `OldRule` in core/record/replay.rs");
    }
}
