//! The actions that are declared for the whole cluster: looked at whenever they change, judged by the rule
//! of this machine's operator, and then run like the worker's own.
//!
//! The cluster gives this worker a job of such an action only once it has said that it has looked at it. By
//! then the definition is here, so that no job runs an older one.
//!
//! The senders of notifiers are among them. They are judged again and again, since secrets come and go without a
//! word: a worker that lacks one leaves the messages to those that have it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::limits::REFUSED_ACTIONS_BYTES_MAX;
use stint_core::{DeclaredAction, DeclaredOffer, SENDER_PREFIX, State};
use stint_declare::{Action, Problem, Sender};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::accepts::Accepts;
use crate::limits::SENDERS_LOOK_PAUSE;
use crate::notify::Outbox;

use super::Agent;

/// What the warnings of the status are about.
const TOPIC: &str = "declared actions";

/// Names that one warning has: enough to see what it is about.
const NAMES_MAX: usize = 8;

/// What this worker knows of the declared actions.
#[derive(Debug, Default)]
pub(super) struct Declared {
    /// It knows all of them up to this number.
    looked: u64,
    /// Those that it runs.
    accepted: BTreeMap<String, Arc<Action>>,
    /// Those that it does not, with the reason.
    refused: BTreeMap<String, String>,
    /// The senders that it can read, refused or not: each message asks for itself whether it may be sent.
    senders: BTreeMap<String, Arc<Sender>>,
    /// When these are to be judged again.
    look_at: Option<Instant>,
    /// They may have changed since it last looked.
    may_be_news: bool,
    /// At most one look: it reads texts and asks the disk.
    looks: JoinSet<Looked>,
}

/// What a look came to.
#[derive(Debug)]
pub(super) struct Looked {
    number: u64,
    judged: Vec<(String, Result<Action, String>)>,
    /// All senders that can be read, and whether this worker sends for each.
    senders: Vec<(String, Arc<Sender>, Result<(), String>)>,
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

    /// The action, if this worker runs it.
    pub(super) fn get(&self, name: &str) -> Option<&Arc<Action>> {
        self.accepted.get(name)
    }

    /// The sender that is the action of this name.
    pub(super) fn sender(&self, name: &str) -> Option<&Arc<Sender>> {
        self.senders.get(name)
    }

    pub(super) fn has_senders(&self) -> bool {
        !self.senders.is_empty()
    }

    /// When it looks again though nothing is declared.
    pub(super) fn look_due(&self) -> Option<Instant> {
        self.look_at
    }

    /// Forgets how it has judged, because the rule is another one. What it ran until now.
    pub(super) fn begin_anew(&mut self) -> BTreeMap<String, Arc<Action>> {
        let senders = std::mem::take(&mut self.senders);
        std::mem::replace(self, Self { senders, ..Self::unseen() }).accepted
    }

