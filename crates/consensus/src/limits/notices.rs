//! The delays with which followers learn of a commit.

use std::time::Duration;

/// How long the notice of a commit waits for the next entries: about one short job. It delays a follower's events that much.
pub(crate) const NOTICE_DELAY: Duration = Duration::from_millis(3);

/// How long such notices are sent at once after a follower's proposal or read: longer than a slow commit.
pub(crate) const NOTICE_URGENCY_TIME: Duration = Duration::from_millis(50);
