//! The `trigger` table of an action.

use serde::{Deserialize, Deserializer};
use stint_core::{SecretId, SignatureScheme, Trigger, WEBHOOK_SECRET_PREFIX};

use crate::schema::{StringList, value, variants};
use crate::toml_text::{Keys, line, list};

/// A validated `trigger`.
#[derive(Debug, Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a table like { verify = \"github\", secret = \"{secret:NAME}\" }"
)]
pub(super) struct TriggerTable {
    verify: Verify,
    #[serde(deserialize_with = "secret_names")]
    secret: Vec<String>,
}

variants!(Verify => SignatureScheme { Github, Stripe, Slack, Standard });
value!(
    TriggerTable => Box<Trigger>,
    |table| Box::new(Trigger { scheme: table.verify.read()?, secrets: table.secret }),
    |trigger| write(trigger)
);

/// Extracts the names from `{secret:NAME}`. The error omits the input, which may be the secret itself.
fn secret_names<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    let expected = "\"{secret:NAME}\", or a list of them";
    let name = |text: &String| {
        let name = text.strip_prefix("{secret:")?.strip_suffix('}')?.to_owned();
        let id = SecretId { team: None, name };
        id.check_name().is_ok().then_some(id.name)
    };
    let texts = StringList { expected, allows_single: true }.read(from)?;
    let names: Option<Vec<_>> = texts.iter().map(name).collect();
    if names.iter().flatten().any(|name| name.starts_with(WEBHOOK_SECRET_PREFIX)) {
        return Err(serde::de::Error::custom(format!(
            "any job of the action `webhook` can sign with a secret whose name starts with \
             \"{WEBHOOK_SECRET_PREFIX}\"; choose another name"
        )));
    }
    names.filter(|all| (1..=Trigger::SECRETS_MAX).contains(&all.len())).ok_or_else(|| {
        serde::de::Error::custom(format!(
            "write \"{{secret:NAME}}\" or a list of up to {}, and store the value with `stint secret set NAME`",
            Trigger::SECRETS_MAX
        ))
    })
}

fn write(trigger: &Trigger) -> Keys {
    let all: Vec<_> = trigger.secrets.iter().map(|name| format!("{{secret:{name}}}")).collect();
    let secret = if let [only] = all.as_slice() { line(only) } else { list(&all) };
    [("verify", line(trigger.scheme.name())), ("secret", secret)].into_iter().collect()
}
