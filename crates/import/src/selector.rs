//! Translates node labels into a `where` selector.

use stint_core::Selector;

/// Returns a selector that requires all these labels, or `None` if `where` cannot express it.
pub(crate) fn all_of(labels: &[(&str, &str)]) -> Option<String> {
    let is_word = |text: &str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
    };
    let each = labels.iter().map(|(name, value)| {
        let quote = if is_word(value) { "" } else { "'" };
        (is_word(name) && !value.contains('\'')).then(|| format!("{name} == {quote}{value}{quote}"))
    });
    let text = each.collect::<Option<Vec<_>>>()?.join(" && ");
    text.parse::<Selector>().is_ok().then_some(text)
}
