//! The table model: cells, rows, filtering, sorting and selection.

use std::cmp::Ordering;

use crate::filter::Filter;

/// The highlighting of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    Good,
    Warn,
    Bad,
    Faint,
}

/// One table cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// The sort key, if it is not the text.
    pub(crate) order: Option<i64>,
    pub(crate) tone: Tone,
}

impl Cell {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), order: None, tone: Tone::Plain }
    }

    /// Creates a cell that sorts numerically.
    pub(crate) fn number(n: u64) -> Self {
        Self::new(n.to_string()).by(i64::try_from(n).unwrap_or(i64::MAX))
    }

    pub(crate) fn by(self, order: i64) -> Self {
        Self { order: Some(order), ..self }
    }

    pub(crate) fn toned(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }
}

/// One table column.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    pub(crate) name: &'static str,
    /// Width in characters. 0 takes the remaining space, for the last column.
    pub(crate) width: u16,
    /// The minimum terminal width at which the column is shown.
    pub(crate) from: u16,
}

/// Creates a column that is always shown.
pub(crate) const fn column(name: &'static str, width: u16) -> Column {
    Column { name, width, from: 0 }
}

/// Creates a column that is only shown in terminals at least `from` wide.
pub(crate) const fn wide(name: &'static str, width: u16, from: u16) -> Column {
    Column { name, width, from }
}

/// One table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Row {
    /// The ID or name of the row's subject.
    pub(crate) key: String,
    /// One cell per column.
    pub(crate) cells: Vec<Cell>,
}

/// The selection, scroll position, sort order and filter of a list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct View {
    /// The selected row's key. `None` selects whichever row is first, so that a live list stays at the top.
    selected: Option<String>,
    /// The selected row's last known index.
    position: usize,
    /// The first visible row.
    pub(crate) offset: usize,
    /// The sort column. `None` keeps the server's order.
    pub(crate) sort: Option<usize>,
    pub(crate) is_reversed: bool,
    pub(crate) filter: Filter,
}

impl View {
    /// Filters and sorts the rows.
    pub(crate) fn arrange(&self, rows: Vec<Row>) -> Vec<Row> {
        let words = self.filter.words();
        let fits = |row: &Row| {
            let has = |word: &String| {
                row.key.to_lowercase().contains(word)
                    || row.cells.iter().any(|cell| cell.text.to_lowercase().contains(word))
            };
            words.iter().all(has)
        };
        let mut rows: Vec<_> = rows.into_iter().filter(fits).collect();
        if let Some(column) = self.sort {
            rows.sort_by(|one, other| compare(one.cells.get(column), other.cells.get(column)));
        }
        if self.is_reversed {
            rows.reverse();
        }
        rows
    }

    /// Returns the index of the selected row.
    pub(crate) fn index(&self, rows: &[Row]) -> Option<usize> {
        let last = rows.len().checked_sub(1)?;
        let Some(selected) = &self.selected else { return Some(0) };
        let found = rows.iter().position(|row| row.key == *selected);
        Some(found.unwrap_or_else(|| self.position.min(last)))
    }

    /// Returns the selected row.
    pub(crate) fn selection<'a>(&self, rows: &'a [Row]) -> Option<&'a Row> {
        rows.get(self.index(rows)?)
    }

    /// Moves the selection by `by` rows. Returns whether it tried to move past the end.
    pub(crate) fn move_by(&mut self, rows: &[Row], by: isize) -> bool {
        let Some(index) = self.index(rows) else { return true };
        let target = index.saturating_add_signed(by);
        let last = rows.len() - 1;
        let position = target.min(last);
        self.position = position;
        self.selected = rows.get(position).filter(|_| position > 0).map(|row| row.key.clone());
        target > last
    }

    /// Sorts by the next column, returning to the server's order after the last.
    pub(crate) fn sort_by_next(&mut self, columns: usize) {
        self.sort = match self.sort {
            None => Some(0),
            Some(column) if column + 1 < columns => Some(column + 1),
            Some(_) => None,
        };
        self.top();
    }

    /// Selects the first row.
    pub(crate) fn top(&mut self) {
        (self.selected, self.position, self.offset) = (None, 0, 0);
    }

    /// Scrolls so that the selected row is within `height` visible rows.
    pub(crate) fn scroll(&mut self, index: usize, height: usize) {
        let lowest = (index + 1).saturating_sub(height);
        self.offset = self.offset.clamp(lowest, index.max(lowest));
    }
}

fn compare(one: Option<&Cell>, other: Option<&Cell>) -> Ordering {
    let key = |cell: Option<&Cell>| cell.map(|cell| (cell.order, cell.text.clone()));
    key(one).cmp(&key(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(of: &[(&str, u64)]) -> Vec<Row> {
        let row = |(key, n): &(&str, u64)| Row {
            key: (*key).to_owned(),
            cells: vec![Cell::new(*key), Cell::number(*n)],
        };
        of.iter().map(row).collect()
    }

    fn keys(rows: &[Row]) -> Vec<&str> {
        rows.iter().map(|row| row.key.as_str()).collect()
    }

    #[test]
    fn numbers_are_sorted_as_numbers() {
        let mut view = View::default();
        let all = rows(&[("b", 10), ("c", 9), ("a", 100)]);
        assert_eq!(keys(&view.arrange(all.clone())), ["b", "c", "a"], "unsorted");
        view.sort_by_next(2);
        assert_eq!(keys(&view.arrange(all.clone())), ["a", "b", "c"]);
        view.sort_by_next(2);
        assert_eq!(keys(&view.arrange(all.clone())), ["c", "b", "a"]);
        view.is_reversed = true;
        assert_eq!(keys(&view.arrange(all)), ["a", "b", "c"]);
    }

    #[test]
    fn selection_survives_new_rows() {
        let mut view = View::default();
        let before = rows(&[("b", 1), ("a", 1)]);
        assert!(!view.move_by(&before, 1));
        let after = rows(&[("d", 1), ("c", 1), ("b", 1), ("a", 1)]);
        assert_eq!(view.selection(&after).map(|row| row.key.as_str()), Some("a"));
        // If the selected row disappears, the row at its index is selected.
        assert_eq!(
            view.selection(&rows(&[("d", 1), ("c", 1)])).map(|row| row.key.as_str()),
            Some("c")
        );
        assert!(view.move_by(&after, 9), "past the end");
        view.move_by(&after, -9);
        assert_eq!(
            view.selection(&before).map(|row| row.key.as_str()),
            Some("b"),
            "the selection follows the top"
        );
    }

    #[test]
    fn selected_row_stays_visible() {
        let mut view = View::default();
        for (index, offset) in [(0, 0), (4, 0), (5, 1), (30, 26), (27, 26), (25, 25), (0, 0)] {
            view.scroll(index, 5);
            assert_eq!(view.offset, offset, "{index}");
        }
    }

    #[test]
    fn rows_must_match_all_filter_words() {
        let view = View { filter: Filter::of("A 10"), ..View::default() };
        assert_eq!(keys(&view.arrange(rows(&[("a", 100), ("b", 10), ("a", 2)]))), ["a"]);
    }
}
