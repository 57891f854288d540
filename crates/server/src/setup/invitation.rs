//! Reads an invitation, and generates the identity with which a machine accepts it.

use anyhow::anyhow;
use stint_console::usage::Usage;
use stint_core::WorkerId;
use stint_dispatch::Identity;
use stint_gateway::{Invitation, Secret};

/// Parses an invitation, alone or inside a command that stint has printed.
pub(crate) fn parse_invitation(what: &str, text: &str) -> Result<Invitation, Usage> {
    let in_command =
        text.split_whitespace().skip_while(|word| !matches!(*word, "--invitation" | "join")).nth(1);
    let word = stint_text::word(in_command.unwrap_or(text)).trim_matches(['\'', '"']);
    Invitation::parse(word).map_err(|why| Usage(format!("{what}: {why}")))
}

/// Generates a new worker ID and token.
pub fn generate_identity(cluster: [u8; 16]) -> anyhow::Result<Identity> {
    let secret = || Secret::generate().map_err(|error| anyhow!("cannot generate a token: {error}"));
    let number = secret()?.hash().0.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));
    let worker =
        WorkerId::new(number & WorkerId::MAX).expect("the number is masked to the valid range");
    Ok(Identity { worker, cluster, token: secret()?.reveal() })
}
