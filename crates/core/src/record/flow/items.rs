//! The lists of a fan-out, in compact forms.
//!
//! A small request can start a thousand fan-outs of ten thousand items each, and every event about a fan-out keeps a
//! copy of its record. So an item that has no job yet costs little more than its text, and copies share that text.

use std::fmt;
use std::sync::Arc;

use crate::record::Item;

/// The items of a fan-out, in input order.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Items {
    /// The items up to the last one that differs from the default.
    known: Vec<Item>,
    len: usize,
}

impl Items {
    /// Creates `len` items that have no job yet.
    pub(crate) const fn new(len: usize) -> Self {
        Self { known: Vec::new(), len }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn get(&self, index: usize) -> Option<&Item> {
        self.known
            .get(index)
            .or((index < self.len).then_some(&Item { job: None, conclusion: None }))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Item> {
        (0..self.len).filter_map(|index| self.get(index))
    }

    /// Replaces an item by one that has a job. Ignores an index beyond the list.
    pub(crate) fn set(&mut self, index: usize, item: Item) {
        if (self.known.len()..self.len).contains(&index) {
            self.known.resize(index + 1, Item::default());
        }
        if let Some(known) = self.known.get_mut(index) {
            *known = item;
        }
    }
}

impl FromIterator<Item> for Items {
    fn from_iter<I: IntoIterator<Item = Item>>(all: I) -> Self {
        let all: Vec<_> = all.into_iter().collect();
        let known =
            all.iter().rposition(|item| *item != Item::default()).map_or(0, |last| last + 1);
        Self { known: all.iter().take(known).copied().collect(), len: all.len() }
    }
}

/// The index and JSON text of each item that has no job yet.
#[derive(Clone, Default, GetSize)]
pub struct PendingItems {
    texts: Arc<str>,
    entries: Arc<[Entry]>,
    /// The number of entries that were removed from the front.
    removed: usize,
}

#[derive(Clone, Copy, GetSize)]
struct Entry {
    index: u32,
    /// The start of its text, which ends where the next one starts.
    start: u32,
}

impl PendingItems {
    pub fn len(&self) -> usize {
        self.entries.len() - self.removed
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &str)> {
        (self.removed..self.entries.len()).filter_map(|at| {
            let index = usize::try_from(self.entries.get(at)?.index).ok()?;
            Some((index, self.texts.get(self.start(at)..self.start(at + 1))?))
        })
    }

    /// Returns the memory of the remaining items.
    pub fn bytes(&self) -> usize {
        self.texts.len() - self.start(self.removed) + self.len() * size_of::<Entry>()
    }

    /// Removes the first item. Frees the removed items once they take most of the memory.
    pub(crate) fn remove_first(&mut self) {
        self.removed = self.entries.len().min(self.removed + 1);
        if 2 * self.bytes() < self.texts.len() + size_of_val(&*self.entries) {
            *self = self.iter().collect();
        }
    }

    fn start(&self, at: usize) -> usize {
        let start = self.entries.get(at).and_then(|entry| usize::try_from(entry.start).ok());
        start.unwrap_or(self.texts.len())
    }
}

impl<T: AsRef<str>> FromIterator<(usize, T)> for PendingItems {
    fn from_iter<I: IntoIterator<Item = (usize, T)>>(all: I) -> Self {
        let narrow = |number| u32::try_from(number).unwrap_or(u32::MAX);
        let (mut texts, mut entries) = (String::new(), Vec::new());
        for (index, text) in all {
            entries.push(Entry { index: narrow(index), start: narrow(texts.len()) });
            texts.push_str(text.as_ref());
        }
        Self { texts: texts.into(), entries: entries.into(), removed: 0 }
    }
}

impl PartialEq for PendingItems {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for PendingItems {}

impl fmt::Debug for PendingItems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::JobId;

    #[test]
    fn items_equal_the_same_items_collected_from_a_list() {
        let (none, item) =
            (Item::default(), Item { job: Some(JobId::from_bytes([1; 16])), conclusion: None });
        let mut items = Items::new(3);
        items.set(1, item);
        items.set(3, item);
        assert_eq!(items, [none, item, none].into_iter().collect());
        assert_eq!(items.iter().copied().collect::<Vec<_>>(), [none, item, none]);
    }

    #[test]
    fn the_remaining_items_do_not_depend_on_removed_ones() {
        let all = [(0, "1"), (2, ""), (3, "\"ä\""), (7, "[1, 2]"), (9, "4")];
        let mut pending: PendingItems = all.into_iter().collect();
        for removed in 0..=all.len() {
            let rest = &all[removed..];
            assert_eq!(pending.iter().collect::<Vec<_>>(), rest);
            assert_eq!(pending.bytes(), rest.iter().copied().collect::<PendingItems>().bytes());
            pending.remove_first();
        }
    }
}
