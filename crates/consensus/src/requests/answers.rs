//! Fits the answers to a batch of forwarded proposals into one peer message.
//!
//! A small submission is answered with its whole job, which includes the parameters of its action config.

use prost::Message as _;
use stint_proto::peer::v1 as pb;

use crate::limits::{ANSWERS_BYTES_MAX, SMALL_ANSWER_BYTES_MAX};
use crate::requests::handle::Proposed;
use crate::requests::propose::to_wire;

/// Encodes the outcomes in order. A large answer that does not fit becomes an unknown outcome, so its sender repeats
/// the proposal and gets the answer in a later batch.
pub(crate) fn encode(outcomes: Vec<Proposed>) -> pb::ProposeResponse {
    let mut total = 0;
    let results = outcomes.into_iter().map(to_wire).map(|result| {
        let bytes = result.encoded_len();
        if bytes > SMALL_ANSWER_BYTES_MAX && total + bytes > ANSWERS_BYTES_MAX {
            return to_wire(Proposed::Unknown("the leader's answers were too large".to_owned()));
        }
        total += bytes;
        result
    });
    pb::ProposeResponse { results: results.collect() }
}

#[cfg(test)]
mod tests {
    use pb::propose_result::Result as Wire;
    use stint_core::{Refusal, Reply};

    use super::*;
    use crate::limits::MESSAGE_BYTES_MAX;

    #[test]
    fn large_answers_do_not_displace_small_ones() {
        let large = Proposed::Answered(1, Err(Refusal::NoSuchAction("x".repeat(256 * 1024))));
        let mut outcomes = vec![large; 100];
        outcomes.push(Proposed::Answered(2, Ok(Reply::Claimed { count: 1 })));
        let response = encode(outcomes);
        assert!(response.encoded_len() <= MESSAGE_BYTES_MAX);
        let is_answered =
            |at: usize| matches!(response.results[at].result, Some(Wire::Answered(_)));
        assert_eq!([0, 99, 100].map(is_answered), [true, false, true]);
    }
}
