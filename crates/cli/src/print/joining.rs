//! Output of `stint cluster invitations` and `stint cluster authority`.

use stint_client::v0;
use stint_console::args::Output;
use stint_console::local;

use super::{Error, Printer, json, note, plain, table_of, text};

impl Printer {
    pub(crate) fn invitations(self, all: &[v0::OpenInvitation]) -> Result<(), Error> {
        let row = |one: &v0::OpenInvitation| {
            let labels: Vec<_> =
                one.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
            [
                plain(&one.id),
                plain(&one.kind),
                format!("{}/{}", one.used, one.uses),
                one.expires_at.as_ref().map_or_default(local::with_zone_name),
                plain(&labels.join(",")),
            ]
        };
        let table =
            |_: &[_]| table_of(&["id", "for", "used", "expires", "labels"], all.iter().map(row));
        self.list("invitations", all, "no open invitations", table)
    }

    /// Prints the certificates, so that they can be redirected to a file, and the fingerprint as a note.
    pub(crate) fn authority(self, authority: &v0::Authority) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(authority);
        }
        let state = if authority.is_rotating { "; a rotation is in progress" } else { "" };
        note(&format!("fingerprint {}{state}", plain(&authority.fingerprint)));
        text(&authority.certificates)
    }
}
