//! Pins the bytes of claims.

use stint_core::{ClaimScope, Command, Epoch, Exemption, Level, Timestamp, WorkerId};

use crate::{decode_proposal, encode_command, level_of, stamp};

#[test]
fn each_scope_of_a_claim_has_its_own_message() {
    let (at, worker) = (Timestamp::from_ms(1), WorkerId::new(5).unwrap());
    let series = ClaimScope::Any { max: 2, lengths: [("a".to_owned(), 9)].into() };
    let exempt = ClaimScope::Exempt(Exemption { max: 2, first_runs_max: 1 });
    for (scope, expected) in [
        (ClaimScope::up_to(2), "08015206080510031802"),
        (series, "0801e2580d08051003180222050a01611009"),
        (exempt, "0801ca3b0a080510031a0408021001"),
    ] {
        let claim = Command::Claim { worker, epoch: Epoch(3), scope };
        let bytes = stamp(at, &encode_command(&claim));
        assert_eq!(hex::encode(&bytes), expected);
        assert_eq!(decode_proposal(&bytes), Ok((at, claim)));
    }
}

#[test]
fn results_can_have_each_scope_of_a_claim() {
    let (at, worker) = (Timestamp::from_ms(1), WorkerId::new(5).unwrap());
    let series = ClaimScope::Any { max: 2, lengths: [("a".to_owned(), 9)].into() };
    let exempt = ClaimScope::Exempt(Exemption { max: 2, first_runs_max: 1 });
    for (scope, expected) in [
        (ClaimScope::up_to(0), "080510032200"),
        (series, "080510032209080212050a01611009"),
        (exempt, "0805100322061a0408021001"),
    ] {
        let finish = Command::Finish { worker, epoch: Epoch(3), runs: vec![], claim: Some(scope) };
        let bytes = stamp(at, &encode_command(&finish));
        assert!(hex::encode(&bytes).contains(expected), "{}", hex::encode(&bytes));
        assert_eq!(level_of(&bytes), Ok(Level::new(10)));
        assert_eq!(decode_proposal(&bytes), Ok((at, finish)));
    }
}
