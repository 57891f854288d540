//! Reads a person's name and groups from verified claims.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::profile::Profile;

/// The prefix of the groups derived from a verified email address, such as `email:ann@example.org` and
/// `email:*@example.org`.
pub const EMAIL_PREFIX: &str = "email:";

const EMAIL_CLAIM: &str = "email";
const VERIFIED_CLAIM: &str = "email_verified";
const ENTRA_VERIFIED_CLAIM: &str = "xms_edov";

/// A person whom the provider has authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// The value of the user claim, or the provider's subject identifier if that is missing or unverified.
    pub name: String,
    /// The groups from the provider. A verified email address adds `email:USER@DOMAIN` and `email:*@DOMAIN`, in
    /// lower case.
    pub groups: BTreeSet<String>,
    /// The claims that the provider sent.
    pub claims: Claims,
    /// The reasons why groups may be missing, each with its remedy.
    pub notes: Vec<String>,
}

/// The verified claims of a sign-in, by source. A source that was not read is null.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims {
    /// The claims of the ID token.
    pub id_token: Value,
    /// The response of the user info endpoint.
    pub user_info: Value,
    /// The claims of the access token.
    pub access_token: Value,
}

impl Claims {
    fn sources(&self) -> impl Iterator<Item = &Value> {
        [&self.id_token, &self.user_info, &self.access_token].into_iter()
    }

    /// Returns a claim from the first source that has it.
    fn find(&self, name: &str) -> Option<&Value> {
        self.sources().find_map(|source| claim(source, name))
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.find(name)?.as_str().filter(|text| !text.is_empty())
    }
}

/// The rules for reading a person from claims.
#[derive(Debug, Clone)]
pub struct ClaimRules {
    /// The kind of provider.
    pub profile: Profile,
    /// The claim with a person's name.
    pub user: String,
    /// The claim with a person's groups.
    pub groups: String,
    /// Whether an address counts as verified if the provider does not say.
    pub trusts_email: bool,
    /// Whether the user info endpoint is never asked, even if claims are missing.
    pub skips_user_info: bool,
}

/// The kinds of claims from which the cluster derives roles.
#[derive(Debug, Clone, Copy)]
pub struct RoleSources {
    has_groups: bool,
    has_addresses: bool,
}

impl RoleSources {
    /// Classifies the groups that have a role. Without any, all claims count, so that a first check shows them.
    pub fn of<'a>(groups: impl Iterator<Item = &'a String>) -> Self {
        let (addresses, others): (Vec<_>, Vec<_>) =
            groups.partition(|it| it.starts_with(EMAIL_PREFIX));
        let is_empty = addresses.is_empty() && others.is_empty();
        Self {
            has_groups: is_empty || !others.is_empty(),
            has_addresses: is_empty || !addresses.is_empty(),
        }
    }
}

impl ClaimRules {
    /// Returns whether the user info endpoint could change the person's name or roles.
    pub(crate) fn needs_user_info(&self, claims: &Claims, used: RoleSources) -> bool {
        let has = |name: &str| claims.find(name).is_some();
        let verified = is_verified(&claims.id_token, VERIFIED_CLAIM).filter(|_| has(EMAIL_CLAIM));
        // A provider that leaves the groups to the endpoint may also have the verified address only there.
        let has_address = verified.is_some_and(|is_verified| is_verified || has(&self.groups));
        let is_missing = !has(&self.user)
            || used.has_groups && !has(&self.groups)
            || (used.has_addresses || self.user == EMAIL_CLAIM) && !has_address;
        is_missing && !self.skips_user_info
    }

    /// Returns the value of the user claim.
    fn name(&self, claims: &Claims) -> Option<String> {
        if self.user == EMAIL_CLAIM {
            self.verified_email(claims)
        } else {
            claims.text(&self.user).map(str::to_owned)
        }
    }

