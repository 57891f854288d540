//! Imports whole files and checks that every input line is accounted for.

use std::fmt::Write as _;

use proptest::prelude::*;

use super::*;

use stint_core::ActionName;

mod containers_and_requests;
mod crontabs;
mod units;

fn imported(tool: Tool, text: &str) -> Imported {
    let source = InputFile { text: text.to_owned(), ..InputFile::default() };
    import(tool, &[source], &Options::default()).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn import_error(tool: Tool, text: &str) -> String {
    let source = InputFile { text: text.to_owned(), ..InputFile::default() };
    import(tool, &[source], &Options::default()).expect_err("the import should fail").to_string()
}

/// An import as `stint apply` reads it.
struct Applied {
    file: stint_declare::File,
    imported: Imported,
}

impl Applied {
    /// Imports files, each with its path, for the host `web1`.
    fn of_files(tool: Tool, files: &[(&str, &str)], options: Options) -> Self {
        let source = |(path, text): &(&str, &str)| InputFile {
            name: (files.len() > 1).then(|| shell::base_name(path).to_owned()),
            path: Some((*path).to_owned()),
            text: (*text).to_owned(),
        };
        let host = options.host.clone().or_else(|| Some("web1".to_owned()));
        let sources: Vec<_> = files.iter().map(source).collect();
        Self::new(import(tool, &sources, &Options { host, ..options }).unwrap())
    }

    fn of(tool: Tool, text: &str) -> Self {
        Self::new(imported(tool, text))
    }

    fn new(imported: Imported) -> Self {
        let file = stint_declare::read(&[stint_declare::SourceFile::of_text("", &imported.text)]);
        Self { file: file.unwrap_or_else(|all| panic!("{all:?}\n{}", imported.text)), imported }
    }

    fn names(&self) -> Vec<&str> {
        self.file.actions.keys().map(ActionName::as_str).collect()
    }

    /// Returns the first action by name.
    fn action(&self) -> &stint_declare::Action {
        self.file.actions.values().next().expect("an action")
    }

    /// Returns the program and arguments of the first action. They must not need a secret.
    fn words(&self) -> Vec<String> {
        let command = &self.action().command;
        let none = stint_core::Parameters::new();
        let arguments = command.arguments(&none, &|name| Err(name.to_owned())).unwrap();
        [vec![command.program().to_owned()], arguments].concat()
    }

    /// Runs the first action with `home` as its home, and returns its standard output.
    fn run(&self, home: &str) -> String {
        let (words, action) = (self.words(), self.action());
        let mut command = std::process::Command::new(&words[0]);
        command.args(&words[1..]).env_clear().env("HOME", home).envs(&action.environment);
        command.current_dir(action.working_dir.as_deref().unwrap_or("/".as_ref()));
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    }

    fn schedules(&self) -> Vec<&str> {
        self.file.schedules.iter().map(|one| one.schedule.as_str()).collect()
    }

    fn is_paused(&self) -> bool {
        self.file.schedules.iter().all(|one| one.paused == Some(true))
    }

    #[track_caller]
    fn assert_warns(&self, words: &str) {
        let warnings = &self.imported.warnings;
        assert!(warnings.iter().any(|one| one.text.contains(words)), "{words}: {warnings:?}");
    }
}

#[test]
fn input_for_another_tool_names_the_right_command() {
    let crontab = "# nightly\n0 3 * * * /bin/a\n";
    let timer = "[Timer]\nOnCalendar=daily\n[Service]\nExecStart=/bin/a\n";
    let manifest = "apiVersion: batch/v1\nkind: CronJob\n";
    let jobs = "[{\"name\": \"a\", \"schedule\": \"@daily\"}]";
    for (tool, text, words) in [
        (Tool::Crontab, timer, "stint import systemd"),
        (Tool::Crontab, manifest, "stint import kubernetes"),
        (Tool::Systemd, crontab, "stint import crontab"),
        (Tool::Kubernetes, crontab, "stint import crontab"),
        (Tool::Kubernetes, jobs, "stint import dkron"),
        (Tool::Dkron, manifest, "stint import kubernetes"),
        (Tool::Crontab, "[actions.a]\ncommand = [\"a\"]\n", "already a stint"),
    ] {
        let error = import_error(tool, text);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_schedule_that_never_fires_leaves_an_action() {
    let applied = Applied::of(Tool::Crontab, "0 1 * * * backup\n0 0 31 2 * restore\n");
    assert_eq!(
        (applied.names(), applied.schedules()),
        (vec!["backup", "restore"], vec!["0 1 * * *"])
    );
    assert_eq!(applied.action().traits.on_worker_loss, stint_core::OnWorkerLoss::Abandon);
}

#[test]
fn manifests_with_one_file_name_get_different_sets() {
    let set = |name: &str| {
        let text = format!(
            "kind: CronJob\nmetadata: {{name: {name}}}\nspec: {{schedule: '@daily', jobTemplate: {{spec: {{template: \
             {{spec: {{containers: [{{image: a, envFrom: [{{secretRef: {{name: b}}}}]}}]}}}}}}}}}}"
        );
        let options = Options { input_name: Some("cronjob".to_owned()), ..Options::default() };
        let applied = Applied::of_files(Tool::Kubernetes, &[("/cronjob.yaml", &text)], options);
        assert!(applied.is_paused(), "it lacks its secret");
        applied.imported.text.lines().find(|line| line.starts_with("set = ")).map(str::to_owned)
    };
    assert_ne!(set("shop"), set("blog"));
}

#[test]
fn reports_all_errors_with_their_lines() {
    let error = import_error(Tool::Crontab, "61 * * * * /bin/a\n\n0 0 * * * /bin/b\nhello\n");
    assert!(
        error.contains("line 1: the minutes field") && error.contains("line 4: `hello`"),
        "{error}"
    );
    let error = import_error(Tool::Dkron, "{\"name\": \"a\",\n\"schedule\": ]}");
    assert!(error.contains("line 2"), "{error}");
    let error = import_error(
        Tool::Kubernetes,
        "kind: CronJob\nmetadata: {name: a}\nspec:\n  suspend: true\n",
    );
    assert!(error.contains("spec.schedule"), "{error}");
    let error = import_error(Tool::Systemd, "[Timer]\nOnCalendar\n");
    assert!(error.contains("line 2") && error.contains("KEY=VALUE"), "{error}");
    for tool in [Tool::Crontab, Tool::Systemd, Tool::Kubernetes, Tool::Dkron] {
        assert!(!import_error(tool, "").is_empty(), "{tool}");
    }
}

#[test]
fn an_unsupported_job_does_not_block_the_others() {
    let file = imported(
        Tool::Dkron,
        "[{\"name\": \"a\", \"schedule\": \"@daily\", \"executor\": \"rabbitmq\"},\n\
         {\"name\": \"b\", \"schedule\": \"@daily\", \"command\": \"/bin/b\"}]",
    );
    assert_eq!((file.actions, file.warnings.len()), (1, 1), "{}", file.text);
    assert!(file.text.contains("line 1: the job a has the executor rabbitmq"), "{}", file.text);
}

#[test]
fn no_setting_is_dropped_silently() {
    let unit = |timer: &str, service: &str| {
        format!(
            "# a.timer\n[Timer]\nOnCalendar=daily\n{timer}\n# a.service\n[Service]\n{service}\nExecStart=/bin/a"
        )
    };
    let job = |rest: &str| format!(r#"{{"name": "a", "command": "/bin/a", {rest}}}"#);
    let request = r#""executor": "http", "executor_config": {"url": "u", "expectCode": "200,404"}"#;
    let manifest = "kind: CronJob\nmetadata: {name: a}\nspec:\n  schedule: '@daily'\n  suspend: True\n  \
                    jobTemplate: {spec: {template: {spec: {containers: [{image: a}]}}}}\n";
    for (tool, text, expected) in [
        (Tool::Systemd, unit("", "Nice=1\n#OnFailure=mail@%n.service"), "/bin/a"),
        (Tool::Systemd, unit("", "CapabilityBoundingSet="), "CapabilityBoundingSet="),
        (Tool::Systemd, unit("", "Type=forking"), "Type=forking"),
        (Tool::Systemd, unit("", "Environment=A=%m"), "a % specifier"),
        (Tool::Systemd, unit("RandomizedDelaySec=3d", ""), "at most a day"),
        (
            Tool::Systemd,
            unit("# b.timer\n[Timer]\nUnit=a.service\nOnCalendar=5:00", ""),
            "schedule-2",
        ),
        (Tool::Dkron, job(r#""concurrency": "forbid""#), "max_running = 1"),
        (Tool::Dkron, job(r#""disabled": true"#), "disabled: true"),
        (Tool::Dkron, job(request), "*200 | *404"),
        (Tool::Kubernetes, manifest.to_owned(), "paused = true"),
        (Tool::Crontab, "5 * * * * mytool backup".to_owned(), "mytool was read as a user"),
    ] {
        let file = imported(tool, &text).text;
        assert!(file.contains(expected), "{expected}: {file}");
    }
}

/// Returns what `stint export` would print after the import is applied.
fn declared(tool: Tool, text: &str, mail_server: Option<&str>) -> String {
    let options = Options { mail_server: mail_server.map(str::to_owned), ..Options::default() };
    let file =
        import(tool, &[InputFile { text: text.to_owned(), ..InputFile::default() }], &options)
            .unwrap();
    stint_declare::write(
        &stint_declare::read(&[stint_declare::SourceFile::of_text("", &file.text)]).unwrap(),
    )
}

#[test]
fn mail_recipients_become_notifiers() {
    let crontab = "MAILTO=a@b.org\n@daily /bin/one\nMAILTO=\"\"\n@daily /bin/two\n";
    let jobs = r#"{"name": "one", "command": "/bin/one", "owner_email": "a@b.org"}"#;
    for (tool, text) in [(Tool::Crontab, crontab), (Tool::Dkron, jobs)] {
        assert!(imported(tool, text).text.contains("# [notifiers.a-b-org]\n# mail.to"));
        assert!(!declared(tool, text, None).contains("notif"));
        let file = declared(tool, text, Some("mail.b.org:587"));
        assert!(file.contains("[notifiers.a-b-org]\nmail.to = [\"a@b.org\"]"), "{file}");
        assert_eq!(file.matches("notify = { failure = [\"a-b-org\"]").count(), 1, "{file}");
    }
}

#[test]
fn translates_images_node_selectors_and_tags() {
    let pod = |container: &str| {
        format!(
            "kind: CronJob\nmetadata: {{name: a}}\nspec:\n  schedule: '@daily'\n  jobTemplate: {{spec: \
             {{template: {{spec: {{nodeSelector: {{kubernetes.io/arch: arm64, disk: ''}}, containers: \
             [{{image: 'b:1', {container}}}]}}}}}}}}"
        )
    };
    let job = |tag: &str| {
        format!(
            r#"{{"name": "a", "command": "a", "schedule": "@daily", "tags": {{"role": "{tag}"}}}}"#
        )
    };
    for (tool, text, expected) in [
        (Tool::Kubernetes, pod("name: a"), "where = \"arch == aarch64 && disk == ''\""),
        (Tool::Kubernetes, pod("imagePullPolicy: Always"), "\"bridge\", pull = \"always\" }"),
        (Tool::Kubernetes, pod("command: [jq], args: ['{}']"), "[\"jq\", \"{{}}\"]\ncontainer = "),
        (Tool::Kubernetes, pod("args: [c]"), r#"["docker", "run", "--rm", "b:1", "c"]"#),
        (Tool::Dkron, job("web:1"), "where = \"role == web\""),
        (Tool::Dkron, job("web"), "everywhere = true"),
    ] {
        let file = declared(tool, &text, None);
        assert!(file.contains(expected), "{expected}: {file}");
    }
    assert!(!declared(Tool::Dkron, &job("web:1"), None).contains("everywhere"));
    assert!(imported(Tool::Dkron, &job("web:2")).text.contains("It ran on 2 of the nodes"));
}

#[test]
fn locks_become_limits() {
    let crontab =
        "@daily flock -n /own /bin/a\n@daily flock -n /db /bin/b\n@daily flock /db /bin/c";
    let file = declared(Tool::Crontab, crontab, None);
    assert!(file.contains("flock -n /own /bin/a"), "{file}");
    assert!(file.contains("[limits.db]\nmax_running = 1\n"), "{file}");
    let keys = ["uses = [\"db\"]", "overlap = \"skip\"", "max_running = 1"];
    assert_eq!(keys.map(|key| file.matches(key).count()), [2, 2, 2], "{file}");
}

/// Returns whether a warning mentions the line, as in `line 3` or `lines 2-5`.
fn names_line(text: &str, line: usize) -> bool {
    // Unwrap warnings that span several lines.
    let text = text.replace("\n# ", " ");
    text.split("line").skip(1).any(|after| {
        let after = after.trim_start_matches('s').trim_start();
        let end = after.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(after.len());
        let (numbers, _) = after.split_at(end);
        let (first, last) = numbers.split_once('-').unwrap_or((numbers, numbers));
        matches!((first.parse(), last.parse()), (Ok(first), Ok(last)) if (first..=last).contains(&line))
    })
}

/// Asserts that `stint apply` accepts the output, and that the output contains either the unique marker or
/// the number of each input line.
fn assert_all_accounted_for(tool: Tool, text: &str, schedules: usize) {
    let file = imported(tool, text);
    let read = stint_declare::read(&[stint_declare::SourceFile::of_text("", &file.text)]);
    let read = read.unwrap_or_else(|problems| panic!("{problems:?}\n{}", file.text));
    assert_eq!(read.actions.len(), file.actions);
    let found = (read.schedules.len(), file.schedules);
    assert_eq!(found, (schedules, schedules), "{text}\n{}", file.text);
    for (number, line) in (1..).zip(text.lines()) {
        let Some(at) = line.find("mark") else { continue };
        let mark: String = line.chars().skip(at).take_while(char::is_ascii_alphanumeric).collect();
        let is_there = file.text.contains(&mark) || names_line(&file.text, number);
        assert!(is_there, "line {number}, {line}, is lost:\n{text}\nbecame\n{}", file.text);
    }
    assert_eq!(imported(tool, text), file, "the import is deterministic");
}

/// Crontab lines. `§` is replaced with the line number.
const CRONTAB: &[&str] = &[
    "",
    "# about mark§x",
    "#*/5 * * * * /bin/mark§x",
    "# ---- mark§x ----",
    "MARK§=mark§x",
    "SHELL=/bin/mark§x",
    "MAILTO=mark§x",
    "MAILTO=mark§x@example.org",
    "MAILFROM=mark§x@example.org",
    "HOME=/home/mark§x",
    "@reboot /bin/mark§x",
];

/// Crontab lines that become a schedule.
const ENTRIES: &[&str] = &[
    "*/5 * * * * /bin/mark§x --all",
    "0 3 * * MON /bin/same; echo mark§x",
    "@daily flock -n /tmp/a§ timeout 5m /bin/mark§x > /dev/null 2>&1",
    "@hourly flock /tmp/shared /bin/mark§x",
    "10~40 4 1 * 5 echo 'mark§x' \"it's\" | cat%mark§x",
    "0 0 1,15 */2 * ./mark§x.sh '''a''' {b}",
];

/// Supported and unsupported lines of units and manifests.
const UNIT: &[&str] = &[
    "Mark§=mark§x",
    "Environment=A§=mark§x",
    "# mark§x",
    "ExecStartPre=/bin/mark§x",
    "OnCalendar=Fri *-*-13 # mark§x",
];
const MANIFEST: &[&str] = &[
    "  mark§x: 1",
    "  mark§x:\n    a: [b,\n      c]",
    "  # mark§x",
    "  a§: 'b' # mark§x",
    "  concurrencyPolicy: Forbid # mark§x",
];
const JOB: &[&str] =
    &["\"mark§x\": \"a\"", "\"a§\": {\n\"mark§x\": [1]}", "\"metadata\": {\"a\":\n\"mark§x\"}"];

fn numbered(lines: &[&str]) -> String {
    (1..).zip(lines).fold(String::new(), |mut text, (number, line)| {
        writeln!(text, "{}", line.replace('§', &number.to_string())).expect("a String");
        text
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_line_of_a_crontab_is_accounted_for(
        lines in prop::collection::vec(prop::sample::select([CRONTAB, ENTRIES].concat()), 1..30),
    ) {
        let lines = [&["0 5 * * * /bin/first"][..], &lines].concat();
        let schedules = 1 + lines.iter().filter(|line| ENTRIES.contains(line)).count();
        assert_all_accounted_for(Tool::Crontab, &numbered(&lines), schedules);
    }

    #[test]
    fn each_line_of_a_unit_is_accounted_for(
        timer in prop::collection::vec(prop::sample::select(UNIT), 0..6),
        service in prop::collection::vec(prop::sample::select(UNIT), 0..6),
    ) {
        let head = ["[Timer]", "OnCalendar=daily"];
        let lines = [&head[..], &timer, &["[Service]", "ExecStart=/bin/mark§x"], &service].concat();
        assert_all_accounted_for(Tool::Systemd, &numbered(&lines), 1);
    }

    #[test]
    fn each_line_of_a_manifest_is_accounted_for(
        lines in prop::collection::vec(prop::sample::select(MANIFEST), 0..8),
    ) {
        let head = "# mark0x\nkind: CronJob\nmetadata: {name: a}\nspec:\n  schedule: '@daily'\n  jobTemplate: \
                    {spec: {template: {spec: {containers: [{image: b}]}}}}\n";
        let text = format!("{head}{}", numbered(&lines));
        assert_all_accounted_for(Tool::Kubernetes, &text, 1);
    }

    #[test]
    fn each_line_of_a_job_is_accounted_for(
        lines in prop::collection::vec(prop::sample::select(JOB), 0..8),
    ) {
        let head = "{\"name\": \"a\", \"schedule\": \"@daily\", \"command\": \"/bin/a\"\n";
        let rest = lines.iter().map(|line| format!(",{line}")).collect::<Vec<_>>();
        let rest: Vec<_> = rest.iter().map(String::as_str).collect();
        assert_all_accounted_for(Tool::Dkron, &format!("{head}{}}}", numbered(&rest)), 1);
    }
}

#[test]
fn a_dkron_request_times_out_as_in_dkron() {
    for (given, seconds) in [("10", "10"), ("10s", "30"), ("1.5", "30"), ("-1", "0")] {
        let job = format!(
            r#"{{"name":"a","schedule":"@daily","executor":"http","executor_config":{{"url":"u","timeout":"{given}"}}}}"#
        );
        let words = Applied::of(Tool::Dkron, &job).words();
        assert!(words.windows(2).any(|pair| pair == ["--max-time", seconds]), "{words:?}");
    }
}

#[test]
fn a_tick_that_a_service_overruns_waits() {
    for (timer, overlap) in [
        ("OnCalendar=hourly", "wait"),
        ("OnCalendar=hourly\nDeferReactivation=yes", "skip"),
        ("OnUnitInactiveSec=1h", "skip"),
    ] {
        let files = [
            ("/a.timer", &*format!("[Timer]\n{timer}")),
            ("/a.service", "[Service]\nExecStart=/a"),
        ];
        let applied = Applied::of_files(Tool::Systemd, &files, Options::default());
        assert_eq!(applied.file.schedules[0].policy.overlap.name(), overlap, "{timer}");
    }
}
