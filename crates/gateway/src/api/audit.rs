//! Queries the audit log, and records the requests that change nothing: backups and refused tokens.

use std::collections::BTreeSet;
use std::net::IpAddr;

use parking_lot::Mutex;
use stint_consensus::{AuditFilter, AuditPage, AuditRecord, Origin};
use stint_core::{Command, Timestamp, TokenId};
use stint_proto::v0;

use super::jobs::{page_limit, page_start};
use super::{Api, ApiError, Caller, RequestContext};
use crate::identity::PresentedToken;
use crate::limits::{REFUSALS_AUDITED_PER_HOUR, UNKNOWN_TOKEN_WAIT};
use crate::parse::{self, quoted};

/// The `result` of a change that succeeded.
const APPLIED: &str = "OK";

/// The address of a refused client, and the ID of its token if the cluster has issued that token.
type Refused = (IpAddr, Option<TokenId>);

/// An hour since the Unix epoch, and the refused clients that this replica has recorded during it. Tokens that the
/// cluster has issued have the second set, so that strangers cannot use up their limit.
#[derive(Default)]
pub(super) struct RefusedTokens(Mutex<(u64, [BTreeSet<Refused>; 2])>);

impl RefusedTokens {
    /// Returns whether to record a refusal. A client that retries counts once, so that it does not hide the others.
    fn admit(&self, now: Timestamp, refused: Refused) -> bool {
        let hour = now.as_ms() / (60 * 60 * 1000);
        let mut recorded = self.0.lock();
        if recorded.0 != hour {
            *recorded = (hour, [BTreeSet::new(), BTreeSet::new()]);
        }
        let [unknown, issued] = &mut recorded.1;
        let (clients, tokens) =
            if refused.1.is_some() { (issued, "issued") } else { (unknown, "unknown") };
        let is_new = clients.len() < REFUSALS_AUDITED_PER_HOUR && clients.insert(refused);
        if is_new && clients.len() == REFUSALS_AUDITED_PER_HOUR {
            tracing::warn!(tokens, "no more refused tokens are recorded in this hour");
        }
        is_new
    }
}

impl Api {
    /// Lists audit records, newest first.
    pub(crate) async fn list_audit(
        &self,
        caller: &Caller,
        request: v0::ListAuditRequest,
    ) -> Result<AuditPage, ApiError> {
        let since = parse::instant("since", request.since)?;
        let (start, limit) = (page_start(request.start)?, page_limit(request.limit));
        let before = Some(request.after.as_str()).filter(|after| !after.is_empty());
        let invalid = |after| {
            ApiError::field("after", "the `next` value of an earlier response", quoted(after))
        };
        let before = before.map(|after| after.parse().map_err(|_| invalid(after))).transpose()?;
        let user = Some(request.user).filter(|user| !user.is_empty());
        let filter = AuditFilter { user, since, before };
        let _slot = self.acquire_page_slot(caller).await?;
        let found = self.replica.audit(&filter, start, limit).await;
        found.map_err(ApiError::from_read_error)
    }

    /// Records the download of a backup. A cluster that cannot write still serves it, since it is then needed most.
    pub(super) async fn audit_backup(&self, caller: &Caller) {
        let origin = caller.origin();
        if let Err(error) = self.replica.propose_for(&origin, Command::Tick).await {
            let Origin { user, remote, .. } = origin;
            tracing::warn!(%error, user, remote, "cannot add a backup to the audit log");
        }
    }

    /// Records a refused token, within a limit. An unknown token may be a secret of another system, so nothing that is
    /// derived from it is kept. `sent` is `None` for a malformed token.
    pub(crate) async fn audit_refused_token(
        &self,
        context: &RequestContext,
        sent: Option<PresentedToken>,
    ) {
        let token = match sent {
            Some(PresentedToken::User(hash, of_file)) => self.replica.with_state(|state| {
                let mut ids = [hash, of_file].into_iter().map(TokenId::of);
                ids.find(|id| state.token(*id).is_some() || state.is_retired(id.to_bytes()))
            }),
            Some(PresentedToken::Run(..)) | None => None,
        };
        if !self.refused_tokens.admit(self.now(), (context.remote.ip(), token)) {
            return;
        }
        let (remote, request_id) = (context.remote.to_string(), context.request_id.clone());
        let token_id = token.map(tracing::field::display);
        tracing::warn!(token_id, remote, request_id, "refused a token");
        let origin = Origin { user: Origin::REFUSED_USER.to_owned(), token, remote, request_id };
        // The refusal does not wait long for a leader. The log line remains if the record is lost.
        let recorded = self.replica.propose_for(&origin, Command::Tick);
        drop(tokio::time::timeout(UNKNOWN_TOKEN_WAIT, recorded).await);
    }
}

/// Returns `OK`, or the error code that the client received.
pub(crate) fn result(record: &AuditRecord) -> &'static str {
    if record.origin.is_refused() {
        return ApiError::NotAuthenticated("").code();
    }
    record.refusal.clone().map_or(APPLIED, |refusal| ApiError::from(refusal).code())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn refused_tokens_are_limited_in_each_hour() {
        let refused = RefusedTokens::default();
        for hour in [7, 8] {
            let now = Timestamp::from_ms(hour * 60 * 60 * 1000);
            for token in [None, Some(TokenId::from_bytes([1; 16]))] {
                let clients = (0..1_000).map(|n| (Ipv4Addr::from_bits(n).into(), token));
                let recorded = clients.filter(|client| refused.admit(now, *client)).count();
                assert_eq!(recorded, REFUSALS_AUDITED_PER_HOUR, "{token:?}");
            }
            let kept = refused.0.lock().1.each_ref().map(BTreeSet::len);
            assert_eq!(kept, [REFUSALS_AUDITED_PER_HOUR; 2]);
        }
    }
}
