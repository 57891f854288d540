//! The limits and checkpoint invariants of tokens.

use std::sync::Arc;

use stint_core::invariant::Violation;
use stint_core::{
    Command, Event, FIRST_USER, MembersChange, MembersRefusal, NewToken, Parts, Refusal, Reply,
    Role, Timestamp, Token, TokenHash, TokenId, WorkerId, limits,
};

use super::cluster::{Cluster, Corruption, assert_each_rejected, number};

fn hash(number: u64) -> TokenHash {
    let mut hash = [0; 32];
    hash[24..].copy_from_slice(&number.to_be_bytes());
    TokenHash(hash)
}

fn new_token(number: u64) -> NewToken {
    NewToken {
        user: "ann".to_owned(),
        role: Some(Role::Operator),
        grants: stint_core::Grants::default(),
        sign_in: None,
        hash: hash(number),
        expires_at: None,
        description: String::new(),
    }
}

fn create(new: NewToken) -> Command {
    Command::CreateToken(Box::new(new))
}

/// Returns a closed cluster whose first token is number 0.
fn closed() -> Cluster {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.ok(Command::Close { hash: hash(0) });
    cluster
}

#[test]
fn the_first_token_is_a_permanent_admin_token() {
    let mut cluster = Cluster::with_worker(&[]);
    assert!(!cluster.state.is_closed());
    let open = cluster.apply(create(new_token(1))).reply;
    assert_eq!(open, Err(Refusal::ClusterIsOpen));

    let (_, events) = cluster.ok(Command::Close { hash: hash(0) });
    let again = cluster.ok(Command::Close { hash: hash(1) });

    let [Event::TokenCreated(first)] = &events[..] else { panic!("{events:?}") };
    assert_eq!(
        (first.user.as_str(), first.role, first.expires_at),
        (FIRST_USER, Some(Role::Admin), None)
    );
    assert_eq!(first.id, TokenId::of(hash(0)));
    assert_eq!(again, (Reply::Ok, Vec::new()));
    assert!(cluster.state.is_closed());
    cluster.check();
}

#[test]
fn token_size_limits_are_exact() {
    let user = |bytes| NewToken { user: "a".repeat(bytes), ..new_token(1) };
    let described = |bytes| NewToken { description: "a".repeat(bytes), ..new_token(1) };
    let (name, text) = (limits::NAME_BYTES_MAX, limits::DESCRIPTION_BYTES_MAX);
    for (what, fits, is_too_large) in [
        ("user name", user(name), user(name + 1)),
        ("description", described(text), described(text + 1)),
    ] {
        let mut cluster = closed();
        cluster.assert_over_limit(what, create(is_too_large));
        cluster.ok(create(fits));
        cluster.check();
    }
}

#[test]
fn user_names_must_work_in_basic_auth() {
    for user in ["", ":", "a:b", "a\nb", "a\u{7f}"] {
        let reply =
            closed().apply(create(NewToken { user: user.to_owned(), ..new_token(1) })).reply;
        assert_eq!(reply, Err(Refusal::BadUser(user.to_owned())));
    }
    for user in ["a", "ann@example.org", "J\u{fc}rgen", "two words"] {
        closed().ok(create(NewToken { user: user.to_owned(), ..new_token(1) }));
    }
}

#[test]
fn a_token_is_valid_until_just_before_it_expires() {
    let mut cluster = closed();
    let now = Timestamp::from_ms(cluster.now_ms);
    let expires_at = |ms| NewToken { expires_at: Some(Timestamp::from_ms(ms)), ..new_token(1) };
    let reply = cluster.apply(create(expires_at(cluster.now_ms))).reply;
    assert_eq!(reply, Err(Refusal::TokenExpiresTooEarly { expires_at: now, now }));
    cluster.ok(create(expires_at(cluster.now_ms + 1)));
    let token = cluster.state.token(TokenId::of(hash(1))).expect("it was created");
    assert!(token.is_valid_at(now));
    assert!(!token.is_valid_at(Timestamp::from_ms(cluster.now_ms + 1)));
}

