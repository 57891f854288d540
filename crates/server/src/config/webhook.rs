//! Validates the `[webhook]` table: allowed destinations and signing secrets.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use stint_declare::is_name;
use stint_tls::Outgoing;
use stint_worker::{Secret, Webhooks};

use super::Error;
use super::check::relative_to;
use super::file;
use super::source::ConfigText;
use crate::limits::{SECRET_BYTES_MAX, SECRET_BYTES_MIN};

/// Validates the table and loads the files that it names.
pub(super) fn webhooks(source: ConfigText<'_>, raw: file::Webhook) -> Result<Webhooks, Error> {
    let mut allow = Vec::new();
    for place in raw.allow {
        let invalid =
            |why: String| source.error_at(&place.span(), &format!("webhook.allow: {why}"));
        allow.push(place.get_ref().parse().map_err(invalid)?);
    }
    let ca = raw.ca.as_ref().map(|ca| relative_to(source.file, ca.get_ref()));
    if let (Some(file), Some(ca)) = (&ca, &raw.ca) {
        Outgoing::load(Some(file))
            .map_err(|error| source.error_at(&ca.span(), &format!("webhook.ca: {error}")))?;
    }
    let mut secrets = BTreeMap::new();
    for (name, file) in raw.secret_files {
        is_name("secret", name.get_ref(), &name.span()).map_err(|invalid| source.at(&invalid))?;
        let path = relative_to(source.file, file.get_ref());
        let secret = secret(&path).map_err(|why| {
            let key = format!("webhook.secret_files.{}", name.get_ref());
            source.error_at(&file.span(), &format!("{key}: {}: {why}", path.display()))
        })?;
        secrets.insert(name.into_inner(), secret);
    }
    Ok(Webhooks::new(allow, secrets, ca))
}

/// Reads a secret file, ignoring extra bytes that editors add, such as a trailing newline.
fn secret(file: &Path) -> Result<Secret, String> {
    let opened = std::fs::File::open(file).map_err(|error| format!("cannot be read: {error}"))?;
    let mut bytes = Vec::new();
    let read = opened.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|error| format!("cannot be read: {error}"))?;
    let bytes = stint_text::secret(&bytes);
    let count = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    if (SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&count) {
        return Ok(Secret::new(bytes));
    }
    Err(format!(
        "a secret must have {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes, but this one has \
         {count} bytes; generate one with `openssl rand -hex 32`"
    ))
}
