//! The actions that are declared for the whole cluster: looked at whenever they change, judged by the rule
//! of this machine's operator, and then run like the worker's own.
//!
//! The cluster gives this worker a job of such an action only once it has said that it has looked at it. By
//! then the definition is here, so that no job runs an older one.
//!
//! The senders of notifiers are among them. They are judged again and again, since secrets come and go without a
//! word: a worker that lacks one leaves the messages to those that have it. The same goes for actions that need
//! a secret or a user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::limits::REFUSED_ACTIONS_BYTES_MAX;
use stint_core::{DeclaredOffer, SENDER_PREFIX};
use stint_declare::{Action, Problem, Sender};
use stint_work::{Catalog, CatalogEntry, Cluster};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::accepts::Accepts;
use crate::config::apply_default_user;
use crate::container::Containers;
use crate::feasible::{Abilities, Verdict};
use crate::limits::{APPEND_RETRY_PAUSE, SENDERS_LOOK_PAUSE};
use crate::notify::Outbox;

use super::Agent;

/// Names that one warning has: enough to see what it is about.
const NAMES_MAX: usize = 8;

/// What this worker knows of the declared actions.
#[derive(Debug, Default)]
pub(super) struct Declared {
    /// It knows all of them up to this number.
    looked: u64,
    /// Those that it runs.
    accepted: BTreeMap<String, Arc<Action>>,
    /// Those whose `where` leaves it out.
    for_others: BTreeSet<String>,
    warning: Option<String>,
    /// Those that it does not, with the reason.
    refused: BTreeMap<String, String>,
    /// Accepted actions that this worker cannot run, with the reason. They stay accepted, because a job may
    /// have been claimed just before a secret was removed.
    unable: BTreeMap<String, String>,
    /// Accepted actions for which that can change at any time.
    rechecked: BTreeSet<String>,
    /// The senders that it can read, refused or not: each message asks for itself whether it may be sent.
    senders: BTreeMap<String, Arc<Sender>>,
    /// When these are to be judged again.
    look_at: Option<Instant>,
    /// They may have changed since it last looked.
    may_be_news: bool,
    /// At most one look: it reads texts and asks the disk.
    looks: JoinSet<Option<Looked>>,
}

/// What a look came to.
#[derive(Debug)]
pub(super) struct Looked {
    number: u64,
    /// All that there are, if the cluster was asked.
    all: Option<Vec<CatalogEntry>>,
    judged: Vec<(String, Result<Action, String>)>,
    /// Whether this worker can run the actions that were accepted or checked again.
    verdicts: Vec<(String, Verdict)>,
    /// All senders that can be read, and whether this worker sends for each.
    senders: Vec<(String, Arc<Sender>, Result<(), String>)>,
}

/// The parts of the configuration by which definitions are judged.
struct Rules {
    accepts: Accepts,
    containers: Containers,
    default_user: Option<String>,
    outbox: Outbox,
}

impl Declared {
    /// It has not looked yet.
    pub(super) fn unseen() -> Self {
        Self { may_be_news: true, ..Self::default() }
    }

    /// They may have changed.
    pub(super) fn note(&mut self) {
        self.may_be_news = true;
    }

    /// Whether it has looked at all that it has heard of.
    pub(super) fn is_known(&self) -> bool {
        !self.may_be_news && self.looks.is_empty()
    }

    /// The action, if this worker runs it.
    pub(super) fn get(&self, name: &str) -> Option<&Arc<Action>> {
        self.accepted.get(name)
    }

    /// The sender that is the action of this name.
    pub(super) fn sender(&self, name: &str) -> Option<&Arc<Sender>> {
        self.senders.get(name)
    }

    /// Those that it runs, unless their `where` leaves it out.
    pub(super) fn for_this_worker(&self) -> impl Iterator<Item = (&String, &Arc<Action>)> {
        let runs =
            |name: &String| !self.for_others.contains(name) && !self.unable.contains_key(name);
        self.accepted.iter().filter(move |(name, _)| runs(name))
    }

    /// That some of them are hidden by the worker's own.
    pub(super) fn warning(&self) -> Option<&String> {
        self.warning.as_ref()
    }

    /// When it looks again though nothing is declared.
    pub(super) fn look_due(&self) -> Option<Instant> {
        self.look_at.filter(|_| self.looks.is_empty())
    }

