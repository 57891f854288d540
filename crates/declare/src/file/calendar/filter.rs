//! Selects the events of an iCalendar file with `include` and `exclude`.

use super::components::Component;

/// Selects events by text in their name, categories or description, in any letter case.
pub(super) struct Filter {
    include: Vec<Pattern>,
    exclude: Vec<Pattern>,
}

struct Pattern {
    text: String,
    lower_case: String,
    has_matched: bool,
}

impl Filter {
    pub(super) fn new(include: Vec<String>, exclude: Vec<String>) -> Self {
        let pattern =
            |text: String| Pattern { lower_case: text.to_lowercase(), text, has_matched: false };
        let [include, exclude] =
            [include, exclude].map(|all| all.into_iter().map(pattern).collect());
        Self { include, exclude }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.include.is_empty() && self.exclude.is_empty()
    }

    pub(super) fn selects(&mut self, event: &Component) -> bool {
        if self.is_empty() {
            return true;
        }
        let properties = ["SUMMARY", "CATEGORIES", "DESCRIPTION"].map(|name| event.all(name));
        let texts: Vec<_> = properties
            .into_iter()
            .flatten()
            .map(|property| property.value.to_lowercase())
            .collect();
        let matches = |patterns: &mut [Pattern]| {
            let mut is_match = false;
            for pattern in patterns {
                if texts.iter().any(|text| text.contains(&pattern.lower_case)) {
                    (pattern.has_matched, is_match) = (true, true);
                }
            }
            is_match
        };
        let (is_included, is_excluded) = (matches(&mut self.include), matches(&mut self.exclude));
        (is_included || self.include.is_empty()) && !is_excluded
    }

    /// Returns a warning for each pattern that matched no event, which is often a typo.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        [("include", &self.include), ("exclude", &self.exclude)].into_iter().flat_map(
            |(key, all)| {
                let unmatched = all.iter().filter(|pattern| !pattern.has_matched);
                unmatched
                    .map(move |pattern| format!("{:?} in `{key}` matches no event", pattern.text))
            },
        )
    }
}
