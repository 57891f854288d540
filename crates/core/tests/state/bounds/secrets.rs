//! Stored secrets: their limits, and the rule that all values are under the current key.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    Ciphertext, Command, Declare, DeclaredChange, DeclaredOffer, Epoch, Offer, SecretId, SecretKey,
    SecretRefusal, SecretsChange, WaitReason, limits,
};

use super::cluster::{Cluster, worker};

fn id(name: &str) -> SecretId {
    SecretId { team: None, name: name.to_owned() }
}

pub(super) fn put(name: &str, key: u8, bytes: usize) -> Command {
    let (key, value) = ([key; 16], Ciphertext(vec![key; bytes]));
    Command::Secrets(Box::new(SecretsChange::Put { id: id(name), key, value, by: String::new() }))
}

pub(super) fn replace_key(key: u8, revision: u64, sizes: &[usize]) -> Command {
    let values = sizes.iter().map(|bytes| Ciphertext(vec![key; *bytes])).collect();
    let key = SecretKey { id: [key; 16], revision, wrapped: None };
    Command::Secrets(Box::new(SecretsChange::ReplaceKey { key, values }))
}

fn with_key() -> Cluster {
    let mut cluster = Cluster::default();
    cluster.ok(replace_key(1, 0, &[]));
    cluster
}

#[test]
fn a_change_that_races_with_a_rotation_is_refused() {
    let (mut cluster, changed) = (with_key(), Err(SecretRefusal::Changed.into()));
    cluster.ok(put("db", 1, 40));
    let before = cluster.state.secrets_revision();
    cluster.ok(put("db", 1, 40));
    assert_eq!(cluster.apply(replace_key(2, before, &[40])).reply, changed, "an old value");
    assert_eq!(cluster.apply(replace_key(2, before + 1, &[])).reply, changed, "no value");
    cluster.ok(replace_key(2, before + 1, &[40]));
    assert_eq!(cluster.apply(put("db", 1, 40)).reply, changed, "the old key");
    assert_eq!(cluster.state.secret(&id("db")).unwrap().value.0, [2; 40]);
    cluster.check();
}

#[test]
fn the_number_of_secrets_is_limited() {
    let mut cluster = with_key();
    for number in 0..limits::TEAM_SECRETS_MAX {
        cluster.ok(put(&format!("s{number}"), 1, 40));
    }
    cluster.assert_over_limit("secrets of one team", put("more", 1, 40));
    cluster.ok(put("s0", 1, 41));
}

#[test]
fn the_total_size_of_secrets_is_limited() {
    let mut cluster = with_key();
    let all = usize::try_from(limits::TEAM_SECRETS_BYTES_MAX).unwrap();
    cluster.ok(put("large", 1, all - 40));
    cluster.ok(put("small", 1, 40));
    cluster.assert_over_limit("bytes of secrets", put("small", 1, 41));
}

/// Returns a cluster that declares the action `dump`, and whose secret `db` has lost its value.
fn with_lost_secret() -> Cluster {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.ok(replace_key(1, 0, &[]));
    cluster.ok(put("db", 1, 40));
    cluster.ok(Command::Secrets(Box::new(SecretsChange::DropKey { key: [1; 16] })));
    let (name, definition) = ("dump".into(), "{secret:db}".to_owned());
    let changes = vec![DeclaredChange::PutAction { name, definition, offer: Box::default() }];
    let revision = cluster.state.revision();
    cluster.ok(Command::Declare(Box::new(Declare { set: "jobs".into(), revision, changes })));
    cluster
}

/// Returns an offer that refuses `dump` for `reason`, and names the missing secret of some actions.
fn refusing(cluster: &Cluster, reason: &str, missing: &[(&str, &str)]) -> Command {
    let map = |pairs: &[(&str, &str)]| -> Arc<BTreeMap<_, _>> {
        Arc::new(pairs.iter().map(|&(name, text)| (name.to_owned(), text.to_owned())).collect())
    };
    let (refused, missing_secrets) = (map(&[("dump", reason)]), map(missing));
    let known = cluster.state.worker(worker(1)).expect("it exists");
    Command::Offer(Box::new(Offer {
        worker: worker(1),
        epoch: Epoch(1),
        number: known.offer_number + 1,
        capacity: known.capacity_declared.clone(),
        actions: (*known.actions).clone(),
        declared: Some(DeclaredOffer {
            number: u64::MAX,
            refused,
            missing_secrets,
            ..DeclaredOffer::default()
        }),
        profile: None,
    }))
}

#[test]
fn a_refusal_for_a_lost_secret_is_explained() {
    let released = "the secret \"db\" has no file on this worker";
    for (reason, missing, is_explained) in [
        ("see its log", &[("dump", "db")][..], true),
        ("see its log", &[("dump", "smtp")], false),
        (released, &[("load", "db")], false),
        ("see its log", &[], false),
    ] {
        let mut cluster = with_lost_secret();
        cluster.ok(refusing(&cluster, reason, missing));
        let state = &cluster.state;
        let action = state.declared_action("dump").expect("it is declared");
        let refusal = state.refusal_among(action, state.workers().map(AsRef::as_ref));
        let Some(WaitReason::Refused { reason: shown, .. }) = refusal else {
            panic!("{refusal:?}")
        };
        let expected =
            if is_explained { "the stored secret \"db\" lost its value" } else { reason };
        assert!(shown.starts_with(expected), "{reason}, {missing:?}: {shown}");
    }
}

#[test]
fn missing_secrets_count_towards_the_size_of_an_offer() {
    let mut cluster = with_lost_secret();
    let others = 2 * "dump".len() + "why".len();
    let name = "x".repeat(limits::REFUSED_ACTIONS_BYTES_MAX + 1 - others);
    let offer = refusing(&cluster, "why", &[("dump", &name)]);
    cluster.assert_over_limit("bytes of refused actions", offer);
}
