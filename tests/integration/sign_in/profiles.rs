//! Runs each provider's recipe from the docs, with claims in the shape that the provider documents.

use serde_json::{Value, json};

use super::{Site, ann, between, merged};
use crate::support::read_repository_file;

fn from_recipe(heading: &str) -> Site {
    let page = read_repository_file("docs/operations/identity-providers.md");
    let recipe = between(between(&page, &format!("## {heading}\n"), "\n## "), "```toml\n", "```");
    let keys: Vec<_> = recipe.lines().filter(|line| !line.starts_with("issuer")).collect();
    Site::start(1, &keys.join("\n"))
}

#[cfg(all_tests)]
#[test]
fn entra_id() {
    let site = from_recipe("Entra ID");
    let base = json!({"email": "ann@example.org", "preferred_username": "a1@example.org"});
    for (claims, expected) in [
        (json!({"xms_edov": true}), "ann@example.org is viewer"),
        (json!({"xms_edov": false}), "a1@example.org has no role"),
        (json!({"groups": ["5f1c0b7e-93d2-4a68-b1f0-7c2e9d4a6b31"]}), "a1@example.org is admin"),
        (json!({"_claim_names": {"groups": "src1"}}), "too many groups"),
        (json!({"hasgroups": true}), "too many groups"),
    ] {
        site.assert_outcome(json!({"id": merged(claims, &base), "info": false}), expected);
    }
}

#[test]
fn keycloak() {
    let site = from_recipe("Keycloak");
    let answers = |changes: Value| {
        let access = json!({"azp": "stint", "realm_access": {"roles": ["platform"]}});
        merged(json!({"access": merged(access, &changes), "info": {}}), &ann(&json!({})))
    };
    site.assert_outcome(answers(json!({})), "ann@example.org is admin");
    site.assert_outcome(answers(json!({"aud": "account"})), "ann@example.org is admin");
    for changes in
        [json!({"azp": "other"}), json!({"azp": null}), json!({"sub": "u2"}), json!({"exp": 1})]
    {
        site.assert_outcome(answers(changes), "the access token was ignored");
    }
    site.assert_outcome(merged(json!({"forged": true}), &answers(json!({}))), "ignored: Signature");
}

#[cfg(all_tests)]
#[test]
fn ad_fs() {
    let site = from_recipe("AD FS");
    let begun = site.visit("/login/sso", "", "");
    let url = begun.header("location").unwrap();
    assert!(url.contains("allatclaims") && url.contains("resource=stint"), "{url}");
    for (claims, expected) in [
        (json!({"groups": "platform"}), "a1@corp.example is admin"),
        (json!({"email": "ann@example.org"}), "a1@corp.example is viewer"),
        (json!({"email": "ann@example.org", "email_verified": false}), "has no role"),
    ] {
        site.assert_outcome(
            json!({"id": merged(claims, &json!({"upn": "a1@corp.example"})), "info": false}),
            expected,
        );
    }
}

#[cfg(all_tests)]
#[test]
fn zitadel() {
    let site = from_recipe("Zitadel");
    let roles = json!({"urn:zitadel:iam:org:project:roles": {"platform": {"17": "example.org"}}});
    for (id, expected) in [
        (json!({"aud": ["stint", "PROJECT_ID"], "azp": "stint"}), "ann@example.org is admin"),
        (json!({"aud": ["stint", "PROJECT_ID"]}), "no `azp` claim"),
        (json!({"aud": ["stint", "PROJECT_ID"], "azp": "PROJECT_ID"}), "names another client"),
        (json!({"aud": ["stint", "other"], "azp": "stint"}), "Invalid audiences"),
        (json!({"aud": ["PROJECT_ID"], "azp": "stint"}), "Invalid audiences"),
    ] {
        site.assert_outcome(json!({"id": id, "info": ann(&roles)["id"]}), expected);
    }
}

#[cfg(all_tests)]
#[test]
fn google() {
    let site = from_recipe("Google");
    for (claims, expected) in [
        (json!({"hd": "example.org"}), "ann@example.org is viewer"),
        (json!({}), "the `hd` claim"),
        (json!({"hd": "other.example"}), "the `hd` claim"),
        (json!({"email": "*@example.org"}), "the `hd` claim"),
        (json!({"email": "bob@example.org"}), "bob@example.org is admin"),
    ] {
        site.assert_outcome(ann(&claims), expected);
    }
}
