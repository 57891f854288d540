//! An identity provider whose claims a test chooses. The real ones are hosted services or need a server of their own.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::{Value, json};

use super::between;
use crate::support::lock;

pub(crate) struct Provider {
    pub(crate) issuer: String,
    key: KeyPair,
    /// The claims under `id`, `access` and `info`. If `info` is false, it fails. `post` requires the secret in the
    /// body, and `forged` signs the access token with another key.
    pub(crate) answers: Mutex<Value>,
}

impl Provider {
    pub(crate) fn start() -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("no port");
        let issuer = format!("http://{}", listener.local_addr().expect("no address"));
        let provider = Arc::new(Self { issuer, key: new_key(), answers: Mutex::default() });
        let served = Arc::clone(&provider);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                served.serve(&stream).ok();
            }
        });
        provider
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let (mut reader, mut head, mut body) =
            (BufReader::new(stream), String::new(), String::new());
        while reader.read_line(&mut head)? > 2 {}
        let length = between(&head, "content-length: ", "\r").parse().unwrap_or(0);
        reader.take(length).read_to_string(&mut body)?;
        let (status, answer) = match self.answer(between(&head, " ", " "), &body) {
            Some(answer) => (200, answer),
            None => (401, json!({"error": "invalid_client"})),
        };
        write!(stream, "HTTP/1.0 {status} -\r\ncontent-type: application/json\r\n\r\n{answer}")
    }

    fn answer(&self, path: &str, body: &str) -> Option<Value> {
        let (answers, issuer) = (lock(&self.answers), &self.issuer);
        Some(match path {
            "/keys" => {
                let x = BASE64_URL_SAFE_NO_PAD.encode(self.key.public_key_raw());
                json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]})
            }
            "/info" if answers["info"] == false => return None,
            "/info" => merged(json!({"sub": "u1"}), &answers["info"]),
            "/token" if (answers["post"] == true) != body.contains("client_secret=") => {
                return None;
            }
            "/token" => {
                // The test passes the nonce as the authorization code.
                let (now, nonce) = (super::now(), between(body, "code=", "&"));
                let common =
                    json!({"iss": issuer, "sub": "u1", "iat": now - 200, "exp": now + 300});
                let id = merged(json!({"aud": "stint", "nonce": nonce}), &common);
                let other = (answers["forged"] == true).then(new_key);
                let access =
                    sign(other.as_ref().unwrap_or(&self.key), &merged(common, &answers["access"]));
                let id = sign(&self.key, &merged(id, &answers["id"]));
                json!({"token_type": "Bearer", "id_token": id, "access_token": access})
            }
            _ => json!({
                "issuer": issuer,
                "authorization_endpoint": format!("{issuer}/authorize"),
                "token_endpoint": format!("{issuer}/token"),
                "userinfo_endpoint": format!("{issuer}/info"),
                "jwks_uri": format!("{issuer}/keys"),
                "response_types_supported": ["code"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["EdDSA"],
                "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
            }),
        })
    }
}

/// Returns `base` with the fields of `changes`.
pub(super) fn merged(mut base: Value, changes: &Value) -> Value {
    for (name, value) in changes.as_object().into_iter().flatten() {
        base[name] = value.clone();
    }
    base
}

fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).expect("no key")
}

fn sign(key: &KeyPair, claims: &Value) -> String {
    let parts = [&json!({"alg": "EdDSA"}), claims];
    let signed = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = key.sign(signed.as_bytes()).expect("no signature");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}
