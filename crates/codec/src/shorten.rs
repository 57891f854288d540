//! Truncates the texts that quote client input or declarations, so that answers and audit records have a bound.

use prost::Message as _;
use stint_core::{Refusal, Reply};
use stint_proto::peer::v1 as pb;

use crate::convert::{Convert, from_wire};
use crate::limits::REFUSAL_BYTES_MAX;

/// Truncates a text to at most `bytes_max` bytes, including a note about its original length. The note itself is
/// never cut, and takes less than 64 bytes.
pub fn shorten(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        let note = format!("... (truncated from {} bytes)", text.len());
        text.truncate(text.floor_char_boundary(bytes_max.saturating_sub(note.len())));
        text.push_str(&note);
    }
}

/// Truncates the long refusals in an answer, so that it fits a forwarded reply.
pub fn shorten_answer(answer: &mut Result<Reply, Refusal>) {
    if let Err(refusal) = answer {
        shorten_refusal(refusal);
    } else if let Ok(Reply::Bulk(answers)) = answer {
        answers.iter_mut().filter_map(|answer| answer.as_mut().err()).for_each(shorten_refusal);
    }
}

/// Limits a refusal to [`REFUSAL_BYTES_MAX`]. It keeps its kind, unless it is too large even with short texts.
pub(crate) fn shorten_refusal(refusal: &mut Refusal) {
    let whole: pb::Refusal = refusal.to_wire();
    let bytes = whole.encoded_len();
    if bytes <= REFUSAL_BYTES_MAX {
        return;
    }
    let shortened = [2, 8, 32].into_iter().find_map(|divisor| {
        let mut wire = whole.clone();
        shorten_texts(&mut wire, REFUSAL_BYTES_MAX / divisor);
        (wire.encoded_len() <= REFUSAL_BYTES_MAX).then(|| from_wire(wire).ok())?
    });
    *refusal = shortened.unwrap_or_else(|| Refusal::OverLimit {
        what: "bytes of the reason for the refusal".into(),
        got: bytes.to_wire(),
        limit: REFUSAL_BYTES_MAX.to_wire(),
    });
}

fn shorten_texts(wire: &mut pb::Refusal, bytes_max: usize) {
    let of_rule = wire.rule.iter_mut().flat_map(|rule| [&mut rule.name, &mut rule.schedule]);
    for text in wire.texts.iter_mut().chain(of_rule).chain([&mut wire.text, &mut wire.problem]) {
        shorten(text, bytes_max);
    }
    if let Some(cause) = &mut wire.why {
        shorten_texts(cause, bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use stint_core::RuleKey;

    use super::*;
    use crate::encode_answer;

    fn bad_parameter(problem: String) -> Refusal {
        Refusal::BadParameter { action: "deploy".into(), parameter: "host".into(), problem }
    }

    #[test]
    fn a_long_refusal_keeps_its_kind() {
        let refusal = Box::new(bad_parameter("é".repeat(50_000)));
        let mut answer = Err(Refusal::InBatch { index: 7, refusal });
        shorten_answer(&mut answer);
        let text = answer.unwrap_err().to_string();
        assert!(
            text.starts_with("jobs[7]: action \"deploy\": the parameter \"host\" éé"),
            "{text}"
        );
        assert!(text.ends_with("é... (truncated from 100000 bytes)"), "{text}");
    }

    #[test]
    fn every_long_refusal_gets_within_the_limit() {
        let long = || "x".repeat(100_000);
        let within = |refusal, _| Refusal::Change { of: long(), refusal: Box::new(refusal) };
        for mut refusal in [
            Refusal::NoSuchAction(long()),
            Refusal::BadRun { action: long(), problem: long() },
            Refusal::Undeclared(RuleKey::Pool(long())),
            (0..3).fold(bad_parameter(long()), within),
            (0..50).fold(bad_parameter(long()), within),
        ] {
            shorten_refusal(&mut refusal);
            let bytes = Convert::<pb::Refusal>::to_wire(&refusal).encoded_len();
            assert!(bytes <= REFUSAL_BYTES_MAX, "{bytes} bytes");
        }
    }

    #[test]
    fn the_refusals_of_a_bulk_change_are_shortened() {
        let mut answer = Ok(Reply::Bulk(vec![Err(bad_parameter("x".repeat(100_000))); 10]));
        shorten_answer(&mut answer);
        assert!(encode_answer(&answer).len() < 10 * REFUSAL_BYTES_MAX);
    }
}
