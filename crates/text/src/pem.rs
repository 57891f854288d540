//! Normalizes PEM certificates and keys that were concatenated or pasted by hand.

use pem::{EncodeConfig, LineEnding};

use crate::decode::decode;
use crate::error::Error;

/// Returns all sections of a PEM file, with each marker on its own line and any other text removed. The parser of
/// rustls would silently skip a section that follows another on the same line.
///
/// # Errors
/// Returns [`Error::Pem`] if a section is invalid, or lacks its `BEGIN` or `END`.
pub fn pem(bytes: &[u8]) -> Result<String, Error> {
    let text = decode(bytes)?;
    let sections = pem::parse_many(&*text).map_err(|error| Error::Pem(error.to_string()))?;
    if ["-BEGIN ", "-END "].iter().any(|marker| text.matches(marker).count() != sections.len()) {
        return Err(Error::Pem("a section lacks its BEGIN or END line".to_owned()));
    }
    Ok(pem::encode_many_config(&sections, EncodeConfig::new().set_line_ending(LineEnding::LF)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(label: &str, body: &str) -> String {
        format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
    }

    #[test]
    fn concatenated_files_keep_all_certificates() {
        let (old, new) = (section("CERTIFICATE", "b2xkb2xk"), section("CERTIFICATE", "bmV3"));
        let whole = format!("{old}{new}");
        for (name, saved) in [
            ("whole", whole.clone()),
            ("no newline between sections", format!("{}{new}", old.trim_end())),
            ("a BOM between sections", format!("{old}\u{feff}{new}")),
            ("a leading BOM", format!("\u{feff}{whole}")),
            ("CRLF line endings", whole.replace('\n', "\r\n")),
            ("with comments", format!("# Old\n{old}\n\nNew: CN=new\n{new}# End")),
            ("indented", whole.replace('\n', "\n    ")),
            ("in one line", whole.replace('\n', " ")),
        ] {
            let read = pem(saved.as_bytes()).unwrap().replace("\n\n", "\n");
            assert_eq!(read, whole, "{name}");
        }
    }

    #[test]
    fn a_malformed_section_is_rejected() {
        let one = section("CERTIFICATE", "b2xk");
        for saved in [
            format!("{one}-----BEGIN CERTIFICATE-----\nbmV3\n"),
            format!("-----BEGIN CERTIFICATE-----\nb2xk\n{one}"),
            format!("{one}bmV3\n-----END CERTIFICATE-----\n"),
            format!("{one}{}", one.replacen("-----", "----", 1)),
        ] {
            assert!(matches!(pem(saved.as_bytes()), Err(Error::Pem(_))), "{saved}");
        }
    }
}
