//! Bounds the tokens that single sign-on creates.
//!
//! A sign-in is never refused for lack of space, and never takes the space of another kind of token. It removes
//! expired sign-ins, and at a limit the oldest ones, whose users can sign in again.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::record::limits::{SIGN_INS_MAX, SIGN_INS_PER_USER_MAX};
use crate::record::{Event, Events, NewToken, Refusal};
use crate::state::State;

/// Validates the token of a sign-in, and makes space for it.
pub(super) fn admit(state: &mut State, events: &mut Events, new: &NewToken) -> Result<(), Refusal> {
    if new.role.is_none() && new.grants.is_empty() {
        return Err(Refusal::NoRole(new.user.clone()));
    }
    let mut earlier: Vec<_> =
        state.tokens.values().filter(|token| token.sign_in.is_some()).map(Arc::clone).collect();
    if let Some(replayed) = earlier.iter().find(|token| token.sign_in == new.sign_in) {
        return Err(Refusal::TokenTaken(replayed.id));
    }
    earlier.sort_unstable_by_key(|token| Reverse((token.created_at, token.id)));
    // Both counts include the new token.
    let (mut kept, mut kept_of_user) = (1, 1);
    for token in earlier {
        let is_of_user = token.user == new.user;
        let fits = kept < SIGN_INS_MAX && (!is_of_user || kept_of_user < SIGN_INS_PER_USER_MAX);
        if fits && token.is_valid_at(state.cleanup_time()) {
            kept += 1;
            kept_of_user += usize::from(is_of_user);
        } else {
            state.tokens.remove(&token.id);
            events.push(Event::TokenRevoked(token));
        }
    }
    Ok(())
}
