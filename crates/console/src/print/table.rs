//! The style of all tables.

use comfy_table::{ContentArrangement, Table, presets};

/// Creates a table without borders, so that its columns are easy to select and cut.
pub fn new(head: &[&str]) -> Table {
    let mut table = bare();
    table.set_header(head.iter().map(|name| name.to_uppercase()));
    table
}

/// Creates a table without borders or a header.
pub fn bare() -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table
}

/// Renders a table without leading or trailing padding.
pub fn text(table: &Table) -> String {
    let line = |line: String| line.strip_prefix(' ').unwrap_or(&line).trim_end().to_owned();
    table.lines().map(line).collect::<Vec<_>>().join("\n")
}

pub(super) fn of_rows(head: &[&str], rows: &mut dyn Iterator<Item = Vec<String>>) -> String {
    let mut table = new(head);
    table.add_rows(rows);
    text(&table)
}
