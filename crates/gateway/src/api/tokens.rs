//! Operations on tokens.

use std::sync::Arc;

use stint_core::{Command, Grants, NewToken, State, Token, TokenId};
use stint_credentials::Secret;
use stint_proto::v0;

use super::{Api, ApiError, Caller};
use crate::parse;

impl Api {
    /// Lists all tokens, including expired ones, oldest first.
    pub(crate) async fn list_tokens(&self, caller: &Caller) -> Result<Vec<Arc<Token>>, ApiError> {
        let find = |state: &State| state.tokens().cloned().collect::<Vec<_>>();
        let mut tokens = self.list(caller, find).await?;
        tokens.sort_by_key(|token| (token.created_at, token.id));
        Ok(tokens)
    }

    /// Creates a token and returns it with its secret. Only the secret's hash is stored.
    pub(crate) async fn create_token(
        &self,
        caller: &Caller,
        request: v0::CreateTokenRequest,
    ) -> Result<(Arc<Token>, Secret), ApiError> {
        let v0::CreateTokenRequest { user, role, expires_in, description, teams, actions } =
            request;
        let mut grants =
            Grants { actions: actions.into_iter().map(Into::into).collect(), ..Grants::default() };
        for (team, role) in teams.unwrap_or_default().entries {
            grants.teams.insert(team.into(), parse::role(&role)?);
        }
        let role =
            (!role.is_empty() || grants.is_empty()).then(|| parse::role(&role)).transpose()?;
        let expires_in = parse::timeout("expiresIn", &expires_in)?;
        let secret = Secret::generate()?;
        let expires_at = expires_in.map(|timeout| self.replica.now().plus(timeout.span()));
        let hash = secret.hash();
        let id = TokenId::of(hash);
        let new = NewToken { user, role, grants, hash, expires_at, description, sign_in: None };
        self.execute(caller, Command::CreateToken(Box::new(new))).await?;
        let token = self.replica.with_state(|state| state.token(id).map(Arc::clone));
        // Another administrator may have listed and revoked the token in the meantime.
        let token = token.ok_or_else(|| ApiError::NoSuchToken(id.to_string()))?;
        Ok((token, secret))
    }
}