/// Returns a sign-in whose token is valid for a day.
fn sign_in(cluster: &Cluster, user: &str, number: u64) -> NewToken {
    NewToken {
        user: user.to_owned(),
        expires_at: Some(Timestamp::from_ms(cluster.now_ms + DAY_MS)),
        sign_in: Some(hash(number)),
        ..new_token(number)
    }
}

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Signs in one millisecond after the previous command.
fn sign_in_next(cluster: &mut Cluster, user: &str, number: u64) {
    cluster.now_ms += 1;
    let new = sign_in(cluster, user, number);
    cluster.ok(create(new));
}

fn has_token(cluster: &Cluster, number: u64) -> bool {
    cluster.state.token(TokenId::of(hash(number))).is_some()
}

#[test]
fn a_sign_in_needs_a_role() {
    let mut cluster = closed();
    let new = NewToken { role: None, ..sign_in(&cluster, "ann", 1) };
    assert_eq!(cluster.apply(create(new)).reply, Err(Refusal::NoRole("ann".to_owned())));
}

#[test]
fn a_sign_in_attempt_yields_one_token() {
    let mut cluster = closed();
    let first = sign_in(&cluster, "ann", 1);
    cluster.ok(create(first.clone()));
    assert_eq!(cluster.ok(create(first.clone())), (Reply::Ok, Vec::new()), "a retried proposal");
    let reply = cluster.apply(create(NewToken { hash: hash(2), ..first })).reply;
    assert_eq!(reply, Err(Refusal::TokenTaken(TokenId::of(hash(1)))));
}

#[test]
fn a_user_pushes_out_only_their_own_sign_ins() {
    let mut cluster = closed();
    cluster.ok(create(new_token(1)));
    sign_in_next(&mut cluster, "bob", 2);
    (100..200).for_each(|number| sign_in_next(&mut cluster, "ann", number));

    let oldest_kept = 200 - number(limits::SIGN_INS_PER_USER_MAX);
    let kept: Vec<_> = (0..200).filter(|number| has_token(&cluster, *number)).collect();
    assert_eq!(kept, (0..3).chain(oldest_kept..200).collect::<Vec<_>>());
}

#[test]
fn a_sign_in_removes_expired_ones() {
    let mut cluster = closed();
    let local = NewToken { sign_in: None, ..sign_in(&cluster, "ann", 1) };
    cluster.ok(create(local));
    sign_in_next(&mut cluster, "ann", 2);
    cluster.now_ms += DAY_MS;
    sign_in_next(&mut cluster, "bob", 3);
    assert_eq!([1, 2, 3].map(|number| has_token(&cluster, number)), [true, false, true]);
}

#[test]
fn sign_ins_have_a_limit_of_their_own() {
    let mut cluster = closed();
    sign_in_next(&mut cluster, "first", 1);
    // A checkpoint fills the state in linear time.
    let mut parts = cluster.state.parts();
    let first = parts.tokens.iter().find(|token| token.sign_in.is_some()).cloned().unwrap();
    let last = number(limits::SIGN_INS_MAX);
    parts.tokens.extend((2..=last).map(|number| {
        let (hash, user) = (hash(number), number.to_string());
        let (id, created_at) = (TokenId::of(hash), Timestamp::from_ms(cluster.now_ms + 1));
        Arc::new(Token { id, user, hash, created_at, sign_in: Some(hash), ..Token::clone(&first) })
    }));
    cluster.state = stint_core::State::from_parts(parts).unwrap();

    sign_in_next(&mut cluster, "ann", last + 1);
    cluster.ok(create(new_token(last + 2)));
    cluster.ok(Command::ResetAdmin { hash: hash(last + 3) });

    assert!(!has_token(&cluster, 1));
    assert_eq!(cluster.state.tokens().len(), limits::SIGN_INS_MAX + 3);
    cluster.check();
}