    /// Builds a person, and adds to the `notes` about the sign-in.
    pub(crate) fn person(
        &self,
        claims: Claims,
        used: RoleSources,
        mut notes: Vec<String>,
    ) -> Person {
        let listed = claims.find(&self.groups).map(|value| self.group_names(value));
        notes.extend(self.groups_note(&claims).map(|note| {
            let unused = "no groups were read, because every role is given by address";
            if used.has_groups { note } else { unused.to_owned() }
        }));
        // Otherwise anyone who can name a group at the provider could get the roles granted to an email address.
        let listed = listed.into_iter().flatten().filter(|group| !group.starts_with(EMAIL_PREFIX));
        let mut groups: BTreeSet<String> = listed.map(str::to_owned).collect();
        let email = self.verified_email(&claims);
        if let Some((local, domain)) = email.as_deref().and_then(|email| email.rsplit_once('@')) {
            groups.extend((local != "*").then(|| format!("{EMAIL_PREFIX}{local}@{domain}")));
            if self.is_in_domain(&claims, domain) {
                groups.insert(format!("{EMAIL_PREFIX}*@{domain}"));
            } else {
                notes.push(format!(
                    "`{EMAIL_PREFIX}*@{domain}` does not apply, because the `hd` claim does not name that domain: \
                     sign in with an account of its Google Workspace"
                ));
            }
        } else if claims.find(EMAIL_CLAIM).is_some() {
            notes.push(format!("the address was ignored, because {}", self.address_note(&claims)));
        }
        let name = self.name(&claims);
        let login = claims.text("preferred_username").filter(|_| self.profile == Profile::Entra);
        let name = name.as_deref().or(login).or(claims.text("sub")).unwrap_or_default().to_owned();
        Person { name, groups, claims, notes }
    }

    fn group_names<'a>(&self, value: &'a Value) -> Vec<&'a str> {
        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let objects =
            items.iter().filter_map(Value::as_object).filter(|_| self.profile == Profile::Zitadel);
        let keys = objects.flat_map(|roles| roles.keys().map(String::as_str));
        items.iter().filter_map(Value::as_str).chain(keys).collect()
    }

    /// Explains a groups claim that is missing or unusable.
    fn groups_note(&self, claims: &Claims) -> Option<String> {
        let name = &self.groups;
        let is_elsewhere = claims.find("_claim_names").is_some_and(|all| all.get(name).is_some())
            || name == "groups" && claims.find("hasgroups").is_some();
        match claims.find(name) {
            Some(Value::Array(_) | Value::String(_)) => None,
            Some(Value::Object(_)) if self.profile == Profile::Zitadel => None,
            Some(_) => Some(format!(
                "the claim `{name}` is not a list: check oidc.groups_claim and oidc.profile"
            )),
            None if is_elsewhere => Some(format!(
                "the provider left out the claim `{name}`, because the person is in too many groups (overage): have \
                 it send only the groups that are assigned to this application, or use app roles"
            )),
            None if self.profile == Profile::Google => None,
            None => Some(format!(
                "the provider sent no claim `{name}`: add it to the ID token, or check oidc.profile, \
                 oidc.groups_claim and oidc.scopes"
            )),
        }
    }

    /// Explains why an address does not count as verified.
    fn address_note(&self, claims: &Claims) -> &'static str {
        let has_standard_claim = claims.find(VERIFIED_CLAIM).is_some();
        let has_entra_claim = claims.find(ENTRA_VERIFIED_CLAIM).is_some();
        if has_standard_claim || !has_entra_claim && self.profile != Profile::Entra {
            "`email_verified` is not true: verify it at the provider, or see oidc.trust_email"
        } else if self.accepts_entra_claim() {
            "`xms_edov` is not true: add that claim to the ID token, and verify the domain"
        } else {
            "`xms_edov` counts only if oidc.profile is entra: set that if the provider is Entra ID"
        }
    }

    fn accepts_entra_claim(&self) -> bool {
        self.profile == Profile::Entra || self.trusts_email
    }

    /// Returns the address from a source that marks it as verified. Only ASCII is folded, because Unicode case folding
    /// maps different addresses to the same one.
    fn verified_email(&self, claims: &Claims) -> Option<String> {
        // Entra ID's claim counts only if no source has the standard one.
        let is_entra = self.accepts_entra_claim() && claims.find(VERIFIED_CLAIM).is_none();
        let flag = if is_entra { ENTRA_VERIFIED_CLAIM } else { VERIFIED_CLAIM };
        let is_trusted = self.trusts_email && claims.find(flag).is_none();
        let verified =
            claims.sources().filter(|source| is_verified(source, flag).unwrap_or(is_trusted));
        let mut addresses = verified.filter_map(|source| source.get(EMAIL_CLAIM)?.as_str());
        addresses.find(|email| email.contains('@')).map(str::to_ascii_lowercase)
    }

    /// Returns whether the account belongs to `domain`. A private Google account keeps its verified address after the
    /// person has left the organization.
    fn is_in_domain(&self, claims: &Claims, domain: &str) -> bool {
        self.profile != Profile::Google
            || claims.text("hd").unwrap_or("gmail.com").eq_ignore_ascii_case(domain)
    }
}

