//! Encodes API tokens.

use stint_core::{NewToken, Role, Token, TokenId};
use stint_proto::log::v1 as pb;

record! {
    NewToken => CreateToken { user, role, hash, expires_at: expires_at_ms, description }
    Token => Token {
        user,
        role,
        hash,
        id = TokenId::of(hash),
        created_at: created_at_ms,
        expires_at: expires_at_ms,
        description,
    }
}

// Numbers start at 1, so that a missing field never grants a role.
numbered! { Role, "token role" { Viewer = 1, Operator = 2, Admin = 3 } }

#[cfg(test)]
mod tests;
