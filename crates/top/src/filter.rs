//! The filter typed after `/`.

use stint_client::v0::{ListJobsRequest, ListWorkersRequest};

use crate::limits;

/// Words to match in the loaded rows, and `name=value` conditions for the cluster to evaluate.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Filter {
    /// The text as typed.
    pub(crate) text: String,
}

/// The conditions that the cluster supports.
const CONDITIONS: [&str; 6] = ["action", "worker", "status", "text", "running", "order"];

impl Filter {
    pub(crate) fn of(text: &str) -> Self {
        Self { text: text.trim().to_owned() }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns the words to match locally, in lower case.
    pub(crate) fn words(&self) -> Vec<String> {
        let words = self.parts().0.split_whitespace().filter(|word| condition(word).is_none());
        words.map(str::to_lowercase).collect()
    }

    /// Splits the text into the part before `where=` and the label condition after it.
    fn parts(&self) -> (&str, &str) {
        let parts = self.text.split_once("where=");
        let parts = parts.filter(|(before, _)| before.is_empty() || before.ends_with(' '));
        parts.unwrap_or((&self.text, ""))
    }

    /// Builds the worker list request. A limit of 0 means all.
    pub(crate) fn workers(&self, limit: u32) -> ListWorkersRequest {
        let (words, selector) = self.parts();
        let value = |key| {
            let mut all = words.split_whitespace().filter_map(condition);
            all.find(|(name, _)| *name == key).unwrap_or_default().1.to_owned()
        };
        ListWorkersRequest {
            r#where: selector.to_owned(),
            status: value("status"),
            id: value("worker"),
            limit: limit.into(),
            ..Default::default()
        }
    }

    /// Builds the job list request.
    pub(crate) fn request(&self, limit: u32) -> ListJobsRequest {
        let mut request =
            ListJobsRequest { limit: Some(limit.min(limits::JOBS_MAX)), ..Default::default() };
        for (name, value) in self.text.split_whitespace().filter_map(condition) {
            let field = match name {
                "action" => &mut request.action,
                "worker" => &mut request.worker,
                "status" => &mut request.status,
                "running" => &mut request.running,
                "order" => &mut request.order,
                _ => &mut request.text,
            };
            value.clone_into(field);
        }
        request
    }
}

/// Parses a word as a `name=value` condition.
fn condition(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| CONDITIONS.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_go_to_the_cluster_and_words_to_the_rows() {
        let filter = Filter::of(" status=running,waiting Scan action=scan a=b order=oldest ");
        let request = filter.request(200);
        assert_eq!((request.status.as_str(), request.action.as_str()), ("running,waiting", "scan"));
        assert_eq!((request.limit, request.order.as_str()), (Some(200), "oldest"));
        assert_eq!(filter.words(), ["scan", "a=b"]);
    }

    #[test]
    fn blank_filter_is_empty() {
        let filter = Filter::of("  ");
        assert!(filter.is_empty() && filter.words().is_empty());
        assert_eq!(filter.request(5), ListJobsRequest { limit: Some(5), ..Default::default() });
    }
}
