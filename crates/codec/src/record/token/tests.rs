//! Tests of tokens in the log and in checkpoints.

use prost::Message as _;
use stint_core::{Command, Declare, DeclaredChange, Level, Rule, State, Team, TokenHash};

use super::*;
use crate::{
    at, decode_header, decode_proposal, encode_chunks, encode_command, encode_header, stamp,
};

fn hash(byte: u8) -> TokenHash {
    TokenHash([byte; 32])
}

fn commands() -> Vec<Command> {
    let mut commands =
        vec![Command::Close { hash: hash(1) }, Command::ResetAdmin { hash: hash(9) }];
    for (number, role) in (2..).zip(Role::ALL) {
        for expires_at in [None, Some(at(9_000))] {
            let hash = TokenHash([if expires_at.is_some() { number } else { number + 10 }; 32]);
            commands.push(Command::CreateToken(Box::new(NewToken {
                user: "J\u{fc}rgen".to_owned(),
                role: Some(role),
                grants: Grants::default(),
                sign_in: expires_at.map(|_| hash),
                hash,
                expires_at,
                description: "backups".to_owned(),
            })));
        }
    }
    commands
}

#[test]
fn token_commands_round_trip() {
    let revoke = Command::RevokeToken { id: TokenId::of(hash(1)) };
    for command in commands().into_iter().chain([revoke]) {
        let entry = stamp(at(5), &encode_command(&command));
        assert_eq!(decode_proposal(&entry), Ok((at(5), command)));
    }
}

#[test]
fn a_checkpoint_restores_tokens() {
    let mut state = State::default();
    for command in commands() {
        let reply = state.apply(at(3_000), command).reply;
        assert!(reply.is_ok(), "{reply:?}");
    }
    let parts = state.parts();
    let header = encode_header(&parts, None, pb::StoredMembership::default());
    let (mut restored, _, _) = decode_header(&header).unwrap();
    for chunk in encode_chunks(parts.clone()) {
        restored.add(&chunk).unwrap();
    }
    assert_eq!(restored.finish().unwrap().parts(), parts);
    assert_eq!(parts.tokens.len(), 8);
}

#[test]
fn decode_errors_name_the_invalid_field() {
    use pb::proposal::Command as Wire;
    let good = pb::CreateToken { role: 1, hash: vec![7; 32], ..pb::CreateToken::default() };
    for (wire, what) in [
        (Wire::Close(pb::Close { hash: vec![7; 31] }), "token hash"),
        (Wire::ResetAdmin(pb::ResetAdmin { hash: vec![7; 33] }), "token hash"),
        (Wire::CreateToken(pb::CreateToken { role: 4, ..good.clone() }), "token role"),
        (Wire::CreateToken(pb::CreateToken { hash: vec![], ..good }), "token hash"),
        (Wire::RevokeToken(pb::TokenRef { token: vec![7; 32] }), "token id"),
    ] {
        let bytes = pb::Proposal { at_ms: 1, command: Some(wire), ..pb::Proposal::default() }
            .encode_to_vec();
        let error = decode_proposal(&bytes).unwrap_err().to_string();
        assert!(error.contains(what), "{what}: {error}");
    }
}

#[test]
fn teams_survive_the_log_and_a_checkpoint() {
    let team = Team {
        workers: Some("pool == data".parse().unwrap()),
        users: ["etl".to_owned()].into(),
        max_running: 2.try_into().ok(),
        max_waiting: 3.try_into().ok(),
        quotas: [].into(),
        groups: [("leads".to_owned(), Role::Admin)].into(),
    };
    let rules = [Rule::Team("data".into(), team), Rule::Owner("etl".into(), "data".into())];
    let action = DeclaredChange::PutAction {
        name: "load".into(),
        definition: String::new(),
        offer: Box::default(),
    };
    let declare = |set: &str, revision, changes| {
        Command::Declare(Box::new(Declare { set: set.into(), revision, changes }))
    };
    let [team, owner] = rules.map(|rule| DeclaredChange::PutRule(Box::new(rule)));
    let Some(Command::CreateToken(mut token)) = commands().pop() else { panic!("no token") };
    token.role = None;
    token.grants =
        Grants { teams: [("data".into(), Role::Viewer)].into(), actions: ["load".into()].into() };
    let mut state = State::default();
    for command in [
        Command::RaiseLevel { to: Level::new(6) },
        Command::Close { hash: hash(1) },
        declare("teams", 0, vec![team]),
        declare("etl", 1, vec![action, owner]),
        Command::CreateToken(token),
    ] {
        let entry = stamp(at(5), &encode_command(&command));
        assert_eq!(decode_proposal(&entry), Ok((at(5), command.clone())));
        state.apply(at(5), command).reply.unwrap();
    }
    let header = encode_header(&state.parts(), None, pb::StoredMembership::default());
    let (mut restored, _, _) = decode_header(&header).unwrap();
    encode_chunks(state.parts()).for_each(|chunk| restored.add(&chunk).unwrap());
    let restored = restored.finish().unwrap();
    assert_eq!(restored.team_of_action("load"), Some(&"data".into()));
    assert_eq!(restored.parts(), state.parts());
}
