//! Resolves configured user and group names to numeric IDs.

use std::ffi::CString;
use std::path::Path;
use std::time::Instant;

use nix::unistd::{Gid, Group, Uid, User, getgrouplist};
use parking_lot::Mutex;
use stint_declare::Confinement;
use stint_guardian::Account;

use crate::limits::OWN_ACCOUNT_LIFETIME;

type Variables = [(&'static str, String); 4];

/// The user that a process runs as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The account to switch to. `None` keeps the worker's user.
    pub(crate) account: Option<Account>,
    /// The variables `HOME`, `USER`, `LOGNAME` and `SHELL`.
    pub(crate) variables: Variables,
}

/// Resolves the user and group of `confinement`. May block on the user database.
pub(crate) fn resolve(confinement: &Confinement) -> Result<Identity, String> {
    let found = confinement.user.as_deref().map(find_user).transpose()?;
    let variables =
        found.as_ref().map_or_else(own_variables, |(uid, user)| variables(*uid, user.as_ref()));
    Ok(Identity { account: account(confinement, found.as_ref())?, variables })
}

/// Returns the variables of the worker's own user, which most jobs have. Jobs still run if it is not in the database.
fn own_variables() -> Variables {
    static KNOWN: Mutex<Option<(Instant, Variables)>> = Mutex::new(None);
    let known = KNOWN.lock().clone().filter(|(at, _)| at.elapsed() < OWN_ACCOUNT_LIFETIME);
    known.map_or_else(
        || {
            let own = Uid::effective();
            let found = variables(own, User::from_uid(own).ok().flatten().as_ref());
            KNOWN.lock().insert((Instant::now(), found)).1.clone()
        },
        |(_, known)| known,
    )
}

/// Returns the home directory of the worker's own user.
pub(crate) fn own_home() -> Option<String> {
    own_variables().into_iter().find(|(name, _)| *name == "HOME").map(|(_, home)| home)
}

/// Returns the ID of `user`, or the worker's own for `None`.
pub(crate) fn user_id(user: Option<&str>) -> Result<u32, String> {
    user.map_or(Ok(Uid::effective()), |user| find_user(user).map(|(uid, _)| uid)).map(Uid::as_raw)
}

/// Returns the IDs of a user and of its primary group. An ID that is not in the database has the group of the same number.
pub(crate) fn user_and_group_ids(user: &str) -> Option<(u32, u32)> {
    let (uid, user) = find_user(user).ok()?;
    Some((uid.as_raw(), user.map_or(uid.as_raw(), |user| user.gid.as_raw())))
}

/// Returns the variables that `login` sets. Like cron, it gives a system user `/bin/sh` instead of `nologin`,
/// because programs start subprocesses with `$SHELL`.
fn variables(uid: Uid, user: Option<&User>) -> Variables {
    let text = |path: &Path| path.to_str().filter(|text| !text.is_empty()).map(str::to_owned);
    let name = user.map_or_else(|| uid.to_string(), |user| user.name.clone());
    let home = user.and_then(|user| text(&user.dir));
    let allows_login = |shell: &&User| {
        let name = shell.shell.file_name().unwrap_or_default();
        !["nologin", "false", "true"].iter().any(|other| name == *other)
    };
    let shell = user.filter(allows_login).and_then(|user| text(&user.shell));
    [
        ("HOME", home.unwrap_or_else(|| "/".to_owned())),
        ("USER", name.clone()),
        ("LOGNAME", name),
        ("SHELL", shell.unwrap_or_else(|| "/bin/sh".to_owned())),
    ]
}

fn account(
    confinement: &Confinement,
    found: Option<&(Uid, Option<User>)>,
) -> Result<Option<Account>, String> {
    let Confinement { user, group, .. } = confinement;
    if user.is_none() && group.is_none() {
        return Ok(None);
    }
    let own = (Uid::effective(), Gid::effective());
    let gid = match (group.as_deref(), found) {
        (Some(group), _) => find_group(group)?,
        (None, Some((_, Some(user)))) => user.gid,
        (None, Some((uid, None))) => {
            return Err(format!("user {uid} is not in the user database: set `group` too"));
        }
        (None, None) => own.1,
    };
    let uid = found.map_or(own.0, |(uid, _)| *uid);
    if (uid, gid) == own {
        return Ok(None);
    }
    let groups = match &found {
        Some((_, Some(user))) => groups_of(&user.name, gid)?,
        _ => vec![gid.as_raw()],
    };
    let name = |what: &str, name: &Option<String>| {
        name.as_ref().map_or_default(|name| format!("{what} \"{name}\""))
    };
    let parts = [name("user", user), name("group", group)];
    let label = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
    Ok(Some(Account { uid: uid.as_raw(), gid: gid.as_raw(), groups, label }))
}

/// Looks up a user by name, then by ID. An ID need not be in the database.
fn find_user(text: &str) -> Result<(Uid, Option<User>), String> {
    let lookup_error = |error| format!("cannot look up user \"{text}\": {error}");
    if let Some(user) = User::from_name(text).map_err(lookup_error)? {
        return Ok((user.uid, Some(user)));
    }
    let number = text.parse().map_err(|_| format!("user not found: \"{text}\""))?;
    let uid = Uid::from_raw(number);
    Ok((uid, User::from_uid(uid).map_err(lookup_error)?))
}

fn find_group(text: &str) -> Result<Gid, String> {
    let lookup_error = |error| format!("cannot look up group \"{text}\": {error}");
    if let Some(group) = Group::from_name(text).map_err(lookup_error)? {
        return Ok(group.gid);
    }
    text.parse().map(Gid::from_raw).map_err(|_| format!("group not found: \"{text}\""))
}

fn groups_of(name: &str, gid: Gid) -> Result<Vec<u32>, String> {
    let lookup_error = |error: &dyn std::fmt::Display| {
        format!("cannot look up the groups of user \"{name}\": {error}")
    };
    let text = CString::new(name).map_err(|error| lookup_error(&error))?;
    let groups = getgrouplist(&text, gid).map_err(|error| lookup_error(&error))?;
    Ok(groups.into_iter().map(Gid::as_raw).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(user: Option<&str>, group: Option<&str>) -> Result<Option<Account>, String> {
        let own = |text: Option<&str>| text.map(str::to_owned);
        let confinement =
            Confinement { user: own(user), group: own(group), ..Confinement::default() };
        resolve(&confinement).map(|identity| identity.account)
    }

    #[test]
    fn login_variables_match_the_user() {
        let of = |user: &str| {
            let user = Some(user.to_owned());
            let identity = resolve(&Confinement { user, ..Confinement::default() });
            identity.map(|identity| identity.variables.map(|(_, value)| value))
        };
        let root = ["/root", "root", "root"].map(str::to_owned);
        assert_eq!(of("root").unwrap()[..3], root);
        assert_eq!(of("nobody").unwrap()[1..], ["nobody", "nobody", "/bin/sh"]);
        let unknown = User::from_uid(Uid::from_raw(4_000_000)).unwrap();
        assert_eq!(
            variables(Uid::from_raw(4_000_000), unknown.as_ref()).map(|(_, value)| value),
            ["/", "4000000", "4000000", "/bin/sh"]
        );
    }

    #[test]
    fn users_and_groups_resolve_or_fail_clearly() {
        assert_eq!(resolved(None, None), Ok(None));
        let own = (Uid::effective().to_string(), Gid::effective().to_string());
        assert_eq!(resolved(Some(&own.0), Some(&own.1)), Ok(None), "no switch is needed");
        let nobody = resolved(Some("nobody"), None).unwrap().unwrap();
        assert_eq!(nobody.label, "user \"nobody\"");
        assert!(nobody.groups.contains(&nobody.gid), "{nobody:?}");
        let number = resolved(Some("4000000"), Some("4000001")).unwrap().unwrap();
        assert_eq!(
            (number.uid, number.gid, number.groups),
            (4_000_000, 4_000_001, vec![4_000_001])
        );
        for (user, group, expected) in [
            (Some("no-such"), None, "user not found: \"no-such\""),
            (None, Some("no-such"), "group not found: \"no-such\""),
            (Some("4000000"), None, "user 4000000 is not in the user database: set `group` too"),
        ] {
            assert_eq!(resolved(user, group).unwrap_err(), expected);
        }
    }
}
