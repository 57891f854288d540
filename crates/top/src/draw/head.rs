//! The two header lines: cluster status and job counts.

use crate::app::App;
use crate::cells::Tone;
use crate::text;

use crate::screen::cluster::warnings;

/// Returns the first line, which names the leader and the connected replica.
pub(crate) fn cluster(app: &App) -> (String, Tone) {
    let Some(report) = &app.data.cluster else { return ("stint".to_owned(), Tone::Plain) };
    let status = &report.status;
    if status.leader.is_empty() {
        let text = format!(
            "stint  no leader: changes are unavailable until one is elected  via {}",
            text::plain(&report.responder)
        );
        return (text, Tone::Bad);
    }
    let lag = status.members.iter().filter_map(|member| member.lag).max().unwrap_or_default();
    let voters = status.members.iter().filter(|member| member.is_voter).count();
    let user =
        if app.user.is_empty() { String::new() } else { format!("  {}", text::plain(&app.user)) };
    let role = if app.may_change { "" } else { " (read-only)" };
    let text = format!(
        "stint  leader {}  voters {voters}  via {}  lag {lag}{user}{role}",
        text::plain(&status.leader),
        text::plain(&report.responder),
    );
    (text, Tone::Plain)
}

/// Returns the second line: the job counts, or the reason why the data is stale.
pub(crate) fn state(app: &App) -> (String, Tone) {
    if let Some(stale_for) = app.stale_for() {
        let why =
            app.data.errors.values().next().map_or_else(String::new, |why| format!(": {why}"));
        let text = format!(
            "NO UPDATES FOR {}; the data shown is stale{why}",
            text::in_two_units(stale_for)
        );
        return (text::plain(&text), Tone::Bad);
    }
    if let Some(why) = app.data.errors.values().next() {
        return (text::plain(&format!("update failed: {why}")), Tone::Bad);
    }
    let queues = &app.data.queues;
    let sum = |of: fn(&stint_client::v0::Queue) -> u64| queues.iter().map(of).sum::<u64>();
    let paused = queues.iter().filter(|queue| queue.paused).count();
    let oldest = queues
        .iter()
        .filter_map(|queue| queue.oldest_due.as_ref())
        .min_by_key(|at| text::order(Some(at)));
    let oldest = oldest
        .map_or_else(String::new, |at| format!(" (oldest {})", text::age(Some(at), app.now.wall)));
    let paused = match paused {
        0 => String::new(),
        some => format!("   {} paused", text::counted(some, "queue")),
    };
    let history_counts = history_counts(app);
    let text = format!(
        "running {}   due {}{oldest}   scheduled {}{paused}{history_counts}",
        sum(|queue| queue.running),
        sum(|queue| queue.due),
        sum(|queue| queue.scheduled),
    );
    (text, Tone::Plain)
}

/// Formats the counts of finished jobs in the history, by status.
fn history_counts(app: &App) -> String {
    const LIVE: [&str; 4] = ["waiting", "running", "cancel_request", "worker_resurrection"];
    let is_over = |status: &str| !LIVE.contains(&status);
    let counts = app.data.counts.iter().filter(|(status, n)| **n > 0 && is_over(status));
    let counts: Vec<_> = counts.map(|(status, n)| format!("{n} {}", text::plain(status))).collect();
    if counts.is_empty() { String::new() } else { format!("   history: {}", counts.join(", ")) }
}

/// Returns the first cluster warning, and the number of further ones.
pub(crate) fn warning(app: &App) -> Option<String> {
    let warned = app.data.cluster.as_ref().map_or_default(warnings);
    let first = warned.first()?;
    let more = warned.len() - 1;
    Some(if more > 0 { format!("({more} more on tab 5) {first}") } else { first.clone() })
}
