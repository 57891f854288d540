//! Property tests: declarations round-trip through TOML, and the diff reports exactly what changed.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::{btree_map, btree_set, vec};
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::select;
use stint_core::{
    ActionName, ActionTraits, Backoff, CapacityMap, CronPolicy, Declaration, Declarations,
    JobOptions, Missed, OnWorkerLoss, Overlap, Parameters, Span, Timeout,
};
use stint_declare::{
    Action, Calendar, CommandLine, Confinement, File, OutputLimits, Schedule, SourceFile,
    differences, read, write,
};

/// Generates both typical and arbitrary strings.
fn text() -> impl Strategy<Value = String> {
    prop_oneof!["[a-z '\"\\\\{}\n\t$#=]{0,30}", "[^\0]{0,12}"]
}

fn name() -> impl Strategy<Value = String> {
    "[a-z][a-zA-Z0-9._-]{0,8}"
}

fn action_name() -> impl Strategy<Value = String> {
    prop_oneof!["[a-d]", "x[a-zé.\"'#-]{1,8}"]
}

fn time() -> impl Strategy<Value = Timeout> {
    "([1-9]h)?[1-9][0-9]?m|[1-9]00ms|[1-9]d"
        .prop_map(|text| Timeout::parse(&text).expect("a duration").expect("one"))
}

fn capacity() -> impl Strategy<Value = CapacityMap> {
    btree_map(name(), 0_u64..100, 0..3).prop_map(|map| map.into_iter().collect())
}

fn parameters() -> impl Strategy<Value = Parameters> {
    btree_map(name(), text(), 0..3).prop_map(|map| map.into_iter().collect())
}

fn command() -> impl Strategy<Value = CommandLine> {
    let literal = |text: String| text.replace('{', "{{").replace('}', "}}");
    prop_oneof![
        ("/bin/(sh|bash)", text()).prop_map(|(reader, text)| {
            CommandLine::script(&reader, &format!("{text}x")).expect("a script")
        }),
        ("[a-z/]{1,9}", vec(text(), 0..4)).prop_map(move |(program, arguments)| {
            let all: Vec<_> =
                std::iter::once(program).chain(arguments.into_iter().map(literal)).collect();
            CommandLine::parse(&all).expect("a command")
        }),
    ]
}

fn declaration() -> impl Strategy<Value = Declaration> {
    (text(), of(1_u64..9_999), of(-9_i64..9), vec(text(), 0..3)).prop_map(
        |(description, bytes_max, minimum, values)| Declaration {
            description,
            bytes_max,
            minimum,
            values,
            ..Declaration::default()
        },
    )
}

fn confinement() -> impl Strategy<Value = Confinement> {
    let numbers = (of(0_u32..0o777), of(-20_i32..19), of(1_u64..9_999), of(8_u64..9_999));
    (of("[a-z]{1,8}"), numbers, of((1_u64 << 20)..(1 << 42)), of(any::<bool>())).prop_map(
        |(user, (umask, nice, pids, open_files), memory_bytes, private_pids)| Confinement {
            user,
            umask,
            nice,
            pids,
            open_files,
            memory_bytes,
            private_pids,
            ..Confinement::default()
        },
    )
}

fn backoff() -> impl Strategy<Value = Backoff> {
    let growing =
        (1_u64..99_999, 100_u32..900, 0_u32..100).prop_map(|(ms, factor, jitter)| Backoff {
            first: Span::from_ms(ms),
            factor_percent: factor,
            max: Some(Span::from_ms(ms * 10)),
            jitter_percent: jitter,
        });
    let constant = (0_u64..99_999).prop_map(|ms| Backoff::constant(Span::from_ms(ms)));
    prop_oneof![Just(Backoff::DEFAULT), growing, constant]
}

fn action() -> impl Strategy<Value = Action> {
    let defaults = (of(time()), of(time()), of(1_u32..1_000), of(capacity())).prop_map(
        |(deadline, stop_timeout, retries, capacity_map)| JobOptions {
            deadline,
            stop_timeout,
            retries,
            capacity_map,
        },
    );
    let environment = btree_map("[A-Z]{1,5}", text(), 0..3);
    let texts = (text(), of("/[a-zé ]{0,8}"), environment);
    let traits = (backoff(), any::<bool>(), any::<bool>(), any::<bool>());
    let rest = (btree_map(name(), declaration(), 0..3), confinement(), 0_u64..99);
    (command(), texts, defaults, traits, rest).prop_map(
        |(command, (description, dir, environment), defaults, traits, rest)| {
            let (backoff, has_children, merges_stderr, is_abandoned) = traits;
            let (parameters, confinement, lines_max) = rest;
            Action {
                description,
                working_dir: dir.map(Into::into),
                environment,
                defaults,
                declarations: Declarations { parameters, is_closed: false },
                traits: ActionTraits {
                    disconnect_timeout: is_abandoned.then(|| Span::from_ms(90_000)),
                    backoff,
                    has_children,
                    on_worker_loss: if is_abandoned {
                        OnWorkerLoss::Abandon
                    } else {
                        OnWorkerLoss::Reclaim
                    },
                    ..ActionTraits::default()
                },
                output: OutputLimits { lines_max, ..OutputLimits::default() },
                merges_stderr,
                confinement,
                ..Action::new(command)
            }
        },
    )
}

