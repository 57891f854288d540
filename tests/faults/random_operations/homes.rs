//! An action that is renamed and replaced between the steps of a sequence, and whose jobs look for other actions' files.
//!
//! Each *generation* is a new action. Its jobs leave their generation in their `HOME` and in a large result, and write what
//! they can read to a ledger. The choices have their own generator, so a seed's steps do not depend on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::Path;

use stint_test_rng::Rng;

use super::operator::{DESK, Operator};
use super::plan::{DAY, Operation};

/// The end of the last table of a generated configuration, which is `[worker]`.
pub(super) const CONFIG: &str = "results_dir = 'results'\n";

/// Appends `GENERATION WORKER HOME OWN OTHERS...`. It finds the files of others through the earlier lines.
const JOB: &str = r#"
    homes=$(grep " $STINT_WORKER_ID " $LEDGER | cut -d' ' -f3)
    others=$(for home in $homes; do
        head -qn1 $home/marker ${home%%/data.jobs/*}/results/actions/$(basename $(dirname $home))/*
    done | sort -u)
    own=$(cat ~/marker || echo none)
    yes $GENERATION | head -c 100000 > $STINT_RESULT
    echo $GENERATION > ~/new-$STINT_JOB_ID && mv ~/new-$STINT_JOB_ID ~/marker
    echo $GENERATION $STINT_WORKER_ID $HOME $own $others >> $LEDGER"#;

/// The start of the ledger's line for a rollback. The host's directory follows.
const ROLLED_BACK: &str = "rolled-back:";

pub(super) struct Homes {
    rng: Rng,
    /// The action's name, once it is declared.
    name: Option<String>,
    /// Its name before the last rename.
    previous: Option<String>,
    generation: usize,
}

impl Homes {
    pub(super) fn new(seed: u64, operator: &Operator) -> Self {
        operator.write("homes", "");
        operator.write("visit", JOB);
        Self { rng: Rng::for_case(seed, 2), name: None, previous: None, generation: 0 }
    }

    /// Notes in the ledger that a stopped host is about to lose its newer homes. A job that is still waiting may run there.
    pub(super) fn precede(operator: &Operator, operation: Operation) {
        if let Operation::RollBack(host) = operation {
            let ledger = fs::File::options().append(true).open(operator.site.path(DESK, "homes"));
            let line = format!("{ROLLED_BACK}{}\n", operator.site.path(host, ""));
            ledger.and_then(|mut file| file.write_all(line.as_bytes())).expect("I/O error");
        }
    }

    /// Follows an operation with a job, and sometimes with a change of the action.
    pub(super) fn follow(&mut self, operator: &mut Operator, operation: Operation) {
        // These return to an earlier state of the declarations, or of a worker's disk.
        if matches!(operation, Operation::Restore { .. } | Operation::RollBack(_)) {
            (self.name, self.previous) = (None, None);
        }
        if !operator.has_majority() || !operator.released.is_empty() {
            return;
        }
        if self.name.is_none() || self.rng.one_in(3) {
            self.change(operator);
        }
        operator.run(&["job", "submit", self.name.as_deref().expect("no action")]);
    }

    /// Renames the action, or continues with a new one that has its previous name.
    fn change(&mut self, operator: &mut Operator) {
        let unused = format!("home{}", operator.journal.len());
        let (name, rest) = match (self.name.take(), self.previous.take()) {
            (Some(old), None) => {
                (unused, format!("renamed_from = '{}'", self.previous.insert(old)))
            }
            (current, previous) => {
                self.generation += 1;
                // A file without the current name would undo the rename.
                let kept =
                    current.map(|it| format!("[actions.{it}]\n{}", action(self.generation - 1)));
                (previous.unwrap_or(unused), kept.unwrap_or_default())
            }
        };
        operator.note(&format!("  {name} is generation {}", self.generation));
        declare(operator, &format!("[actions.{name}]\n{}\n{rest}", action(self.generation)));
        self.name = Some(name);
    }

    /// Judges the ledger. Then removes the action, and moves the clocks until the members have deleted all homes.
    pub(super) fn check(operator: &mut Operator) {
        declare(operator, "");
        let ledger = operator.site.read(DESK, "homes");
        let (mut visited, mut homes) = (BTreeMap::<_, &str>::new(), BTreeSet::new());
        for line in ledger.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            if let Some(host) = line.trim_end().strip_prefix(ROLLED_BACK) {
                visited.retain(|_, home| !home.starts_with(host));
                continue;
            }
            let words: Vec<_> = line.split_whitespace().collect();
            let [generation, worker, home, own, others @ ..] = &words[..] else { panic!("{line}") };
            let is_first = visited.insert((*generation, *worker), home).is_none();
            assert!(own == generation || *own == "none" && is_first, "{line}in\n{ledger}");
            assert!(others.iter().all(|it| it == generation), "{line}in\n{ledger}");
            homes.insert(Path::new(*home));
        }
        assert!(!homes.is_empty(), "no job has run");
        let hosts: Vec<_> = operator.members.keys().map(|it| operator.site.path(*it, "")).collect();
        homes.retain(|home| hosts.iter().any(|host| home.starts_with(host)));
        let mut round = 0;
        operator.until("the homes to be deleted", |operator| {
            let Some(home) = homes.iter().find(|home| fs::exists(home).expect("I/O error")) else {
                return Ok(());
            };
            round += 1;
            operator.passed += 4 * DAY;
            operator.set_clocks();
            // A worker inspects its disk when the declarations change.
            declare(operator, &format!("actions.round{round}.shell = 'true'"));
            Err(format!("{} exists", home.display()))
        });
    }
}

fn action(generation: usize) -> String {
    let variables = format!("GENERATION = '{generation}', LEDGER = '$DESK/homes'");
    format!("shell = '. $DESK/visit'\nenvironment = {{ {variables} }}")
}

fn declare(operator: &mut Operator, actions: &str) {
    let jobs = format!("set = 'homes'\n{actions}").replace("$DESK/", &operator.site.path(DESK, ""));
    let file = operator.write("homes.toml", &jobs);
    operator.run(&["apply", "--yes", "--prune", &file]);
}