/// Looks up a claim by its exact name, or else by a dotted path such as `realm_access.roles`.
fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let nested = || name.split('.').try_fold(claims, |outer, key| outer.get(key));
    claims.get(name).or_else(nested).filter(|value| !value.is_null())
}

/// Returns whether the address is verified, if `source` has the claim `flag`.
fn is_verified(source: &Value, flag: &str) -> Option<bool> {
    let verified = claim(source, flag)?;
    Some(verified.as_bool() == Some(true) || verified.as_str() == Some("true"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    type NameAndGroups = (String, BTreeSet<String>);

    fn rules() -> ClaimRules {
        let (user, groups) = ("email".to_owned(), "groups".to_owned());
        ClaimRules {
            profile: Profile::Generic,
            user,
            groups,
            trusts_email: false,
            skips_user_info: false,
        }
    }

    fn read(rules: &ClaimRules, sources: &[Value]) -> NameAndGroups {
        let [id_token, user_info, access_token] =
            [0, 1, 2].map(|index| sources.get(index).cloned().unwrap_or_default());
        let person = rules.person(
            Claims { id_token, user_info, access_token },
            RoleSources::of([].iter()),
            Vec::new(),
        );
        (person.name, person.groups)
    }

    fn person(name: &str, groups: &[&str]) -> NameAndGroups {
        (name.to_owned(), groups.iter().map(|&it| it.to_owned()).collect())
    }

    #[test]
    fn googles_issuer_needs_hd_without_a_setting() {
        let rules =
            ClaimRules { profile: Profile::of_issuer("https://accounts.google.com"), ..rules() };
        let claims = json!({"email": "ann@example.org", "email_verified": true});
        assert_eq!(read(&rules, &[claims]), person("ann@example.org", &["email:ann@example.org"]));
    }

    #[test]
    fn a_verified_email_adds_email_groups() {
        let claims = json!({"sub": "1", "email": "Ann@Example.org", "email_verified": true});
        let groups = ["email:ann@example.org", "email:*@example.org"];
        assert_eq!(read(&rules(), &[claims]), person("ann@example.org", &groups));
    }

    #[test]
    fn an_unverified_email_is_ignored() {
        let claims = json!({"sub": "1", "email": "ann@example.org", "email_verified": false});
        assert_eq!(read(&rules(), &[claims]), person("1", &[]));
        let split =
            [json!({"sub": "1", "email": "ann@example.org"}), json!({"email_verified": true})];
        assert_eq!(read(&rules(), &split), person("1", &[]));
    }

    #[test]
    fn provider_groups_with_the_email_prefix_are_dropped() {
        let claims = json!({"sub": "1", "groups": ["email:ann@example.org", "eng", 7]});
        assert_eq!(read(&rules(), &[claims]), person("1", &["eng"]));
    }

    #[test]
    fn claims_may_be_nested_or_in_a_later_source() {
        let names = ClaimRules {
            user: "https://example.org/login".into(),
            groups: "realm.roles".into(),
            ..rules()
        };
        let sources = [
            json!({"sub": "1", "https://example.org/login": "ann"}),
            json!({"https://example.org/login": "bob", "realm": {"roles": "eng"}}),
        ];
        assert_eq!(read(&names, &sources), person("ann", &["eng"]));
    }
}