    /// Forgets how it has judged, because the rule is another one. What it ran until now.
    pub(super) fn begin_anew(&mut self) -> BTreeMap<String, Arc<Action>> {
        let senders = std::mem::take(&mut self.senders);
        std::mem::replace(self, Self { senders, ..Self::unseen() }).accepted
    }

    /// The next look that has ended.
    pub(super) fn looks(&mut self) -> &mut JoinSet<Option<Looked>> {
        &mut self.looks
    }

    /// What the cluster is told; nothing as long as it has not looked, or if there is too much to tell.
    pub(super) fn offer(&self) -> Option<DeclaredOffer> {
        if self.looked == 0 {
            return None;
        }
        let bytes = |refused: &BTreeMap<String, String>| {
            refused.iter().map(|(name, reason)| name.len() + reason.len()).sum::<usize>()
        };
        let mut refused = self.refused.clone();
        if bytes(&refused) > REFUSED_ACTIONS_BYTES_MAX {
            for reason in refused.values_mut() {
                "see its log".clone_into(reason);
            }
        }
        let Some(free_bytes) = REFUSED_ACTIONS_BYTES_MAX.checked_sub(bytes(&refused)) else {
            tracing::error!(
                "the declared actions that this worker refuses are too many to tell: it runs none"
            );
            return None;
        };
        refused.extend(self.unable_within(free_bytes));
        Some(DeclaredOffer { number: self.looked, refused: Arc::new(refused) })
    }

    /// Returns as many of the actions that it cannot run as fit. Jobs of the rest are claimed and fail, so
    /// those whose `where` excludes this worker come last.
    fn unable_within(&self, mut free_bytes: usize) -> impl Iterator<Item = (String, String)> {
        let (for_others, own): (Vec<_>, Vec<_>) =
            self.unable.iter().partition(|(name, _)| self.for_others.contains(*name));
        let own_bytes: usize = own.iter().map(|(name, reason)| name.len() + reason.len()).sum();
        let is_brief = own_bytes > free_bytes;
        own.into_iter().chain(for_others).map_while(move |(name, reason)| {
            let reason = if is_brief { "see its log" } else { reason.as_str() };
            free_bytes = free_bytes.checked_sub(name.len() + reason.len())?;
            Some((name.clone(), reason.to_owned()))
        })
    }

    /// Records whether this worker can run an action. Returns whether that has changed.
    fn take_verdict(&mut self, name: String, Verdict { obstacle, may_change }: Verdict) -> bool {
        if may_change {
            self.rechecked.insert(name.clone());
        } else {
            self.rechecked.remove(&name);
        }
        let has_changed = self.unable.remove(&name) != obstacle;
        if let Some(reason) = obstacle {
            if has_changed {
                tracing::info!(action = name, reason, "this worker cannot run a declared action");
            }
            self.unable.insert(name, reason);
        }
        has_changed
    }

    /// Returns whether there is something new to tell the cluster.
    fn take(&mut self, looked: Looked) -> bool {
        let mut is_news = self.looked != looked.number;
        self.looked = looked.number;
        for (name, judged) in looked.judged {
            match judged {
                Ok(action) => {
                    self.refused.remove(&name);
                    self.accepted.insert(name, Arc::new(action));
                }
                Err(reason) => {
                    tracing::info!(
                        action = name,
                        reason,
                        "this worker does not run a declared action"
                    );
                    self.accepted.remove(&name);
                    self.unable.remove(&name);
                    self.rechecked.remove(&name);
                    self.refused.insert(name, reason);
                }
            }
        }
        for (name, verdict) in looked.verdicts {
            is_news |= self.take_verdict(name, verdict);
        }
        self.senders.clear();
        for (name, sender, judged) in looked.senders {
            let reason = judged.err();
            if self.refused.remove(&name) != reason {
                is_news = true;
                let is_sending = reason.is_none();
                tracing::info!(
                    action = name,
                    is_sending,
                    reason,
                    "this worker has judged a notifier"
                );
            }
            self.refused.extend(reason.map(|reason| (name.clone(), reason)));
            self.senders.insert(name, sender);
        }
        is_news
    }

    /// Lets go of those of which there will be no job any more.
    fn forget_removed(&mut self, all: &[CatalogEntry]) {
        let is_there = |name: &String| all.binary_search_by(|one| one.name.cmp(name)).is_ok();
        let others = all.iter().filter(|one| one.is_for_others);
        self.for_others = others.map(|one| one.name.clone()).collect();
        self.accepted.retain(|name, _| is_there(name));
        self.senders.retain(|name, _| is_there(name));
        self.refused.retain(|name, _| is_there(name));
        self.unable.retain(|name, _| is_there(name));
        self.rechecked.retain(is_there);
    }
}

