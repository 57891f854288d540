//! Separates the error lines of one cause by the numbers that matter.
//!
//! A cause ignores all numbers. One that has few values, such as an HTTP status, distinguishes errors. One that has
//! many, such as the id of an order, does not.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use stint_proto::v0;

use crate::limits::VARIANTS_MAX;

/// Returns the most frequent lines, after masking the words that have many values.
pub(super) fn count(lines: &[String]) -> Vec<v0::FailureVariant> {
    let mut values: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for (place, (word, _)) in lines.iter().flat_map(|line| words(line).enumerate()) {
        values.entry(place).or_default().insert(word);
    }
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for line in lines {
        let masked = words(line).enumerate().flat_map(|(place, (word, separator))| {
            let varies = values.get(&place).is_some_and(|all| all.len() > VARIANTS_MAX);
            [if varies { "…" } else { word }, separator]
        });
        *counts.entry(masked.collect()).or_default() += 1;
    }
    let mut all = Vec::from_iter(counts);
    all.sort_by_key(|(_, count)| Reverse(*count));
    let variant = |(error_line, count)| v0::FailureVariant { error_line, count };
    all.into_iter().take(VARIANTS_MAX).map(variant).collect()
}

/// Splits a line into words, each with the character that follows it.
fn words(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_@.+".contains(letter);
    line.split_inclusive(is_separator)
        .map(move |part| part.split_at(part.trim_end_matches(is_separator).len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_variants_but_ids_are_not() {
        let line = |order| format!("order {order}: HTTP {}", if order < 3 { 404 } else { 503 });
        let found = count(&Vec::from_iter((0..203).map(line)));
        let found: Vec<_> = found.iter().map(|it| (it.error_line.as_str(), it.count)).collect();
        assert_eq!(found, [("order …: HTTP 503", 200), ("order …: HTTP 404", 3)]);
    }
}
