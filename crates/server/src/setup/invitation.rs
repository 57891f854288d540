//! Reads an invitation, and generates the identity with which a machine accepts it.

use anyhow::anyhow;
use stint_core::WorkerId;
use stint_credentials::{Invitation, Secret};
use stint_dispatch::Identity;
use stint_program::usage::Usage;

/// Parses an invitation, alone or inside a command that stint has printed.
pub fn parse_invitation(what: &str, text: &str) -> Result<Invitation, Usage> {
    let key = stint_text::pasted_key(in_command(text).as_deref().unwrap_or(text));
    if let Some(odd) = key.chars().find(|c| !c.is_ascii_graphic() || "'\"`<>".contains(*c)) {
        let code = u32::from(odd);
        return Err(Usage(format!("{what}: remove the character {odd:?} (U+{code:04X})")));
    }
    Invitation::parse(&key).map_err(|why| Usage(format!("{what}: {why}")))
}

/// Returns the invitation in a command. If it is wrapped, it continues on the lines that have one word before any flag.
fn in_command(text: &str) -> Option<String> {
    let mut lines = text.lines().map(|line| line.split_whitespace().filter(|word| *word != "\\"));
    let first = lines.find_map(|mut words| {
        words.any(|word| matches!(word, "--invitation" | "join")).then_some(words)
    })?;
    let mut parts = Vec::new();
    for mut words in std::iter::once(first).chain(lines) {
        let (word, next) = (words.next().filter(|word| !word.starts_with("--")), words.next());
        if !parts.is_empty() && (word.is_none() || next.is_some_and(|it| !it.starts_with("--"))) {
            break;
        }
        parts.extend(word);
        if next.is_some() {
            break;
        }
    }
    Some(parts.join("\n"))
}

/// Generates a new worker ID and token.
pub fn generate_identity(cluster: [u8; 16]) -> anyhow::Result<Identity> {
    let secret = || Secret::generate().map_err(|error| anyhow!("cannot generate a token: {error}"));
    let number = secret()?.hash().0.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));
    let worker =
        WorkerId::new(number & WorkerId::MAX).expect("the number is masked to the valid range");
    Ok(Identity { worker, cluster, token: secret()?.reveal() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_invitation_is_read_whole() {
        let secret = Secret::generate().unwrap().reveal();
        let whole = format!("{secret}/{:032x}/000000000001=web1:7400", 7);
        for at in 1..whole.len() {
            let (start, end) = whole.split_at(at);
            for text in [
                format!("“{start}\r\n  {end}”\r\n"),
                format!("stint worker join \\\n  {start}\\\n{end}\n\nThanks"),
                format!("stint worker run --invitation '{start}\n{end}' --ca ca.pem"),
                format!("stint cluster join {start}\n{end}\nThen start it"),
            ] {
                let read = parse_invitation("it", &text).map(|it| it.reveal());
                assert_eq!(read.ok().as_ref(), Some(&whole), "{text}");
            }
        }
        let error = parse_invitation("it", &format!("{whole}\u{2026}")).err().unwrap();
        assert!(error.0.contains("U+2026"), "{}", error.0);
    }
}