impl Agent {
    /// Looks at what is declared, if that may have changed.
    pub(super) fn look(&mut self, now: Instant) {
        let is_due = self.declared.look_at.is_some_and(|at| at <= now);
        if !(self.declared.may_be_news || is_due) || !self.declared.looks.is_empty() {
            return;
        }
        let may_be_news = std::mem::take(&mut self.declared.may_be_news);
        let (accepts, outbox) = (self.config.accepts.clone(), Outbox::of(&self.config));
        let is_wanted = accepts != Accepts::Nothing || outbox.is_open();
        let (containers, default_user) =
            (self.config.containers.clone(), self.config.default_user.clone());
        let rules = Rules { accepts, containers, default_user, outbox };
        let abilities = Abilities::new(&self.config, &self.context.program);
        let rechecked: BTreeMap<_, _> = (self.declared.rechecked.iter())
            .filter_map(|name| Some((name.clone(), Arc::clone(self.declared.get(name)?))))
            .collect();
        let (cluster, looked) = (Arc::clone(self.cluster()), self.declared.looked);
        let senders = self.declared.senders.clone();
        self.declared.look_at = None;
        self.declared.looks.spawn(async move {
            let known = if is_wanted { looked } else { u64::MAX };
            let catalog = if may_be_news { Some(fetch(&cluster, known).await?) } else { None };
            let number = catalog.as_ref().filter(|_| is_wanted).map_or(looked, |all| all.number);
            let all = catalog.map(|catalog| catalog.actions);
            let is_quick = number == looked && senders.is_empty() && rechecked.is_empty();
            let look =
                move || Looked::at(number, all, senders, &rules).checked(abilities, rechecked);
            if is_quick { Some(look()) } else { tokio::task::spawn_blocking(look).await.ok() }
        });
    }

    /// The cluster is to hear what it has seen.
    pub(super) fn hear_look(&mut self, looked: Option<Looked>) {
        let Some(mut looked) = looked else { return self.declared.note() };
        if looked.number != self.declared.looked {
            self.context.cool();
        }
        let all = looked.all.take();
        let mut is_news = self.declared.take(looked);
        if let Some(all) = all {
            self.declared.forget_removed(&all);
            self.findings.doubt();
            let names = all.into_iter().filter(|one| !one.is_leaving).map(|one| one.name);
            let hidden: Vec<_> = names.filter(|name| self.actions.contains_key(name)).collect();
            if let Some(replica) = self.context.cluster.host() {
                replica.warn(warning(&hidden, "replica"));
            } else {
                let former =
                    std::mem::replace(&mut self.declared.warning, warning(&hidden, "worker"));
                is_news |= former != self.declared.warning;
            }
        }
        if is_news {
            self.untold.add();
        }
        let has_files = |sender: &Arc<Sender>| sender.ca.is_some() || !sender.secrets().is_empty();
        let watches_senders =
            Outbox::of(&self.config).is_open() && self.declared.senders.values().any(has_files);
        if watches_senders || !self.declared.rechecked.is_empty() {
            self.declared.look_at = Some(Instant::now() + SENDERS_LOOK_PAUSE);
        }
    }
}

/// All pages, under the number of the first: later ones can only be newer. `None`, after a pause, if the cluster
/// does not answer.
async fn fetch(cluster: &Cluster, known: u64) -> Option<Catalog> {
    let mut all = Catalog { number: u64::MAX, actions: Vec::new(), has_more: true };
    while all.has_more {
        let after = all.actions.last().map(|last| last.name.clone()).unwrap_or_default();
        let Ok(page) = cluster.declared(known, after).await else {
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
            return None;
        };
        (all.number, all.has_more) = (all.number.min(page.number), page.has_more);
        all.actions.extend(page.actions);
    }
    Some(all)
}

