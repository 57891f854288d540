//! The settings with which a signed webhook starts a job. Only the gateway uses them, so no worker gets the secrets.

/// The webhooks that start the jobs of an action.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Trigger {
    pub scheme: SignatureScheme,
    /// The names of stored secrets, any of which may sign.
    pub secrets: Vec<String>,
}

impl Trigger {
    /// The most secrets. A rotation needs two, and each costs a hash of every request.
    pub const SECRETS_MAX: usize = 4;
}

named_enum! {
    /// The way in which a sender signs its webhooks.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
    pub enum SignatureScheme {
        Github = "github",
        Stripe = "stripe",
        Slack = "slack",
        Standard = "standard",
    }
}