    /// The next look that has ended.
    pub(super) fn looks(&mut self) -> &mut JoinSet<Looked> {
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
        if bytes(&refused) > REFUSED_ACTIONS_BYTES_MAX {
            tracing::error!(
                "the declared actions that this worker refuses are too many to tell: it runs none"
            );
            return None;
        }
        Some(DeclaredOffer { number: self.looked, refused: Arc::new(refused) })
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
                    self.refused.insert(name, reason);
                }
            }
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
    fn forget_removed(&mut self, state: &State) {
        let leaving: BTreeSet<_> = state.leaving_actions().map(|action| &action.name).collect();
        let is_there =
            |name: &String| state.declared_action(name).is_some() || leaving.contains(name);
        self.accepted.retain(|name, _| is_there(name));
        self.senders.retain(|name, _| is_there(name));
        self.refused.retain(|name, _| is_there(name));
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
        let (number, news) =
            if may_be_news { self.news_of_state(is_wanted) } else { (0, Vec::new()) };
        if number > 0 || is_due {
            let (number, senders) =
                (number.max(self.declared.looked), self.declared.senders.clone());
            let look = move || Looked::at(number, &news, senders, (&accepts, &outbox));
            self.declared.look_at = None;
            self.declared.looks.spawn_blocking(look);
        }
    }

    /// The actions that it has not looked at, and up to which number; 0 if there is nothing to look at.
    fn news_of_state(&mut self, is_wanted: bool) -> (u64, Vec<Arc<DeclaredAction>>) {
        let replica = self.context.replica.clone();
        let (own, declared) = (&self.actions, &mut self.declared);
        let (number, news, hidden) = replica.with_state(|state| {
            declared.forget_removed(state);
            let hidden = own.keys().filter(|name| state.declared_action(name).is_some());
            let hidden: Vec<_> = hidden.cloned().collect();
            let all = state.declared_actions().chain(state.leaving_actions());
            let is_new = |action: &&Arc<DeclaredAction>| action.number > declared.looked;
            let is_asked = is_wanted && state.declared_number() > declared.looked;
            let news: Vec<_> = all.filter(|_| is_asked).filter(is_new).map(Arc::clone).collect();
            (if is_asked { state.declared_number() } else { 0 }, news, hidden)
        });
        replica.notice(TOPIC, warning(&hidden).into_iter().collect());
        (number, news)
    }

    /// The cluster is to hear what it has seen.
    pub(super) fn hear_look(&mut self, looked: Looked) {
        if self.declared.take(looked) {
            self.news.add();
        }
        let has_files = |sender: &Arc<Sender>| sender.ca.is_some() || !sender.secrets().is_empty();
        if Outbox::of(&self.config).is_open() && self.declared.senders.values().any(has_files) {
            self.declared.look_at = Some(Instant::now() + SENDERS_LOOK_PAUSE);
        }
    }
}

impl Looked {
    /// Judges the `news`, and once more the `senders` that are known.
    fn at(
        number: u64,
        news: &[Arc<DeclaredAction>],
        mut senders: BTreeMap<String, Arc<Sender>>,
        (accepts, outbox): (&Accepts, &Outbox),
    ) -> Self {
        let mut judged = Vec::new();
        for one in news {
            let name = one.name.clone();
            senders.remove(&name);
            match name.strip_prefix(SENDER_PREFIX).map(|of| Sender::parse(of, &one.definition)) {
                None => judged.push((name, judge(accepts, one))),
                Some(Err(problems)) => judged.push((name, Err(unreadable(&problems)))),
                Some(Ok(sender)) => drop(senders.insert(name, Arc::new(sender))),
            }
        }
        let senders = senders.into_iter().map(|(name, sender)| {
            let judged = outbox.judge(&sender);
            (name, sender, judged)
        });
        Self { number, judged, senders: senders.collect() }
    }
}

/// A later version has declared it, with a key that this one does not know.
fn unreadable(problems: &[Problem]) -> String {
    let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
    format!("this version cannot read it: {}", problems.join("; "))
}

fn judge(accepts: &Accepts, declared: &DeclaredAction) -> Result<Action, String> {
    let name = &declared.name;
    let action = Action::parse(name, &declared.definition).map_err(|all| unreadable(&all))?;
    action.check(name)?;
    accepts.judge(&action)?;
    Ok(action)
}

/// That some declared actions are others here.
fn warning(hidden: &[String]) -> Option<String> {
    let names: Vec<_> = hidden.iter().take(NAMES_MAX).map(|name| format!("\"{name}\"")).collect();
    let others = match hidden.len().saturating_sub(NAMES_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!hidden.is_empty()).then(|| {
        format!(
            "the cluster declares {}{others}, and this replica's own configuration has actions of the same \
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
        assert_eq!(warning(&[]), None);
        let told = warning(&names(10)).unwrap();
        assert!(told.contains("\"a7\" and 2 more") && !told.contains("a8"), "{told}");
    }

    fn looked(number: u64, judged: &[(&str, Result<(), &str>)]) -> Looked {
        let command = stint_declare::CommandLine::parse(&["/bin/true".to_owned()]).unwrap();
        let judged = judged.iter().map(|(name, result)| {
            let action = result.map(|()| Action::new(command.clone())).map_err(str::to_owned);
            ((*name).to_owned(), action)
        });
        Looked { number, judged: judged.collect(), senders: Vec::new() }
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
}
