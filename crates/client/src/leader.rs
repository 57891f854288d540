//! Tracks which endpoint is the leader, from response headers. Any replica accepts writes, so a wrong guess
//! only costs one hop.

use tokio::time::Instant;
use tonic::metadata::MetadataMap;

use crate::limits;

/// The leader's replica ID, and what is known about each endpoint.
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

    /// Returns the endpoint at which a write should start: the leader, or an unidentified endpoint that may
    /// be it.
    pub(crate) fn guess(&mut self) -> Option<usize> {
        let id = self.id?;
        let mut all = self.endpoints.iter().enumerate();
        if let Some((place, heard)) = all.find(|(_, heard)| heard.replica == Some(id)) {
            return (!heard.is_avoided()).then_some(place);
        }
        let is_new = |heard: &Heard| heard.replica.is_none() && !heard.is_avoided();
        let place = self.endpoints.iter().position(is_new)?;
        // Let only one call probe the endpoint, so that only one waits if it is down.
        self.avoid(place);
        Some(place)
    }

    /// Records the replica and leader IDs from response headers. Older replicas send none.
    pub(crate) fn hear(&mut self, place: usize, headers: &MetadataMap) {
        let id = |name: &str| u64::from_str_radix(headers.get(name)?.to_str().ok()?, 16).ok();
        self.id = id("stint-leader");
        if let (Some(heard), Some(replica)) = (self.endpoints.get_mut(place), id("stint-replica")) {
            *heard = Heard { replica: Some(replica), avoided_since: None };
        }
    }

    /// Forgets the leader until the next response names one.
    pub(crate) fn doubt(&mut self) {
        self.id = None;
    }

    /// Avoids an endpoint for a while. The other replicas may reach a leader that this client cannot.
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
