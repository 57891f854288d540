//! A replica's proof, with a shared secret, that an authority is its cluster's. The secret itself is never sent.

use stint_proto::work::v1 as pb;
use stint_tls::SharedSecret;
use tonic::Status;

const CHALLENGE: &str = "client challenge";
const AUTHORITY: &str = "client authority";

/// A fixed length keeps the nonce apart from the certificates that follow it.
const NONCE_BYTES: usize = 32;

/// Returns a request for authorities that are proven with `secret`.
pub(crate) fn challenge(secret: &SharedSecret) -> Result<pb::GetAuthorityRequest, Status> {
    let mut nonce = vec![0; NONCE_BYTES];
    getrandom::fill(&mut nonce).map_err(|error| Status::internal(error.to_string()))?;
    Ok(pb::GetAuthorityRequest { proof: secret.prove(CHALLENGE, &nonce), nonce })
}

/// Returns whether the request asks for a proof.
pub fn is_challenge(request: &pb::GetAuthorityRequest) -> bool {
    request.nonce.len() == NONCE_BYTES
}

/// Returns the proof for `authorities`, if the caller also has `secret`.
pub fn prove_authorities(
    secret: &SharedSecret,
    request: &pb::GetAuthorityRequest,
    authorities: &str,
) -> Option<Vec<u8>> {
    (is_challenge(request) && secret.verify(CHALLENGE, &request.nonce, &request.proof))
        .then(|| secret.prove(AUTHORITY, &authority_message(request, authorities)))
}

pub(crate) fn is_proven(
    secret: &SharedSecret,
    request: &pb::GetAuthorityRequest,
    answer: &pb::Authority,
) -> bool {
    secret.verify(AUTHORITY, &authority_message(request, &answer.trusted), &answer.proof)
}

fn authority_message(request: &pb::GetAuthorityRequest, authorities: &str) -> Vec<u8> {
    [request.nonce.as_slice(), authorities.as_bytes()].concat()
}
