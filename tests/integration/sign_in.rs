//! Single sign-on with unusual tokens, and from a terminal. `tests/external/web/browser` uses a real provider and browser.

mod profiles;
pub(crate) mod provider;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::support::http::{self, Response};
use crate::support::program::STINT;
use crate::support::{Cluster, Options, TIMEOUT, lock, text};
use provider::{Provider, merged};

const RULES: &str = "groups = { platform = 'admin', 'email:*@example.org' = 'viewer' }";

/// A cluster and its provider. The browser uses the last replica.
struct Site {
    cluster: Cluster,
    provider: Arc<Provider>,
    address: String,
}

impl Site {
    fn start(replicas: usize, keys: &str) -> Self {
        let mut cluster =
            Cluster::prepare(&Options { replicas, requires_token: true, ..Options::default() });
        let (provider, address) =
            (Provider::start(), cluster.replicas[replicas - 1].address.clone());
        std::fs::write(cluster.dir().join("secret"), "made-up").expect("I/O error");
        let table = format!(
            "\n[oidc]\nissuer = '{}'\nurl = 'http://{address}'\nclient_id = 'stint'\nclient_secret_file = 'secret'\n{keys}\n",
            provider.issuer
        );
        (0..replicas).for_each(|i| cluster.append_config(i, &table));
        cluster.spawn_all();
        cluster.wait_for_newest_level();
        Self { cluster, provider, address }
    }

    /// Sends a request as a browser, which is a POST if there is a form.
    fn visit(&self, url: &str, cookie: &str, form: &str) -> Response {
        let (method, host) = (if form.is_empty() { "GET" } else { "POST" }, &self.address);
        let request = format!(
            "{method} {} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncookie: {cookie}\r\n\
             content-type: application/x-www-form-urlencoded\r\ncontent-length: {}\r\n\r\n{form}",
            url.trim_start_matches(&format!("http://{host}")),
            form.len()
        );
        let (mut stream, mut answer) =
            (TcpStream::connect(host).expect("no connection"), String::new());
        stream.set_read_timeout(Some(TIMEOUT)).expect("I/O error");
        stream
            .write_all(request.as_bytes())
            .and_then(|()| stream.read_to_string(&mut answer))
            .expect("I/O error");
        Response::parse(&answer).expect("invalid response")
    }

    /// Returns from the provider, to which `begun` has sent the browser.
    fn finish(&self, begun: &Response, answers: Value) -> Response {
        *lock(&self.provider.answers) = answers;
        let url = begun.header("location").or(begun.header("refresh")).expect(&begun.body);
        let [state, nonce] = ["state=", "nonce="].map(|name| between(url, name, "&"));
        let cookie = between(begun.header("set-cookie").expect("no cookie"), "", ";");
        self.visit(&format!("/login/callback?state={state}&code={nonce}"), cookie, "")
    }

    /// Signs in, and looks for `expected` in "USER is ROLE" or in the page with the failure.
    #[track_caller]
    fn assert_outcome(&self, answers: Value, expected: &str) {
        let finished = self.finish(&self.visit("/login/sso", "", ""), answers);
        let outcome = if finished.header("location").is_some() {
            let token = between(finished.header("set-cookie").expect("no cookie"), "=", ";");
            let bearer = format!("Bearer {token}");
            let caller = http::request(&self.address, "GET", "/api/v0/caller", Some(&bearer), None);
            let caller = caller.expect("request failed").json();
            format!("{} is {}", text(&caller["user"]), text(&caller["role"]))
        } else {
            finished.body
        };
        assert!(outcome.contains(expected), "not {expected:?}: {outcome}");
    }

    /// Runs a command and follows its link. Returns its exit code, its output and the browser's last page.
    fn terminal(&self, args: &[&str], answers: Value) -> (Option<i32>, String, String) {
        let mut command = Command::new(STINT);
        command.args(args).args(["--timeout", "60s"]).env_clear();
        command
            .env("STINT_ADDRESS", self.cluster.addresses())
            .env("XDG_CONFIG_HOME", self.cluster.dir());
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("spawn failed");
        let lines = BufReader::new(child.stderr.as_mut().expect("no pipe")).lines();
        let prompt: Vec<_> = lines.map_while(Result::ok).take(3).collect();
        let page = self.visit(prompt[1].trim(), "", "").body;
        let (key, code) =
            (between(&page, "\"key\" value=\"", "\""), between(&prompt[2], "code ", "."));
        let begun = self.visit("/login/terminal", "", &format!("key={key}&code={code}"));
        let page = self.finish(&begun, answers).body;
        let output = child.wait_with_output().expect("wait failed");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned(), page)
    }
}

/// Returns the text after the first `start`, up to `end` if that follows.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split(end).next()).unwrap_or_default()
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().expect("invalid clock").as_secs()
}

/// Returns the provider's answers for a person with a verified address.
fn ann(changes: &Value) -> Value {
    json!({"id": merged(json!({"email": "ann@example.org", "email_verified": true}), changes)})
}

#[cfg(all_tests)]
#[test]
fn token_times_may_be_off_by_a_minute() {
    let site = Site::start(1, RULES);
    site.assert_outcome(ann(&json!({"exp": now() - 10})), "is viewer");
    site.assert_outcome(ann(&json!({"exp": now() - 61})), "Expired");
    site.assert_outcome(ann(&json!({"nbf": now() + 59})), "is viewer");
    site.assert_outcome(ann(&json!({"nbf": now() + 110})), "s in the future");
    site.assert_outcome(ann(&json!({"nbf": "soon"})), "`nbf` claim is not a number");
}

