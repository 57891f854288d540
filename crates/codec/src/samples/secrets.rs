//! Samples of stored secrets.

use std::sync::Arc;

use stint_core::{
    Ciphertext, Command, Level, Parts, Refusal, SecretId, SecretKey, SecretRefusal, SecretsChange,
    SharedSecretKind, SharedSecretLines, StoredSecret, Timestamp, WrappedKey,
};

fn id(team: Option<&str>) -> SecretId {
    SecretId { team: team.map(Into::into), name: "db".to_owned() }
}

fn value() -> Ciphertext {
    Ciphertext(vec![1, 2, 3])
}

fn key() -> SecretKey {
    let wrapped = Some(WrappedKey { recovery_id: [8; 16], ciphertext: value() });
    SecretKey { id: [7; 16], revision: 4, wrapped }
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let by = "ann".to_owned();
    let values = vec![Ciphertext::default(), value()];
    let changes = [
        ("put", SecretsChange::Put { id: id(Some("data")), key: [7; 16], value: value(), by }),
        ("oversized", SecretsChange::RefuseOversized { id: id(None) }),
        ("delete", SecretsChange::Delete { id: id(None) }),
        ("replace_key", SecretsChange::ReplaceKey { key: key(), values }),
        ("drop_key", SecretsChange::DropKey { key: [7; 16] }),
    ];
    changes.map(|(name, change)| (name, Command::Secrets(Box::new(change)))).into()
}

pub(crate) fn parts() -> Parts {
    let (updated_at, updated_by) = (Timestamp::from_ms(5), "ann".to_owned());
    let secret = StoredSecret { id: id(Some("data")), value: value(), updated_at, updated_by };
    Parts {
        secrets: vec![Arc::new(secret)],
        secret_key: Some(key()),
        secrets_revision: 5,
        level: Level::new(6),
        ..Parts::default()
    }
}

/// Returns a report of a shared secret, and a state with a retired credential.
pub(crate) fn retired() -> (Command, Parts) {
    let lines =
        |kind| SharedSecretLines { replica: super::worker_id(), kind, ids: [[1; 16]].into() };
    let report = SecretsChange::ReportLines(lines(SharedSecretKind::Cluster));
    let parts = Parts {
        retired_credentials: vec![[3; 16], [2; 16]],
        shared_secrets: vec![lines(SharedSecretKind::Worker)],
        level: Level::new(9),
        ..Parts::default()
    };
    (Command::Secrets(Box::new(report)), parts)
}

pub(super) fn refusals() -> [Refusal; 5] {
    let all = [
        SecretRefusal::NoSuchSecret("db".to_owned()),
        SecretRefusal::BadName,
        SecretRefusal::TooLarge("db".to_owned()),
        SecretRefusal::Changed,
        SecretRefusal::TeamHasSecrets("data".to_owned()),
    ];
    all.map(Refusal::Secrets)
}

pub(super) fn refusal_number(refused: &SecretRefusal) -> usize {
    match refused {
        SecretRefusal::NoSuchSecret(_) => 0,
        SecretRefusal::BadName => 1,
        SecretRefusal::TooLarge(_) => 2,
        SecretRefusal::Changed => 3,
        SecretRefusal::TeamHasSecrets(_) => 4,
    }
}
