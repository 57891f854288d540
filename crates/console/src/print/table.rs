//! The style of all tables.

use std::sync::OnceLock;

use comfy_table::{Cell, ColumnConstraint, ContentArrangement, Table, presets};

/// The width above which a column is free text. IDs and times are narrower.
const TEXT_WIDTH_MIN: usize = 40;

/// The space between two columns.
const GAP: usize = 2;

/// The width of the terminal, if tables have to fit one.
static WIDTH: OnceLock<u16> = OnceLock::new();

/// Makes all later tables fit standard output, if that is a terminal.
pub fn fit_to_terminal() {
    if let Some(width) = Table::new().width().filter(|width| *width > 0) {
        WIDTH.set(width).ok();
    }
}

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
    WIDTH.get().map_or_else(|| trimmed(table), |width| within(table, *width))
}

/// Renders a table in `width` columns. Cells that do not fit go below their row, so that no ID is cut and nothing is lost.
fn within(table: &Table, width: u16) -> String {
    let Some(header) = table.header() else { return trimmed(table) };
    let moved = surplus_columns(table, width.into());
    let mut narrow = table.clone();
    for column in narrow.column_iter_mut().filter(|column| moved.contains(&column.index)) {
        column.set_constraint(ColumnConstraint::Hidden);
    }
    let narrow = trimmed(&narrow);
    let mut lines = narrow.lines().map(str::to_owned);
    let mut all = Vec::from_iter(lines.next());
    for row in table.row_iter() {
        let mut height = 1;
        let mut rest = Vec::new();
        for (index, (name, value)) in
            header.cell_iter().zip(row.cell_iter().map(Cell::content)).enumerate()
        {
            if !moved.contains(&index) {
                height = height.max(value.split('\n').count());
            } else if !["", "-"].contains(&value.as_str()) {
                rest.push(format!("{}: {value}", name.content().to_lowercase()));
            }
        }
        all.extend(lines.by_ref().take(height));
        all.extend((!rest.is_empty()).then(|| indented(&rest.join("; "), width)));
    }
    all.join("\n")
}

/// Chooses the columns to move: first free text, and then from the right. The first column stays.
fn surplus_columns(table: &Table, width: usize) -> Vec<usize> {
    let widths = table.column_max_content_widths().into_iter().map(usize::from);
    let mut total = widths.clone().map(|own| own + GAP).sum::<usize>().saturating_sub(GAP);
    let mut columns: Vec<_> = widths.enumerate().skip(1).collect();
    columns.sort_by_key(|(index, own)| (TEXT_WIDTH_MIN.max(*own), *index));
    let mut moved = Vec::new();
    while total > width
        && let Some((index, own)) = columns.pop()
    {
        moved.push(index);
        total -= own + GAP;
    }
    moved
}

/// Wraps text at spaces, and indents it.
fn indented(text: &str, width: u16) -> String {
    let mut table = bare();
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width).add_row([text]);
    for column in table.column_iter_mut() {
        column.set_padding((5, 0));
    }
    trimmed(&table)
}

fn trimmed(table: &Table) -> String {
    let line = |line: String| line.strip_prefix(' ').unwrap_or(&line).trim_end().to_owned();
    table.lines().map(line).collect::<Vec<_>>().join("\n")
}

pub(super) fn of_rows(head: &[&str], rows: &mut dyn Iterator<Item = Vec<String>>) -> String {
    let mut table = new(head);
    table.add_rows(rows);
    text(&table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_that_do_not_fit_go_below_their_row() {
        let mut table = new(&["id", "object", "user", "request"]);
        table.add_row(["1", "word ".repeat(10).trim_end(), "ann", "0123456789abcdef0123456789"]);
        table.add_row(["2", "-", "bob", ""]);
        assert_eq!(within(&table, 200), trimmed(&table));
        let text = within(&table, 34);
        assert!(text.starts_with("ID  USER\n1   ann\n    object: word"), "{text}");
        assert!(text.ends_with(" 0123456789abcdef0123456789\n2   bob"), "{text}");
        assert_eq!(text.matches("word").count(), 10, "{text}");
        assert!(text.lines().all(|line| line.len() <= 34), "{text}");
    }
}