#[cfg(all_tests)]
#[test]
fn the_defaults_loosen_no_check() {
    let site = Site::start(1, RULES);
    site.assert_outcome(ann(&json!({"azp": "other"})), "names another client");
    site.assert_outcome(
        ann(&json!({"aud": ["stint", "other"], "azp": "stint"})),
        "oidc.trusted_audiences",
    );
    site.assert_outcome(ann(&json!({"email_verified": false, "xms_edov": true})), "u1 has no role");
    site.assert_outcome(json!({"id": {"email": "ann@example.org"}}), "oidc.trust_email");
    site.assert_outcome(json!({"info": {"groups": {"platform": false}}}), "is not a list");
    let access = json!({"azp": "stint", "groups": ["platform"]});
    site.assert_outcome(json!({"info": {}, "access": access}), "sent no claim `groups`");
}

#[cfg(all_tests)]
#[test]
fn xms_edov_verifies_nothing_without_a_setting() {
    let site = Site::start(1, RULES);
    let answers = json!({"id": {"email": "ann@example.org", "xms_edov": true}});
    site.assert_outcome(answers.clone(), "oidc.profile is entra");
    let (code, out, _) = site.terminal(&["sso", "check"], answers);
    assert!(code == Some(1) && out.contains("oidc.profile is entra"), "{out}");
}

#[cfg(all_tests)]
#[test]
fn a_setting_skips_user_info() {
    Site::start(1, &format!("skip_user_info = true\n{RULES}"))
        .assert_outcome(json!({"id": {"groups": ["platform"]}, "info": false}), "u1 is admin");
}

#[cfg(all_tests)]
#[test]
fn user_info_is_required_only_for_claims_in_use() {
    let site = Site::start(1, "user_claim = 'upn'\ngroups.platform = 'admin'");
    let complete = json!({"upn": "ann", "groups": ["platform"]});
    site.assert_outcome(json!({"id": complete, "info": false}), "ann is admin");
    for id in [json!({"upn": "ann"}), json!({"groups": ["platform"]})] {
        site.assert_outcome(json!({"id": id, "info": false}), "oidc.skip_user_info");
    }
    site.cluster.apply("set = 'teams'\n[teams.data]\ngroups.'email:*@example.org' = 'viewer'");
    site.assert_outcome(json!({"id": complete, "info": false}), "oidc.skip_user_info");
    site.assert_outcome(
        merged(json!({"info": {"sub": "u2"}}), &ann(&json!({}))),
        "does not confirm",
    );
}

#[cfg(all_tests)]
#[test]
fn a_refused_client_secret_is_sent_in_the_body() {
    Site::start(1, RULES)
        .assert_outcome(merged(json!({"post": true}), &ann(&json!({}))), "is viewer");
}

#[cfg(all_tests)]
#[test]
fn a_terminal_link_expires() {
    let site = Site::start(1, RULES);
    let (code, _, page) = site.terminal(&["login", "--sso", &site.address], ann(&json!({})));
    assert_eq!(code, Some(0), "{page}");

    let (key, at) = ("A".repeat(43), |seconds: u64| format!(".{seconds}000"));
    for (suffix, is_expired) in [
        (at(now() - 500), false),
        (at(now() - 610), true),
        (at(now() + 3600), true),
        (format!(".{}", u64::MAX), true),
        (String::new(), true),
    ] {
        let opened = site.visit(&format!("/login/terminal{suffix}?key={key}"), "", "");
        let sent = site.visit("/login/terminal", "", &format!("key={key}{suffix}&code=B"));
        for page in [opened.body, sent.body] {
            assert_eq!(page.contains("this link has expired"), is_expired, "{suffix}: {page}");
        }
    }
}

#[cfg(all_tests)]
#[test]
fn sso_check_explains_a_sign_in_without_making_a_token() {
    let site = Site::start(3, RULES);
    site.cluster.apply("set = 'teams'\n[teams.data]\ngroups = { eng = 'operator' }");

    let (code, out, page) =
        site.terminal(&["sso", "check"], ann(&json!({"groups": ["eng", "<b>\u{1b}"]})));
    assert_eq!(code, Some(0), "{out}");
    for line in [
        "accepted: ann@example.org",
        r#"matched: "email:*@example.org" = "viewer" in [oidc]"#,
        r#"matched: "eng" = "operator" in [teams.data]"#,
        "ID token: email_verified = true",
    ] {
        assert!(out.contains(line), "{line}: {out}");
    }
    assert!(!out.contains("platform") && !out.contains('\u{1b}'), "{out}");
    assert!(page.contains("[teams.data]") && !page.contains("<b>"), "{page}");

    let (code, out, _) =
        site.terminal(&["sso", "check", "--output", "json"], json!({"info": {"roles": 7}}));
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((code, &report["claims"]["userInfo"]["roles"]), (Some(1), &json!(7)));
    assert!(text(&report["error"]).contains("u1 has no role"), "{report}");

    let (code, out, _) = site.terminal(&["sso", "check"], ann(&json!({"azp": "other"})));
    assert!(code == Some(1) && out.contains("`azp`"), "{out}");
    assert_eq!(site.cluster.get_json(0, "/api/v0/tokens")["tokens"].as_array().unwrap().len(), 1);
}