#[test]
fn the_number_of_tokens_is_limited() {
    let mut cluster = closed();
    let limit = limits::TOKENS_MAX;
    let last = u64::try_from(limit).expect("a small number");
    (1..last).for_each(|number| drop(cluster.ok(create(new_token(number)))));
    let reply = cluster.apply(create(new_token(last))).reply;
    assert_eq!(reply, Err(Refusal::TooManyTokens { limit }));
    cluster.ok(Command::RevokeToken { id: TokenId::of(hash(1)) });
    cluster.ok(create(new_token(last)));
    assert_eq!(cluster.state.tokens().len(), limit);
    cluster.check();

    let reset = |number| Command::ResetAdmin { hash: hash(number) };
    let full = limit + limits::TOKENS_RESERVED;
    let end = u64::try_from(full).expect("a small number") + 1;
    (last + 1..end).for_each(|number| drop(cluster.ok(reset(number))));
    cluster.check();
    assert_eq!(cluster.apply(reset(end)).reply, Err(Refusal::TooManyTokens { limit: full }));
    let reply = cluster.apply(create(new_token(end))).reply;
    assert_eq!(reply, Err(Refusal::TooManyTokens { limit }), "the reserve is for administrators");
}

#[test]
fn resetting_the_admin_token_is_idempotent() {
    let mut cluster = Cluster::with_worker(&[]);
    let reset = Command::ResetAdmin { hash: hash(1) };

    let (_, events) = cluster.ok(reset.clone());
    let again = cluster.ok(reset);

    let [Event::TokenCreated(token)] = &events[..] else { panic!("{events:?}") };
    assert_eq!(
        (token.user.as_str(), token.role, token.expires_at),
        (FIRST_USER, Some(Role::Admin), None)
    );
    assert_eq!(again, (Reply::Ok, Vec::new()), "a duplicate has no effect");
    assert!(cluster.state.is_closed(), "a reset closes an open cluster");
    cluster.ok(create(new_token(2)));
    let refused = cluster.apply(Command::ResetAdmin { hash: hash(2) }).reply;
    assert_eq!(refused, Err(Refusal::TokenTaken(TokenId::of(hash(2)))));
    cluster.check();
}

fn token(parts: &mut Parts) -> &mut Token {
    Arc::make_mut(parts.tokens.first_mut().expect("a token"))
}

#[test]
fn a_checkpoint_with_invalid_tokens_is_rejected() {
    let corruptions: [Corruption; 6] = [
        |parts| {
            let twin = Arc::clone(&parts.tokens[0]);
            parts.tokens.push(twin);
            Violation::Token(parts.tokens[0].id)
        },
        |parts| {
            token(parts).hash = hash(1);
            Violation::Token(parts.tokens[0].id)
        },
        |parts| {
            token(parts).role = Some(Role::Operator);
            Violation::Tokens { tokens: 1 }
        },
        |parts| {
            token(parts).expires_at = Some(Timestamp::from_ms(u64::MAX));
            Violation::Tokens { tokens: 1 }
        },
        |parts| {
            parts.tokens.clear();
            Violation::Tokens { tokens: 0 }
        },
        |parts| {
            parts.is_closed = false;
            Violation::Tokens { tokens: 1 }
        },
    ];
    assert_each_rejected(&closed().state.parts(), &corruptions);
}

#[test]
fn expired_invitations_free_their_slots() {
    let mut cluster = Cluster::default();
    let invite = |number: u64, at: u64| {
        let expires_at = Timestamp::from_ms(at);
        Command::Members(Box::new(MembersChange::Invite { hash: hash(number), expires_at }))
    };
    let end = cluster.now_ms + 1_000;
    let limit = limits::INVITATIONS_MAX;
    for number in 0..u64::try_from(limit).expect("a small number") {
        cluster.ok(invite(number, end));
    }
    let refused = cluster.apply(invite(1_000, end)).reply;
    assert_eq!(refused, Err(MembersRefusal::TooManyInvitations { limit }.into()));
    cluster.check();
    cluster.now_ms = end;
    cluster.ok(invite(1_000, end + 1));
    assert_eq!(cluster.state.invitations().count(), 1, "expired invitations are dropped");
    cluster.check();
}

#[test]
fn only_the_latest_removed_replicas_are_remembered() {
    let mut cluster = Cluster::default();
    let limit = u64::try_from(limits::REPLICAS_REMOVED_MAX).expect("a small number");
    for number in 1..=limit + 1 {
        let replica = WorkerId::new(number).expect("not zero");
        cluster.ok(Command::Members(Box::new(MembersChange::Remove { replica })));
    }
    cluster.check();
    let is_removed = |number| cluster.state.is_removed(WorkerId::new(number).expect("not zero"));
    assert!(!is_removed(1) && is_removed(2) && is_removed(limit + 1));
}
