//! Revoked tokens and replaced secrets, which are never accepted again.

use stint_core::{
    Ciphertext, Command, Level, MembersChange, Parts, Refusal, SecretKey, SecretsChange,
    SharedSecretKind, SharedSecretLines, State, TokenHash, TokenId, WrappedKey, limits,
};

use super::cluster::{Cluster, worker};

const fn reset(token: u8) -> Command {
    Command::ResetAdmin { hash: TokenHash([token; 32]) }
}

fn revoke(token: u8) -> Command {
    Command::RevokeToken { id: TokenId::of(TokenHash([token; 32])) }
}

fn use_recovery_key(cluster: &Cluster, key: u8) -> Command {
    let wrapped = Some(WrappedKey { recovery_id: [key; 16], ciphertext: Ciphertext::default() });
    let key = SecretKey { id: [9; 16], revision: cluster.state.secrets_revision(), wrapped };
    Command::Secrets(Box::new(SecretsChange::ReplaceKey { key, values: Vec::new() }))
}

fn report(replica: u64, lines: &[u8]) -> Command {
    let ids = lines.iter().map(|line| [*line; 16]).collect();
    let lines = SharedSecretLines { replica: worker(replica), kind: SharedSecretKind::Worker, ids };
    Command::Secrets(Box::new(SecretsChange::ReportLines(lines)))
}

fn remove(replica: u64) -> Command {
    Command::Members(Box::new(MembersChange::Remove { replica: worker(replica) }))
}

#[test]
fn a_revoked_token_stays_revoked_from_level_nine() {
    for (level, refusal) in
        [(Level::new(8), None), (Level::new(9), Some(Refusal::CredentialRetired))]
    {
        let mut cluster = Cluster::empty(level);
        for command in
            [reset(1), reset(2), revoke(1), reset(3), revoke(2), Command::ResetAfterRecovery]
        {
            cluster.ok(command);
        }
        cluster.check();
        assert_eq!(cluster.apply(reset(1)).reply.err(), refusal);
    }
}

#[test]
fn the_oldest_retired_credential_is_forgotten() {
    let all = (0..).map(u128::to_be_bytes).take(limits::RETIRED_CREDENTIALS_MAX);
    let parts =
        Parts { retired_credentials: all.collect(), level: Level::NEWEST, ..Parts::default() };
    let mut cluster = Cluster { state: State::from_parts(parts).unwrap(), now_ms: 0 };
    for command in [reset(1), reset(2), revoke(1)] {
        cluster.ok(command);
    }
    assert_eq!([0, 1].map(|id: u128| cluster.state.is_retired(id.to_be_bytes())), [false, true]);
}

#[test]
fn a_replaced_recovery_key_is_refused() {
    let mut cluster = Cluster::default();
    for key in [1, 1, 2] {
        cluster.ok(use_recovery_key(&cluster, key));
    }
    cluster.ok(Command::Secrets(Box::new(SecretsChange::DropKey { key: [9; 16] })));
    for key in [1, 2] {
        let reply = cluster.apply(use_recovery_key(&cluster, key)).reply;
        assert_eq!(reply, Err(Refusal::CredentialRetired), "{key}");
    }
}

#[test]
fn a_line_is_retired_when_all_replicas_have_dropped_it() {
    let cases: [(&str, &[Command], &[u8]); 6] = [
        ("a rotation under way", &[report(1, &[1, 2]), report(2, &[2])], &[]),
        ("a rotation", &[report(1, &[1, 2]), report(2, &[2]), report(1, &[2])], &[1]),
        ("a mistake on one host", &[report(1, &[3]), report(1, &[1])], &[3]),
        ("new hosts", &[report(3, &[2]), remove(1), remove(2)], &[1]),
        ("no successor", &[report(1, &[]), remove(2)], &[]),
        ("a restore", &[Command::ResetAfterRecovery, report(1, &[2]), report(2, &[2])], &[]),
    ];
    for (name, commands, expected) in cases {
        let mut cluster = Cluster::default();
        for command in [report(1, &[1]), report(2, &[1])].iter().chain(commands) {
            cluster.ok(command.clone());
        }
        cluster.check();
        let retired: Vec<_> = (1..4).filter(|line| cluster.state.is_retired([*line; 16])).collect();
        assert_eq!(retired, expected, "{name}");
    }
}

#[test]
fn reports_of_lines_are_limited() {
    let mut cluster = Cluster::default();
    cluster.assert_over_limit("lines", report(1, &[1, 2, 3, 4, 5]));
    for replica in (1..).take(limits::SHARED_SECRET_REPORTS_MAX) {
        cluster.ok(report(replica, &[1]));
    }
    cluster.ok(report(1, &[2]));
    cluster.assert_over_limit("reports", report(999, &[1]));
}
