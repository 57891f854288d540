//! Raising the feature level, also while a replica joins.

use stint_core::{
    Command, Level, MembersChange, MembersRefusal, Refusal, Reply, State, Timestamp, TokenHash,
    WorkerId, limits,
};

const HASH: TokenHash = TokenHash([7; 32]);

fn apply(state: &mut State, at: u64, command: Command) -> Result<Reply, Refusal> {
    state.apply(Timestamp::from_ms(at), command).reply
}

fn invited() -> State {
    let mut state = State::default();
    let expires_at = Timestamp::from_ms(1_000_000);
    let invite = MembersChange::Invite { hash: HASH, expires_at };
    assert_eq!(apply(&mut state, 1, Command::Members(Box::new(invite))), Ok(Reply::Ok));
    state
}

fn join(newest_level: u32) -> Command {
    let (replica, newest_level) = (WorkerId::new(4).expect("an id"), Level::new(newest_level));
    let join = MembersChange::Join { hash: HASH, replica, disk: [1; 16], newest_level };
    Command::Members(Box::new(join))
}

fn raise(to: u32) -> Command {
    Command::RaiseLevel { to: Level::new(to) }
}

#[test]
fn the_later_of_a_conflicting_join_and_raise_is_refused() {
    let replica = WorkerId::new(4).expect("an id");
    let mut state = invited();
    assert_eq!(apply(&mut state, 2, raise(2)), Ok(Reply::Ok));
    let too_old =
        MembersRefusal::TooOld { replica, newest_level: Level::new(1), level: Level::new(2) };
    assert_eq!(apply(&mut state, 3, join(1)), Err(too_old.into()));
    assert_eq!(apply(&mut state, 4, join(2)), Ok(Reply::Ok), "the invitation is still unused");

    let mut state = invited();
    assert_eq!(apply(&mut state, 2, join(1)), Ok(Reply::Ok));
    let meanwhile = MembersRefusal::JoinInProgress { replica, newest_level: Level::new(1) };
    assert_eq!(apply(&mut state, 3, raise(2)), Err(meanwhile.clone().into()));
    assert_eq!(state.level(), Level::FIRST);
    let still = 1 + limits::JOIN_DURATION_MAX.as_ms();
    assert_eq!(apply(&mut state, still, raise(2)), Err(meanwhile.into()));
    // By now the replica is either a member that the leader has checked, or it has to join again.
    assert_eq!(apply(&mut state, still + 1, raise(2)), Ok(Reply::Ok));
    assert!(apply(&mut state, still + 2, join(1)).is_err());

    let mut state = invited();
    assert_eq!(apply(&mut state, 2, join(1)), Ok(Reply::Ok));
    assert_eq!(apply(&mut state, 3, join(2)), Ok(Reply::Ok), "it runs a later version now");
    assert_eq!(apply(&mut state, 4, raise(2)), Ok(Reply::Ok));
}

#[test]
fn the_feature_level_never_decreases() {
    let mut state = State::default();
    let seen = [1, 3, 2, 3, 0, 4].map(|to| {
        let outcome =
            state.apply(Timestamp::from_ms(0), Command::RaiseLevel { to: Level::new(to) });
        assert_eq!(outcome.reply, Ok(Reply::Ok));
        state.level().get()
    });
    assert_eq!(seen, [1, 3, 3, 3, 3, 4]);
}