impl Looked {
    /// Judges those that come with a definition, and once more the `senders` that are known.
    fn at(
        number: u64,
        all: Option<Vec<CatalogEntry>>,
        mut senders: BTreeMap<String, Arc<Sender>>,
        rules: &Rules,
    ) -> Self {
        let mut judged = Vec::new();
        for one in all.iter().flatten() {
            let Some(definition) = &one.definition else { continue };
            let name = one.name.clone();
            senders.remove(&name);
            match name.strip_prefix(SENDER_PREFIX).map(|of| Sender::parse(of, definition)) {
                None => judged.push((name, judge(rules, &one.name, definition))),
                Some(Err(problems)) => judged.push((name, Err(unreadable(&problems)))),
                Some(Ok(sender)) => drop(senders.insert(name, Arc::new(sender))),
            }
        }
        let senders = senders.into_iter().map(|(name, sender)| {
            let judged = rules.outbox.judge(&sender);
            (name, sender, judged)
        });
        Self { number, all, judged, verdicts: Vec::new(), senders: senders.collect() }
    }

    /// Adds whether this worker can run the newly accepted actions, and the unchanged ones of `rechecked`.
    fn checked(
        mut self,
        mut abilities: Abilities,
        mut rechecked: BTreeMap<String, Arc<Action>>,
    ) -> Self {
        for (name, judged) in &self.judged {
            rechecked.remove(name);
            if let Ok(action) = judged {
                self.verdicts.push((name.clone(), abilities.check(action)));
            }
        }
        let again = rechecked.into_iter().map(|(name, action)| (name, abilities.check(&action)));
        self.verdicts.extend(again);
        self
    }
}

/// A later version has declared it, with a key that this one does not know.
fn unreadable(problems: &[Problem]) -> String {
    let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
    format!("this version cannot read it: {}", problems.join("; "))
}

fn judge(rules: &Rules, name: &str, definition: &str) -> Result<Action, String> {
    let mut action = Action::parse(name, definition).map_err(|all| unreadable(&all))?;
    action.check(name)?;
    apply_default_user(&mut action, rules.default_user.as_deref());
    rules.accepts.judge(&action)?;
    rules.containers.offers(&action)?;
    Ok(action)
}

/// That some declared actions are others here.
fn warning(hidden: &[String], whose: &str) -> Option<String> {
    let names: Vec<_> = hidden.iter().take(NAMES_MAX).map(|name| format!("\"{name}\"")).collect();
    let others = match hidden.len().saturating_sub(NAMES_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!hidden.is_empty()).then(|| {
        format!(
            "the cluster declares {}{others}, and this {whose}'s own configuration has actions of the same \
             name: here its own ones run. Remove them there, or rename them",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_names_some_actions_and_counts_the_others() {
        let names = |count: usize| (0..count).map(|n| format!("a{n}")).collect::<Vec<_>>();
        assert_eq!(warning(&[], "worker"), None);
        let told = warning(&names(10), "worker").unwrap();
        assert!(told.contains("\"a7\" and 2 more") && !told.contains("a8"), "{told}");
    }

    fn looked(number: u64, judged: &[(&str, Result<(), &str>)]) -> Looked {
        let command = stint_declare::CommandLine::parse(&["/bin/true".to_owned()]).unwrap();
        let judged = judged.iter().map(|(name, result)| {
            let action = result.map(|()| Action::new(command.clone())).map_err(str::to_owned);
            ((*name).to_owned(), action)
        });
        Looked {
            number,
            all: None,
            judged: judged.collect(),
            verdicts: Vec::new(),
            senders: Vec::new(),
        }
    }

    #[test]
    fn what_is_refused_is_told_with_the_reason_or_without_if_there_is_too_much() {
        let mut declared = Declared::default();
        assert_eq!(declared.offer(), None, "it has not looked");
        declared.take(looked(3, &[("a", Ok(())), ("b", Err("why"))]));
        let offer = declared.offer().unwrap();
        assert_eq!((offer.number, offer.refused["b"].as_str()), (3, "why"));
        declared.take(looked(4, &[("a", Err("no more")), ("b", Ok(()))]));
        assert!(declared.get("a").is_none() && declared.get("b").is_some());
        let long = "x".repeat(REFUSED_ACTIONS_BYTES_MAX);
        declared.take(looked(5, &[("a", Err(&long))]));
        assert_eq!(declared.offer().unwrap().refused["a"], "see its log");
    }

    #[test]
    fn many_actions_that_it_cannot_run_do_not_stop_the_rest() {
        let mut declared = Declared::default();
        declared.take(looked(1, &[("a", Ok(()))]));
        for number in 0..10_000 {
            let verdict = Verdict { obstacle: Some("x".repeat(100)), may_change: false };
            declared.take_verdict(format!("action-{number}"), verdict);
        }
        let refused = declared.offer().unwrap().refused;
        assert_eq!((refused.len(), refused["action-0"].as_str()), (10_000, "see its log"));
    }
}
