//! Finds broken links between voters that are running, and moves leadership to where it serves the most of them.
//!
//! Raft needs only the connections that the leader opens. A follower also calls the leader, so it serves only if both
//! directions work. Each voter reports with whom they do. Any majority of linked voters has a member that the leader
//! reaches, and each transfer goes to a voter with more links, so the transfers end at one that serves a majority.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_proto::peer::v1::Links;
use tokio::time::Instant;

use crate::limits::{LINK_PATIENCE, LINK_PATIENCE_WITHOUT_MAJORITY};
use crate::members::poll::PeerStatus;
use crate::raft::node::Node;

/// What the rounds of status polls have shown so far.
#[derive(Default)]
pub(super) struct LinkWatch {
    /// Since when each running voter has not answered.
    unreached: BTreeMap<u64, Instant>,
    /// Since when another voter has had more links than this leader, and in how many rounds.
    outdone: Option<(Instant, u32)>,
}

impl LinkWatch {
    /// Takes one round of answers from the other voters. Returns whether all links work.
    pub(super) async fn update(
        &mut self,
        node: &Node,
        others: &[(u64, String)],
        answers: &[PeerStatus],
    ) -> bool {
        let us = node.id.get();
        let hears = |by: &PeerStatus, id: u64| by.links.as_ref().map(|it| it.reached.contains(&id));
        let reached: Vec<_> = answers.iter().map(|it| it.peer).collect();
        let linked = answers.iter().filter(|it| hears(it, us) != Some(false));
        let linked: Vec<_> = linked.map(|it| it.peer).collect();
        let is_cut_off = |id: &u64| {
            !reached.contains(id)
                && (node.peer_table.has_called(*id)
                    || answers.iter().any(|it| hears(it, *id) == Some(true)))
        };
        let since = |id| (id, self.unreached.get(&id).copied().unwrap_or_else(Instant::now));
        self.unreached = others.iter().map(|(id, _)| *id).filter(is_cut_off).map(since).collect();
        let is_lasting =
            |id| self.unreached.get(id).is_some_and(|it| it.elapsed() >= LINK_PATIENCE);
        let broken: Vec<_> = others.iter().filter(|(id, _)| is_lasting(id)).collect();
        let warnings = broken.iter().map(|(id, address)| {
            let address = node.peers.routes.resolve(*id, address);
            format!(
                "cannot reach replica {id:012x} at {address}, although it is running: check the firewall and the \
                 routes between the two hosts"
            )
        });
        node.notices.lock().insert("links", warnings.collect());
        let (broken, own) = (broken.iter().map(|(id, _)| *id).collect(), linked.len());
        *node.peer_table.links.lock() = Some(Links { reached, linked, broken });

        let counts =
            answers.iter().filter_map(|it| Some((it.links.as_ref()?.linked.len(), it.peer)));
        let better = better_leader(own, others.len() + 1, counts).filter(|_| node.is_leader());
        let (since, rounds) = self.outdone.take().unwrap_or_else(|| (Instant::now(), 0));
        if let Some((next, patience)) = better {
            if rounds >= 2 && since.elapsed() >= patience {
                let to = format!("{next:012x}");
                tracing::warn!(
                    to,
                    "transferring leadership to a voter that more of the others can reach"
                );
                node.hand_over_to(next).await;
            } else {
                self.outdone = Some((since, rounds + 1));
            }
        }
        own == others.len()
    }
}

/// Returns the voter that should lead instead of one with `own` links, and how long that must be so.
fn better_leader(
    own: usize,
    voters: usize,
    counts: impl Iterator<Item = (usize, u64)>,
) -> Option<(u64, Duration)> {
    let (_, next) = counts.max().filter(|(most, _)| *most > own && *most >= voters / 2)?;
    Some((next, if own >= voters / 2 { LINK_PATIENCE } else { LINK_PATIENCE_WITHOUT_MAJORITY }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_linked_majority_ends_up_with_the_leader_in_every_partition_of_five() {
        let pairs: Vec<_> =
            (0..5).flat_map(|a| (0..5).map(move |b| (a, b))).filter(|(a, b)| a != b).collect();
        for graph in 0_u32..1 << pairs.len() {
            let mut rows = [0_u32; 5];
            for (bit, (a, b)) in pairs.iter().enumerate() {
                rows[*a] |= (graph >> bit & 1) << b;
            }
            let reaches = |a: usize, b: usize| rows[a] >> b & 1 == 1;
            let links = |a| (0..5).filter(|b| reaches(a, *b) && reaches(*b, a)).count();
            let is_linked = |a, b| reaches(a, b) && reaches(b, a);
            let has_majority = || {
                pairs.iter().any(|(a, b)| {
                    is_linked(*a, *b) && (0..5).any(|c| is_linked(*a, c) && is_linked(*b, c))
                })
            };
            // Raft itself replaces a leader that reaches no majority.
            if rows[0].count_ones() >= 2 && links(0) < 2 && has_majority() {
                let counts = (0..5)
                    .filter(|b| reaches(0, *b))
                    .map(|b| (links(b), u64::try_from(b).unwrap()));
                let (next, _) = better_leader(links(0), 5, counts).expect("no transfer");
                assert!(links(usize::try_from(next).unwrap()) >= 2, "{graph:b}");
            }
        }
    }
}