type Key = (String, Option<String>);

fn schedules() -> impl Strategy<Value = BTreeMap<Key, Schedule>> {
    let when = prop_oneof![
        Just("0 3 * * MON".to_owned()),
        Just("@every 90m".to_owned()),
        "[0-5]?[0-9] [1-9] L \\* \\*",
    ];
    let zone = of(prop_oneof![Just("Europe/Berlin".to_owned()), Just("UTC".to_owned())]);
    let policy = (select(&Missed::ALL), select(&Overlap::ALL), of(time()), of(time()));
    let rest = (of(0_u32..9), of(capacity()), of(time()), of(any::<bool>()));
    let one = (when, zone, policy, rest, any::<bool>()).prop_map(
        |(schedule, time_zone, policy, rest, is_free)| {
            let (missed, overlap, window, jitter) = policy;
            let (retries, capacity, deadline, paused) = rest;
            Schedule {
                action: ActionName::default(),
                name: None,
                is_manual: false,
                schedule,
                time_zone,
                parameters: Parameters::new(),
                options: JobOptions {
                    capacity_map: capacity,
                    deadline,
                    stop_timeout: None,
                    retries,
                },
                policy: CronPolicy {
                    missed,
                    overlap,
                    window: window.filter(|window| window.span().as_ms() < 86_400_000),
                    jitter: jitter.filter(|jitter| jitter.span().as_ms() < 86_400_000),
                    except: if is_free { ["free".to_owned()].into() } else { BTreeSet::new() },
                    only: BTreeSet::new(),
                    everywhere: retries == Some(1),
                    ..CronPolicy::default()
                },
                paused,
            }
        },
    );
    btree_map((action_name(), of(name())), one, 0..6)
}

fn file() -> impl Strategy<Value = File> {
    let dates = btree_set(
        (0_i32..9_000).prop_map(|day| {
            let first = jiff::civil::date(2020, 1, 1);
            first + jiff::Span::new().days(day)
        }),
        0..20,
    );
    let actions = btree_map(action_name().prop_map(ActionName::from), action(), 0..4);
    let configs = btree_map("local[a-z]".prop_map(ActionName::from), parameters(), 0..2);
    (name(), of(any::<bool>()), actions, schedules(), configs, dates).prop_map(
        |(set, exclusive, actions, schedules, action_configs, dates)| File {
            set: set.into(),
            exclusive,
            actions,
            schedules: schedules
                .into_iter()
                .map(|((action, name), schedule)| Schedule {
                    action: action.into(),
                    name: name.map(Into::into),
                    ..schedule
                })
                .collect(),
            action_configs,
            calendars: [("free".to_owned(), Calendar { dates, ..Calendar::default() })].into(),
            ..File::default()
        },
    )
}

fn read_again(file: &File) -> Result<File, String> {
    let text = write(file);
    read(&[SourceFile::of_text("jobs.toml", &text)]).map_err(|problems| {
        let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
        format!("{}\n{text}", problems.join("\n"))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn files_round_trip(file in file()) {
        prop_assert_eq!(read_again(&file), Ok(file));
    }

    #[test]
    fn a_definition_round_trips_to_its_action(action in action()) {
        let text = action.definition();
        let read = Action::parse("a", &text);
        prop_assert_eq!(read.as_ref(), Ok(&action), "{}", text);
        prop_assert_eq!(read.map(|read| read.definition()), Ok(text));
    }

    #[test]
    fn only_changed_items_appear_in_the_diff((now, wanted) in (file(), file())) {
        prop_assert_eq!(differences(&wanted, &wanted, true), vec![]);
        let all = differences(&now, &wanted, true);
        let kept = differences(&now, &wanted, false);
        // The table of an action is complete, so only its schedules go without pruning.
        let is_schedule = |subject: &stint_declare::Subject| matches!(subject, stint_declare::Subject::Schedule { .. });
        prop_assert!(kept.iter().all(|one| (one.wanted.is_some() || is_schedule(&one.subject)) && all.contains(one)));
        let gone = now.actions.keys().filter(|name| !wanted.actions.contains_key(*name)).count();
        let is_gone = |subject: &stint_declare::Subject| matches!(subject, stint_declare::Subject::Action(_));
        let removed = all.iter().filter(|one| one.wanted.is_none() && is_gone(&one.subject)).count();
        prop_assert_eq!(removed, gone);
    }
}
