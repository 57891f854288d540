//! Generates tokens, stored secrets and membership changes.

use stint_core::{
    Ciphertext, Command, GRANTS_MAX, Grants, Level, MemberRole, MembersChange, NewToken, Role,
    SecretId, SecretKey, SecretsChange, SharedSecretKind, SharedSecretLines, Timestamp, Token,
    TokenId, WrappedKey, limits,
};

use super::Generator;
use super::values::worker_id;
use crate::plan::Feature;

/// The bytes that encryption adds to a secret, rounded up.
const CIPHER_OVERHEAD: usize = 64;

impl Generator<'_> {
    pub(super) fn change_tokens(&mut self) {
        let known = self.pick(self.state().tokens()).map(|token| Token::clone(token));
        let hash = self.secret(40);
        let command = match (self.below(11), known) {
            (0 | 1, _) => Command::Close { hash },
            (2, _) => Command::ResetAdmin { hash },
            (3, Some(Token { user, role, grants, hash, expires_at, description, sign_in, .. })) => {
                let description = if self.one_in(2) { description } else { "other".to_owned() };
                let new = NewToken { user, role, grants, hash, expires_at, description, sign_in };
                Command::CreateToken(Box::new(new))
            }
            (4, Some(Token { id, hash, .. })) if self.is_at(Level::new(9)) => {
                self.propose(Command::RevokeToken { id });
                Command::ResetAdmin { hash }
            }
            (4..7, known) => {
                let known = known.filter(|_| !self.is_faulty(6));
                Command::RevokeToken { id: known.map_or(TokenId::of(hash), |token| token.id) }
            }
            _ => Command::CreateToken(Box::new(self.new_token())),
        };
        self.propose(command);
    }

    fn new_token(&self) -> NewToken {
        let mut grants = Grants::default();
        if self.uses(Feature::Teams, 2) {
            let teams = self.state().teams().take(self.count(0..=1, GRANTS_MAX - 1));
            grants.teams = teams.map(|(name, _)| (name.clone(), self.one_of(&Role::ALL))).collect();
            grants.actions.insert(self.action());
        }
        let bad_user =
            || self.one_of(&["", "a:b", &"a".repeat(limits::NAME_BYTES_MAX + 1)]).to_owned();
        NewToken {
            user: if self.is_faulty(6) { bad_user() } else { self.user() },
            role: (!self.uses(Feature::Teams, 3)).then(|| self.one_of(&Role::ALL)),
            grants,
            hash: self.secret(40),
            expires_at: self.maybe(2, || Timestamp::from_ms(self.future().as_ms() - 30)),
            description: self.text(limits::DESCRIPTION_BYTES_MAX),
            sign_in: self.uses(Feature::Teams, 3).then(|| self.secret(20)),
        }
    }

    /// Returns the id of a recovery key. From level 9 on, keys return after they were replaced.
    fn recovery_id(&self) -> [u8; 16] {
        if self.is_at(Level::new(9)) && self.one_in(2) {
            [self.one_of(&[10, 11]); 16]
        } else {
            self.id_bytes()
        }
    }

    fn report_lines(&mut self) {
        let kind = self.one_of(&[SharedSecretKind::Cluster, SharedSecretKind::Worker]);
        let first = if kind == SharedSecretKind::Cluster { 0 } else { 5 };
        let ids = (first..first + 5).filter(|_| self.one_in(3)).map(|line| [line; 16]).collect();
        let lines = SharedSecretLines { replica: self.replica(), kind, ids };
        self.propose(Command::Secrets(Box::new(SecretsChange::ReportLines(lines))));
    }

    pub(super) fn change_secrets(&mut self) {
        if self.is_at(Level::new(9)) {
            self.report_lines();
        }
        let team = self.pick(self.state().teams()).filter(|_| self.one_in(2));
        let name =
            if self.is_faulty(10) { ".bad".to_owned() } else { self.name(&["key", "password"]) };
        let id = SecretId { team: team.map(|(name, _)| name.clone()), name };
        let key = self.state().secret_key().filter(|_| !self.is_faulty(10)).map(|key| key.id);
        let change = match (self.below(10), key) {
            (0, _) | (_, None) => {
                let ciphertext = Ciphertext(vec![1; 60]);
                let wrapped =
                    self.maybe(2, || WrappedKey { recovery_id: self.recovery_id(), ciphertext });
                let revision = self.state().secrets_revision() + u64::from(self.is_faulty(10));
                let values =
                    self.state().secrets().map(|one| Ciphertext(vec![2; one.value.0.len()]));
                let key = SecretKey { id: self.id_bytes(), revision, wrapped };
                SecretsChange::ReplaceKey { key, values: values.collect() }
            }
            (1, _) => SecretsChange::RefuseOversized { id },
            (2 | 4, _) => {
                let stored = self.pick(self.state().secrets()).filter(|_| !self.is_faulty(10));
                SecretsChange::Delete { id: stored.map_or(id, |it| it.id.clone()) }
            }
            (3, Some(key)) if !self.has_fresh_names => SecretsChange::DropKey { key },
            (_, Some(key)) => {
                let bytes = self.count(1..=9, limits::SECRET_BYTES_MAX) + CIPHER_OVERHEAD;
                SecretsChange::Put { id, key, value: Ciphertext(vec![3; bytes]), by: self.user() }
            }
        };
        self.propose(Command::Secrets(Box::new(change)));
    }

    pub(super) fn change_members(&mut self) {
        // Only some of these replicas have a worker.
        let replica = worker_id(3 + self.below(6));
        let hash = self.secret(3);
        let has_roles = self.state().level().supports(stint_core::Feature::Takeovers);
        let change = match self.below(if has_roles { 20 } else { 16 }) {
            0..5 => {
                let known = self.state().invitations().find(|one| one.hash == hash);
                let span = if self.is_faulty(8) { 1 << 40 } else { self.span().as_ms() };
                let new = Timestamp::from_ms(self.now() + span - 20);
                let known = known.filter(|_| self.one_in(2)).map(|one| one.expires_at);
                MembersChange::Invite { hash, expires_at: known.unwrap_or(new) }
            }
            5..11 => {
                // A replica with exactly the current level blocks a raise.
                let newest_level =
                    Level::new(self.state().level().get() + self.one_of(&[0, 1, 1, 2]) - 1);
                MembersChange::Join {
                    hash,
                    replica,
                    disk: [self.one_of(&[0, 0, 1]); 16],
                    newest_level,
                }
            }
            11 => MembersChange::Remove { replica },
            12 => MembersChange::Lead { replica },
            13 => MembersChange::RevokeInvitation { hash },
            14 => MembersChange::RotateAuthority,
            16..19 => {
                let role =
                    self.one_of(&[MemberRole::Voter, MemberRole::Standby, MemberRole::Leaving]);
                MembersChange::Assign { replica, role }
            }
            19 => MembersChange::Forget { replica },
            _ => {
                self.cluster.back_up_and_restore();
                self.propose(Command::ResetAfterRecovery);
                if self.has(Feature::Maintenance) {
                    let hold = stint_core::NewMaintenance::after_restore("restore");
                    self.propose(Command::StartMaintenance(Box::new(hold)));
                }
                return self.start_some_worker();
            }
        };
        let is_join = matches!(change, MembersChange::Join { .. });
        if is_join && !self.is_at(self.plan.last_level) {
            let expires_at = Timestamp::from_ms(self.now() + 1_000);
            self.propose(Command::Members(Box::new(MembersChange::Invite { hash, expires_at })));
        }
        self.propose(Command::Members(Box::new(change)));
        if is_join && self.has(Feature::Upgrades) {
            self.raise_level();
        }
    }
}
