//! Output of unresolved work, for `stint job failures` and `stint status`.

use std::cmp::Reverse;

use stint_client::v0;
use stint_console::args::Output;
use stint_console::local;

use super::{Error, Printer, counted, json, line, note, plain, table_of};
use crate::limits::FAILURE_ACTIONS_SHOWN;

impl Printer {
    pub(crate) fn failures(self, found: &v0::ListFailuresResponse) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(found);
        }
        if found.groups.is_empty() {
            note("no unresolved failures");
        } else {
            let rows = found.groups.iter().flat_map(rows);
            line(&table_of(&["cause", "jobs", "since", "actions", "error"], rows))?;
            note("pass --cause CAUSE to `stint job list`, `retry` or `dismiss`");
        }
        remarks(found).for_each(|(_, text)| note(&text));
        Ok(())
    }
}

/// Returns the row of a group, and below it a row for each variant if it has several.
fn rows(group: &v0::FailureGroup) -> Vec<[String; 5]> {
    let row = |error: String| {
        let actions = actions(group, FAILURE_ACTIONS_SHOWN);
        [plain(&group.cause), group.count.to_string(), since(group), actions, error]
    };
    let rest = group.count.saturating_sub(group.variants.iter().map(|it| it.count).sum());
    // Lines that each occur once differ only in an id.
    if group.variants.len() < 2 || group.variants.iter().all(|it| it.count == 1) {
        return vec![row(plain(&group.error_line))];
    }
    let below = |count: u64, text: &str| {
        let mut cells = <[String; 5]>::default();
        cells[4] = format!("  {count} × {}", plain(text));
        cells
    };
    let variants = group.variants.iter().map(|it| below(it.count, &it.error_line));
    let first = row(format!("{} variants:", group.variants.len()));
    [first].into_iter().chain(variants).chain((rest > 0).then(|| below(rest, "others"))).collect()
}

/// Returns the entries of `stint status` for the unresolved work, and removes the items that they replace. Several items
/// with one cause become one entry, which keeps their kind for scripts that search for it. A single item stays, and
/// its group is printed below it.
pub(super) fn status_entries(
    found: &v0::ListFailuresResponse,
    items: &mut Vec<&v0::AttentionItem>,
) -> Vec<String> {
    let mut entries = Vec::new();
    for group in &found.groups {
        let kinds: Vec<_> =
            items.iter().filter(|item| covers(group, item)).map(|item| plain(&item.kind)).collect();
        if kinds.len() != 1 {
            items.retain(|item| !covers(group, item));
            entries.extend(entry(kinds.first().map_or("undone", String::as_str), group));
        }
    }
    entries.extend(remarks(found).map(|(kind, text)| format!("{kind:10}{text}")));
    entries
}

/// Checks whether a group says all that an item does.
pub(super) fn covers(group: &v0::FailureGroup, item: &v0::AttentionItem) -> bool {
    item.cause == group.cause && !item.cron_paused
}

/// Returns the lines that a group adds to the only item with its cause.
pub(super) fn below_item(group: &v0::FailureGroup) -> Vec<String> {
    if group.count > 1 {
        return entry("", group);
    }
    vec![heading("", group), format!("{:12}stint job dismiss {}", "", plain(&group.job_id))]
}

fn entry(kind: &str, group: &v0::FailureGroup) -> Vec<String> {
    let extent = format!("{:10}since {}; {}", "", since(group), actions(group, usize::MAX));
    let command = |verb: &str| format!("{:12}stint job {verb} --cause {}", "", plain(&group.cause));
    vec![heading(kind, group), extent, command("list"), command("retry"), command("dismiss")]
}

fn heading(kind: &str, group: &v0::FailureGroup) -> String {
    format!("{kind:10}{}: {}", counted(group.count, "unresolved job"), plain(&group.error_line))
}

/// Describes the work that the groups do not show, each with its kind in `stint status`.
fn remarks(found: &v0::ListFailuresResponse) -> impl Iterator<Item = (&'static str, String)> {
    let omitted = found.total.saturating_sub(found.groups.iter().map(|group| group.count).sum());
    let more = format!("and {} with other causes", counted(omitted, "unresolved job"));
    let removed =
        format!("retention has recently removed {}", counted(found.removed, "unresolved job"));
    [(omitted > 0).then_some(("undone", more)), (found.removed > 0).then_some(("removed", removed))]
        .into_iter()
        .flatten()
}

/// Names up to `max` actions, those with the most jobs first.
fn actions(group: &v0::FailureGroup, max: usize) -> String {
    let mut all: Vec<_> = group.actions.iter().collect();
    all.sort_by_key(|(_, jobs)| Reverse(**jobs));
    let names: Vec<_> = all.iter().take(max).map(|(name, _)| plain(name)).collect();
    match group.action_count.saturating_sub(names.len().try_into().unwrap_or(u64::MAX)) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

fn since(group: &v0::FailureGroup) -> String {
    group.since.as_ref().map_or_default(local::brief)
}
