//! Which endpoint leads, as answers tell it. Any replica takes a change, so a wrong guess costs one hop.

use tokio::time::Instant;
use tonic::metadata::MetadataMap;

use crate::limits;

/// What was heard of the endpoints, by their places.
#[derive(Debug)]
pub(crate) struct Leader {
    id: Option<u64>,
    endpoints: Vec<Heard>,
}

#[derive(Debug, Clone, Default)]
struct Heard {
    replica: Option<u64>,
    avoided_since: Option<Instant>,
}

impl Leader {
    pub(crate) fn among(count: usize) -> Self {
        Self { id: None, endpoints: vec![Heard::default(); count] }
    }

    /// Where a change should begin: at the leader, or else at an endpoint that may turn out to be it.
    pub(crate) fn guess(&mut self) -> Option<usize> {
        let id = self.id?;
        let mut all = self.endpoints.iter().enumerate();
        if let Some((place, heard)) = all.find(|(_, heard)| heard.replica == Some(id)) {
            return (!heard.is_avoided()).then_some(place);
        }
        let is_new = |heard: &Heard| heard.replica.is_none() && !heard.is_avoided();
        let place = self.endpoints.iter().position(is_new)?;
        // One call finds out, so that only one waits if nobody is there.
        self.avoid(place);
        Some(place)
    }

    /// Learns from the headers of an answer. Older replicas have none.
    pub(crate) fn hear(&mut self, place: usize, headers: &MetadataMap) {
        let id = |name: &str| u64::from_str_radix(headers.get(name)?.to_str().ok()?, 16).ok();
        self.id = id("stint-leader");
        if let (Some(heard), Some(replica)) = (self.endpoints.get_mut(place), id("stint-replica")) {
            *heard = Heard { replica: Some(replica), avoided_since: None };
        }
    }

    /// Leaves it to the next answer to say who leads.
    pub(crate) fn doubt(&mut self) {
        self.id = None;
    }

    /// Leaves an endpoint alone for a while: the others may reach a leader that this client does not.
    pub(crate) fn avoid(&mut self, place: usize) {
        if let Some(heard) = self.endpoints.get_mut(place) {
            heard.avoided_since = Some(Instant::now());
        }
    }
}

impl Heard {
    fn is_avoided(&self) -> bool {
        self.avoided_since.is_some_and(|since| since.elapsed() < limits::AVOIDED_FOR)
    }
}
